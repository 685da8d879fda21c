//! The table of settings and the settings of one queue, as JSON.

use std::time::Duration;

use tanda_api::{
    rabbit_queue::DeliveryLimit,
    settings::{EffectiveSetting, SettingSource, SettingSpec, SettingTable, SettingType, Settings},
};
use tanda_model::{
    Defaults, KeyKind, KeyPart, MissingOrderingKey, Ordering, QueueKind, VhostId,
    admin::admin_call,
    manage::{monitor::QueueSample, settings::SettingsReport},
    settings::{
        KeyValue, Presets, QueueDefinition, QueueType, Resolver, Setting, SettingValue, Source,
        ValueType, Values,
    },
};

use crate::admin::Admin;
use crate::http::principal::Principal;
use crate::http::protocol::{Answer, Json, Problem};
use crate::http::queries::vhosts;
use crate::http::state::ApiState;
use crate::http::views::dead_letter_target::TargetFilter;
use crate::settings::{
    self,
    batch_loops::{self, BatchLoops},
    deduplication::DedupNeed,
    json,
};

/// An unavailable queue elsewhere must not hold back the settings of this one.
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn table(defaults: &Defaults, presets: &Presets) -> SettingTable {
    let queues = QueueType::ALL.map(|it| {
        let mut values = Values::default();
        values.set(Setting::QueueType, Some(it.name().into()));
        presets.apply(QueueDefinition::new(&values, defaults).unwrap_or_default())
    });
    let describe = |&setting: &Setting| {
        let spec = setting.spec();
        let choices = if let ValueType::Choice(words) = spec.value_type {
            words
        } else {
            &[]
        };
        let defaults = queues.iter().map(|it| {
            let value = Resolver::new(it, None, defaults).get(setting);
            (it.queue_type.name().to_owned(), json::value(value.as_ref()))
        });
        SettingSpec {
            name: spec.name.to_owned(),
            group: spec.group.to_owned(),
            help: spec.help.to_owned(),
            value_type: setting_type(spec.value_type),
            accepts: spec.value_type.describe(),
            choices: choices.iter().map(ToString::to_string).collect(),
            defaults: defaults.collect(),
            argument: (!spec.is_property).then(|| format!("x-{}", spec.name)),
            fixed: spec.is_fixed,
            operator_key: spec.is_operator_key,
            source_only: spec.is_source_only,
        }
    };
    SettingTable {
        settings: Setting::ALL.iter().map(describe).collect(),
    }
}

const fn setting_type(value_type: ValueType) -> SettingType {
    match value_type {
        ValueType::Flag => SettingType::Flag,
        ValueType::Integer { .. } => SettingType::Integer,
        ValueType::Limit { .. } => SettingType::Limit,
        ValueType::Bytes => SettingType::Bytes,
        ValueType::Duration { .. } => SettingType::Duration,
        ValueType::Text { .. } | ValueType::Header => SettingType::Text,
        ValueType::Choice(_) => SettingType::Choice,
        ValueType::Queue => SettingType::Queue,
        ValueType::Key { .. } => SettingType::Key,
        ValueType::Throttles => SettingType::Throttles,
        ValueType::Script => SettingType::Script,
    }
}

/// The field `delivery_limit` of RabbitMQ's API.
pub(crate) async fn delivery_limit(
    state: &ApiState,
    queue: &QueueSample,
) -> Result<Option<DeliveryLimit>, Problem> {
    let report = settings::report(&mut state.client.clone(), queue.vhost, &queue.name).await?;
    let report = report.ok_or_else(|| Problem::queue_not_found(&queue.name))?;
    let found = settings::effective_value(&report, Setting::DeliveryLimit);
    let limit = found.and_then(|it| u32::try_from(it.as_integer()?).ok());
    Ok(match limit {
        Some(limit) => Some(DeliveryLimit::Limited(limit)),
        None => (queue.kind == QueueKind::Quorum && state.behaviour.reports_unlimited_deliveries)
            .then_some(DeliveryLimit::Unlimited),
    })
}

