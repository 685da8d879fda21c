//! Validates queue names and policies.

use tanda_model::settings::{SettingError, Values};
use tanda_model::{
    CreateQueueError, EngineConfig, KeyKind, KeyPart, Limits, Ordering, QueueChanges, QueueSpec,
    UpdateQueueError,
};

use crate::record::queue::DEAD_LETTER_SUFFIX;

const NAME_BYTES_MAX: usize = 255;
/// Maximum duration in a policy: about 317 years, far from overflowing a timestamp.
pub(super) const DURATION_MS_MAX: u64 = 10_000_000_000_000;

/// Validates a new queue, independently of existing queues.
pub(crate) fn check_spec(spec: &QueueSpec, engine: &EngineConfig) -> Result<(), CreateQueueError> {
    let limits = &engine.limits;
    check_name(&spec.name, true)?;
    for (setting, script) in [
        ("on_enqueue_script", &spec.on_enqueue),
        ("on_failure_script", &spec.on_failure),
    ] {
        let Some(script) = script else { continue };
        if !engine.has_script_host {
            return Err(CreateQueueError::ScriptsUnsupported);
        }
        check_script(script, limits).map_err(|problem| invalid(setting, problem))?;
    }
    if let Ordering::Key { key, .. } = &spec.ordering {
        check_key("ordering_key", key, limits, Deduplication::No)?;
    }
    if let Some(key) = &spec.dedup_key {
        check_key("dedup_key", key, limits, Deduplication::Yes)?;
    }
    for (setting, ms) in [
        ("visibility_timeout_ms", spec.lease_ms),
        ("dedup_window_ms", spec.dedup_window_ms),
        ("backoff_initial_ms", spec.backoff_initial_ms),
        ("backoff_max_ms", spec.backoff_max_ms),
        ("reclaim_grace_ms", spec.reclaim_grace_ms),
    ] {
        check_duration(setting, ms).map_err(|problem| invalid(setting, problem))?;
    }
    Ok(())
}

/// Checks changes to a live queue.
pub(crate) fn check_changes(
    changes: &QueueChanges,
    engine: &EngineConfig,
) -> Result<(), UpdateQueueError> {
    for (setting, script) in [
        ("on_enqueue_script", &changes.on_enqueue),
        ("on_failure_script", &changes.on_failure),
    ] {
        let Some(Some(script)) = script else { continue };
        if !engine.has_script_host {
            return Err(UpdateQueueError::ScriptsUnsupported);
        }
        check_script(script, &engine.limits).map_err(|problem| invalid_change(setting, problem))?;
    }
    for (setting, ms) in [
        ("visibility_timeout_ms", changes.lease_ms),
        ("dedup_window_ms", changes.dedup_window_ms),
        ("backoff_initial_ms", changes.backoff_initial_ms),
        ("backoff_max_ms", changes.backoff_max_ms),
        ("reclaim_grace_ms", changes.reclaim_grace_ms),
    ] {
        check_duration(setting, ms.unwrap_or(0))
            .map_err(|problem| invalid_change(setting, problem))?;
    }
    Ok(())
}

/// Checks the size of the scripts among `values`, and returns their total if there is one. Also
/// refuses a setting that some node may not know.
pub(crate) fn script_bytes(
    values: &Values,
    engine: &EngineConfig,
) -> Result<Option<usize>, SettingError> {
    let mut total = None;
    (values.iter()).try_for_each(|it| it.0.check_version(engine.cluster_version))?;
    for (setting, value) in values.iter().filter(|it| it.0.is_script()) {
        if !engine.has_script_host {
            return Err(SettingError::new(
                setting,
                "needs a broker that runs scripts",
            ));
        }
        let text = value.as_text().unwrap_or_default();
        check_script(text, &engine.limits).map_err(|problem| SettingError { setting, problem })?;
        *total.get_or_insert(0) += text.len();
    }
    Ok(total)
}

fn check_script(script: &str, limits: &Limits) -> Result<(), String> {
    let (len, max) = (script.len(), limits.script_bytes_max);
    if len > max {
        return Err(format!(
            "a script may have at most {max} bytes, but this one has {len}"
        ));
    }
    Ok(())
}

pub(super) fn check_name(name: &str, is_paired: bool) -> Result<(), CreateQueueError> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        let len = name.len();
        let problem =
            format!("a queue name must have 1 to {NAME_BYTES_MAX} bytes, but this one has {len}");
        return Err(invalid("name", problem));
    }
    if let Some(bad) = name.chars().find(|c| c.is_control()) {
        let problem =
            format!("a queue name must not contain control characters, but this one has {bad:?}");
        return Err(invalid("name", problem));
    }
    if is_paired && name.ends_with(DEAD_LETTER_SUFFIX) {
        return Err(CreateQueueError::ReservedName);
    }
    Ok(())
}

/// Whether a key is for deduplication, which may use more kinds of parts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Deduplication {
    Yes,
    No,
}

fn check_key(
    setting: &'static str,
    parts: &[KeyPart],
    limits: &Limits,
    deduplication: Deduplication,
) -> Result<(), CreateQueueError> {
    let (count, max) = (parts.len(), limits.key_parts_max);
    if count == 0 || count > max {
        return Err(invalid(
            setting,
            format!("a key must have 1 to {max} parts, but this one has {count}"),
        ));
    }
    for part in parts {
        let named = matches!(part.kind, KeyKind::Header | KeyKind::Attribute);
        let dedup_only = matches!(
            part.kind,
            KeyKind::IdempotencyKey | KeyKind::Payload | KeyKind::AllHeaders
        );
        let (kind, name) = (part.kind, &part.name);
        let (len, max) = (name.len(), Limits::PART_NAME_BYTES_MAX);
        if len > max {
            let problem = format!("the name of a part has at most {max} bytes, not {len}");
            return Err(invalid(setting, problem));
        }
        if dedup_only && deduplication == Deduplication::No {
            let problem = format!("a part of kind {kind:?} is for deduplication keys only");
            return Err(invalid(setting, problem));
        }
        if named == name.is_empty() {
            let need = if named {
                "needs a name"
            } else {
                "must have no name"
            };
            let problem = format!("a part of kind {kind:?} {need}, got \"{name}\"");
            return Err(invalid(setting, problem));
        }
    }
    Ok(())
}

fn check_duration(setting: &str, ms: u64) -> Result<(), String> {
    if ms > DURATION_MS_MAX {
        return Err(format!(
            "{setting} must be at most {DURATION_MS_MAX} ms, not {ms}"
        ));
    }
    Ok(())
}

fn invalid(setting: &str, problem: String) -> CreateQueueError {
    let setting = setting.to_owned();
    CreateQueueError::InvalidSetting { setting, problem }
}

fn invalid_change(setting: &str, problem: String) -> UpdateQueueError {
    let setting = setting.to_owned();
    UpdateQueueError::InvalidSetting { setting, problem }
}
