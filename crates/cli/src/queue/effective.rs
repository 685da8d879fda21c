//! The effective settings of a queue, and the messages that they discard.

use serde_json::{Value, json};
use tanda_api::{
    queue::{Config, Counts, KeyKind, KeyPart},
    settings::{EffectiveSetting, SettingSource, Settings},
};

use crate::{
    durations,
    failure::Failure,
    http_client::{HttpClient, decode},
    note::note,
    settings::{Given, Setting, shown},
    table::{Table, counted},
};

/// The settings whose change can remove stored messages.
pub(super) const LIMITS: [Setting; 5] = [
    Setting::MessageTtl,
    Setting::MaxLength,
    Setting::MaxLengthBytes,
    Setting::Overflow,
    Setting::OverflowCheck,
];

pub(crate) struct Effective(pub(super) Settings);

impl Effective {
    /// `None` if the queue is missing, or the broker is of release 0.1.1.
    pub(crate) async fn read(api: &HttpClient, queue_path: &str) -> Result<Option<Self>, Failure> {
        match api.read(&format!("{queue_path}/settings")).await {
            Err(Failure::NotFound(_)) => Ok(None),
            response => Ok(Some(Self(decode(&response?)?))),
        }
    }

    /// What release 0.1.1 reports, which has no sources.
    pub(super) fn of_config(it: &Config) -> Self {
        let attempts = Some(it.retry.max_attempts).filter(|it| *it < u32::MAX);
        let values = [
            (Setting::VisibilityTimeout, json!(it.visibility_timeout_ms)),
            (Setting::Durability, json!(it.delivery_durability)),
            (Setting::ReclaimGrace, json!(it.reclaim_grace_ms)),
            (Setting::MaxAttempts, json!(attempts)),
            (Setting::RetryBackoff, json!(it.retry.backoff)),
            (Setting::RetryInitial, json!(it.retry.initial_ms)),
            (Setting::RetryMax, json!(it.retry.max_ms)),
            (Setting::Ordering, json!(it.ordering.by)),
            (
                Setting::OrderingKey,
                json!(it.ordering.key.as_deref().map(key)),
            ),
            (Setting::MissingOrderingKey, json!(it.ordering.missing)),
            (Setting::DedupKey, json!(it.dedup_key.as_deref().map(key))),
            (Setting::DedupWindow, json!(it.dedup_window_ms)),
            (Setting::ScriptFailure, json!(it.script_failure)),
            (
                Setting::ParkDeadLetterAfter,
                json!(it.park_dead_letter_after),
            ),
        ];
        let settings = values.map(|(setting, value)| {
            (
                setting.into(),
                EffectiveSetting {
                    value,
                    ..EffectiveSetting::default()
                },
            )
        });
        Self(Settings {
            settings: settings.into(),
            ..Settings::default()
        })
    }

    /// The settings that have a value or a pending change, in the order of the manual.
    pub(super) fn table(&self) -> Table {
        let mut all: Vec<_> = self.0.settings.iter().collect();
        all.retain(|(_, it)| it.pending || !it.value.is_null());
        all.sort_by_key(|it| Setting::from_name(it.0));
        let mut table = Table::new(&["SETTING", "VALUE", "SOURCE"], &[]);
        for (name, it) in all {
            let setting = Setting::from_name(name);
            let mut source = vec![it.source.to_string().replace('_', " ")];
            source.extend(match it.source {
                SettingSource::Policy => self.0.policy.clone(),
                SettingSource::OperatorPolicy => self.0.operator_policy.clone(),
                SettingSource::Default | SettingSource::Queue | SettingSource::Other(_) => None,
            });
            source.extend(
                it.queue_value
                    .iter()
                    .map(|it| format!("(queue: {})", shown(setting, it))),
            );
            source.extend(it.pending.then(|| "(pending)".to_owned()));
            table.row([name.clone(), shown(setting, &it.value), source.join(" ")]);
        }
        table
    }

    /// Warns if the queue discards failed messages, or a given value is not in effect.
    pub(crate) fn warn(&self, given: &Given) {
        let queue = &self.0.name;
        if let Some(attempts) = self.value(Setting::MaxAttempts).as_u64()
            && !self.has_target(&Given::new())
        {
            note(format_args!(
                "warning: queue {queue:?} has no dead-letter target, so it discards a message \
                 after {}; set --dead-letter-queue or --dead-letter-exchange",
                counted(attempts, "failed attempt")
            ));
        }
        for &setting in given.keys() {
            let name = setting.name();
            match self.0.settings.get(name) {
                Some(it) if it.pending && setting == Setting::Throttles => note(
                    "the throttles are pending while others of the same name conflict with them",
                ),
                Some(it) if it.pending => note(format_args!(
                    "{name} is pending until the queue and its dead-letter queue are empty"
                )),
                Some(it)
                    if matches!(
                        it.source,
                        SettingSource::Policy | SettingSource::OperatorPolicy
                    ) =>
                {
                    let value = shown(Some(setting), &it.value);
                    note(format_args!(
                        "{name} is {value} because of a policy; see `tanda queue show`"
                    ));
                }
                Some(_) | None => {}
            }
        }
    }