pub(super) async fn of_queue(
    state: &ApiState,
    viewer: &Principal,
    vhost: String,
    name: String,
) -> Answer<Settings> {
    let id = vhosts::id_of(state, &vhost).await?;
    let report = settings::report(&mut state.client.clone(), id, &name).await?;
    let inspect = admin_call::InspectQueue {
        vhost: id,
        name: name.clone(),
    };
    let found = report.zip(state.client.ask(inspect).await?.ok());
    let (report, details) = found.ok_or_else(|| Problem::queue_not_found(&name))?;
    let mut looping = batch_loops(state, id, &name, &report).await;
    looping.retain(|it| viewer.has_any_permission(&vhost, it));
    let warning = |it: &String| format!("queue {it:?} {}", batch_loops::PROBLEM);
    let defaults = state.queue_defaults();
    let own = Resolver::new(&report.definition, None, &defaults);
    let dedup_need = DedupNeed::of(&report, state.client.is_replicated());
    let settings = report.effective.iter().map(|(setting, value, source)| {
        let is_overridden = matches!(source, Source::Policy | Source::OperatorPolicy)
            && own.source(*setting) == Source::Queue;
        let written = |it: Option<&SettingValue>| {
            json::value(it.map(|it| KeyValue(*setting, it).written()).as_ref())
        };
        let replaced = (report.definition.replaced.iter()).filter(|(own, _)| own == setting);
        let dedup_need = dedup_need.filter(|_| *setting == Setting::DedupKey);
        let need = dedup_need.map(DedupNeed::text);
        let effective = EffectiveSetting {
            value: written(
                value
                    .clone()
                    .or_else(|| implied(&report, *setting))
                    .as_ref(),
            ),
            meaning: value
                .as_ref()
                .and_then(|it| KeyValue(*setting, it).meaning()),
            source: match source {
                Source::Default => SettingSource::Default,
                Source::Queue => SettingSource::Queue,
                Source::Policy => SettingSource::Policy,
                Source::OperatorPolicy => SettingSource::OperatorPolicy,
            },
            pending: is_pending(&report, *setting, value.as_ref()),
            needs: need
                .or_else(|| unmet_need(&report, *setting, *source))
                .map(str::to_owned),
            queue_value: is_overridden.then(|| written(own.get(*setting).as_ref())),
            replaced: replaced.map(|(_, it)| written(Some(it))).collect(),
        };
        (setting.name().to_owned(), effective)
    });
    let mut settings = Settings {
        name: name.clone(),
        vhost: vhost.clone(),
        id: details.id,
        dead_letter_queue: details.dead_letter_queue,
        parent: details.parent,
        policy: report.policy.policy.as_deref().map(str::to_owned),
        operator_policy: report.policy.operator_policy.as_deref().map(str::to_owned),
        settings: settings.collect(),
        warnings: looping.iter().map(warning).collect(),
    };
    let filter = TargetFilter {
        viewer,
        vhost: &vhost,
        source: Some(&name),
    };
    filter.hide_in_settings(&mut settings);
    Ok(Json(settings))
}

/// A queue whose tenants share their idempotency keys behaves as if it had this `dedup-key`.
fn implied(report: &SettingsReport, setting: Setting) -> Option<SettingValue> {
    let queue = &report.definition;
    let part = KeyPart {
        kind: KeyKind::IdempotencyKey,
        name: String::new(),
    };
    (setting == Setting::DedupKey && !queue.separates_tenants() && !queue.is_dead_letter_queue)
        .then(|| SettingValue::of_key(&[part]))
}

/// Empty if the search fails.
async fn batch_loops(
    state: &ApiState,
    vhost: VhostId,
    name: &str,
    report: &SettingsReport,
) -> Vec<String> {
    let mut client = state.client.clone();
    let mut loops = BatchLoops::new(vhost);
    let search = loops.through(&mut client, name, report);
    let found = tokio::time::timeout(WARNINGS_TIMEOUT, search).await;
    found.ok().and_then(Result::ok).unwrap_or_default()
}

/// A policy's value that has no effect is not among the effective values.
fn unmet_need(report: &SettingsReport, setting: Setting, source: Source) -> Option<&'static str> {
    let value = |it| settings::effective_value(report, it);
    let is_limit = |it| {
        let limit = value(it).and_then(SettingValue::as_integer);
        limit.is_some_and(|it| (0..u32::MAX.into()).contains(&it))
    };
    let (need, is_met) = if setting == Setting::CooldownAfter {
        let is_met = is_limit(Setting::MaxAttempts) || is_limit(Setting::DeliveryLimit);
        ("max-attempts or delivery-limit", is_met)
    } else if [Setting::CooldownInitial, Setting::CooldownMax].contains(&setting) {
        let is_set = value(Setting::CooldownAfter).is_some();
        ("cooldown-after", is_set)
    } else if setting == Setting::Debounce && !report.definition.is_dead_letter_queue {
        let need = match settings::of_policy(&report.policy.definition).has(Setting::OrderingKey) {
            true => "the ordering key of its policy",
            false if value(Setting::Ordering) == Some(&"none".into()) => "an ordering",
            false => "the ordering of its policy",
        };
        (need, value(setting).is_some())
    } else if value(setting).is_some_and(|it| KeyValue(setting, it).ignores_tenant_header()) {
        let need = "a tenant from the publisher or a script, as in release 0.1.3; to use the \
                    queue's header too, unset the key and set it again";
        (need, value(Setting::FairnessKey).is_none())
    } else {
        return None;
    };
    let is_given = source != Source::Default && value(setting).is_some()
        || settings::of_policy(&report.policy.definition).has(setting);
    (is_given && !is_met).then_some(need)
}

/// The engine reports a change of any of the three ordering settings as `ordering-key`.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the others have their own names"
)]
fn is_pending(report: &SettingsReport, setting: Setting, value: Option<&SettingValue>) -> bool {
    let waits = |it: Setting| report.policy.pending.iter().any(|key| key == it.name());
    let (by, key, rejects) = match &report.definition.ordering {
        Ordering::None => ("none", None, None),
        Ordering::Queue => ("queue", None, None),
        Ordering::Key { key, missing } => (
            "key",
            Some(key),
            Some(*missing == MissingOrderingKey::Reject),
        ),
    };
    let word = value.and_then(SettingValue::as_text);
    let differs = match setting {
        Setting::Ordering => word != Some(by),
        Setting::OrderingKey => value.and_then(SettingValue::to_key).as_ref() != key,
        Setting::MissingOrderingKey => rejects == Some(word != Some("reject")),
        Setting::DebounceMax => return waits(Setting::Debounce),
        _ => return waits(setting),
    };
    differs && waits(Setting::OrderingKey)
}