    /// The stored messages that `changes` would discard, as the object of a sentence.
    pub(super) fn losses(&self, changes: &Given, counts: &Counts) -> Vec<String> {
        // With a TTL or a limit, the default of `dead-letter-on` is `all`.
        let on = self.0.settings.get(Setting::DeadLetterOn.name());
        let on = on
            .filter(|it| it.source != SettingSource::Default)
            .map(|it| &it.value);
        let only_failures = changes
            .get(&Setting::DeadLetterOn)
            .or(on)
            .is_some_and(|it| it == "failure");
        if counts.depth == 0 || self.has_target(changes) && !only_failures {
            return Vec::new();
        }
        let lowered = |setting| {
            let new = changes.get(&setting)?.as_u64()?;
            self.value(setting)
                .as_u64()
                .is_none_or(|old| new < old)
                .then_some(new)
        };
        let overflow = self.after(changes, Setting::Overflow);
        let drops = overflow.is_null() || overflow == "drop-head";
        let limit = |setting| self.after(changes, setting).as_u64().filter(|_| drops);
        let (all, mut losses) = (counted(counts.depth, "message"), Vec::new());
        if let Some(ms) = lowered(Setting::MessageTtl) {
            losses.push(format!("up to {all} older than {}", durations::exact(ms)));
        }
        if let Some(max) = limit(Setting::MaxLength).filter(|it| *it < counts.depth) {
            losses.push(format!(
                "{} over max-length",
                counted(counts.depth - max, "message")
            ));
        }
        if limit(Setting::MaxLengthBytes).is_some_and(|it| it < counts.bytes) {
            losses.push(format!("up to {all} over max-length-bytes"));
        }
        losses
    }

    fn has_target(&self, changes: &Given) -> bool {
        let queue = self.after(changes, Setting::DeadLetterQueue);
        let has_queue = if queue.is_null() {
            self.0.dead_letter_queue.is_some()
        } else {
            queue != &Value::Bool(false)
        };
        has_queue || !self.after(changes, Setting::DeadLetterExchange).is_null()
    }

    fn after<'a>(&'a self, changes: &'a Given, setting: Setting) -> &'a Value {
        changes.get(&setting).unwrap_or_else(|| self.value(setting))
    }

    fn value(&self, setting: Setting) -> &Value {
        self.0
            .settings
            .get(setting.name())
            .map_or(&Value::Null, |it| &it.value)
    }
}

fn key(parts: &[KeyPart]) -> Vec<String> {
    let part = |KeyPart { kind, name }: &KeyPart| match name.as_str() {
        "" if *kind == KeyKind::AllHeaders => "headers".to_owned(),
        "" => kind.to_string().replace('_', "-"),
        name => format!("{kind}:{name}"),
    };
    parts.iter().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `NAME=VALUE` words.
    fn given(text: &str) -> Given {
        let pairs = text
            .split_whitespace()
            .map(|it| it.split_once('=').unwrap());
        let value = |it: &str| it.parse().unwrap_or_else(|_| Value::from(it));
        pairs
            .map(|it| (Setting::from_name(it.0).unwrap(), value(it.1)))
            .collect()
    }

    #[test]
    fn only_changes_that_discard_stored_messages_are_losses() {
        let counts = Counts {
            depth: 3,
            bytes: 30,
            ..Counts::default()
        };
        let (old, over) = (
            "up to 3 messages older than 1s",
            "2 messages over max-length",
        );
        for (current, changes, expected) in [
            ("", "message-ttl=1000", old),
            ("message-ttl=2000", "message-ttl=1000", old),
            ("message-ttl=1000", "message-ttl=2000", ""),
            ("", "max-length=1", over),
            ("", "max-length=3 max-length-bytes=30", ""),
            (
                "",
                "max-length-bytes=29",
                "up to 3 messages over max-length-bytes",
            ),
            ("", "max-length=1 overflow=reject-publish", ""),
            (
                "max-length=1 overflow=reject-publish",
                "overflow=null",
                over,
            ),
            ("", "max-length=1 dead-letter-exchange=x", ""),
            ("dead-letter-queue=true", "max-length=1", ""),
            (
                "dead-letter-queue=d",
                "max-length=1 dead-letter-queue=null",
                over,
            ),
            (
                "dead-letter-queue=d dead-letter-on=failure",
                "max-length=1",
                over,
            ),
        ] {
            let mut queue = Settings::default();
            for (setting, value) in given(current) {
                queue.settings.entry(setting.into()).or_default().value = value;
            }
            let losses = Effective(queue).losses(&given(changes), &counts);
            assert_eq!(losses.concat(), expected, "{current}: {changes}");
        }
    }

    #[test]
    fn the_settings_of_an_older_broker_are_shown_as_they_are_typed() {
        let key = json!([{"kind": "header", "name": "a"}, {"kind": "fairness_key", "name": ""}]);
        let config = json!({
            "visibility_timeout_ms": 90_000,
            "ordering": {"by": "key", "key": key, "missing": "reject"},
            "dedup_key": [{"kind": "all_headers", "name": ""}],
        });
        let lines = Effective::of_config(&decode(&config).unwrap())
            .table()
            .lines();
        for row in [
            ["visibility-timeout", "1m30s"],
            ["ordering-key", "header:a,fairness-key"],
            ["dedup-key", "headers"],
        ] {
            assert!(
                lines.iter().any(|it| it.split_whitespace().take(2).eq(row)),
                "{lines:#?}"
            );
        }
    }
}
