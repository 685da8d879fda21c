//! The settings on which the SDKs' named jobs depend, for clients that may not read the others.

use axum::extract::Path;
use tanda_api::settings::JobSettings;
use tanda_model::{
    Feature, KeyKind, KeyPart,
    settings::{Setting, SettingValue},
};
use tanda_session::login::Permission;

use crate::http::auth::{
    AuthContext,
    scope::{QueuePath, Scope},
};
use crate::http::protocol::{Answer, Json, Problem};
use crate::http::state::Api;
use crate::settings::{self, effective_value};

pub(super) async fn show(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
) -> Answer<JobSettings> {
    let (vhost, name) = path.resolve(&auth);
    let scope = Scope::new(auth.clone(), "ShowJobSettings", &vhost, &name);
    let id = scope.open(&state, |permits| {
        if auth.principal.can_inspect(&vhost, &name) {
            return Ok(());
        }
        let may_read = |_| permits.authorize(Permission::Read, "queue", &name);
        scope.may_publish(&name).or_else(may_read)
    });
    let id = id.await?;
    let report = settings::report(&mut state.client.clone(), id, &name).await?;
    let report = report.ok_or_else(|| Problem::queue_not_found(&name))?;
    let value = |setting| effective_value(&report, setting);
    let key = |setting| value(setting).and_then(SettingValue::to_key);
    let header = |setting| only_header(&key(setting)?);
    let number = |setting| u32::try_from(value(setting)?.as_integer()?).ok();
    let dead_letter_queue = match value(Setting::DeadLetterQueue).and_then(SettingValue::as_text) {
        _ if report.definition.is_paired => Some(format!("{name}.dlq")),
        target => target.map(str::to_owned),
    };
    let has_target = [Setting::DeadLetterQueue, Setting::DeadLetterExchange]
        .into_iter()
        .any(|it| value(it).is_some_and(|it| *it != SettingValue::Flag(false)));
    let expects_drops = value(Setting::ExpectDrops) == Some(&SettingValue::Flag(true));
    // The debounce is pending for as long as the queue has other ordering groups than its settings.
    let mut pending = report.policy.pending.iter();
    let is_debounce_pending = pending.any(|it| it == Setting::Debounce.name());
    let has_default_attempts = report.effective.iter().any(|(setting, _, source)| {
        *setting == Setting::MaxAttempts && report.definition.has_default_attempts(*source)
    });
    Ok(Json(JobSettings {
        max_attempts: number(Setting::MaxAttempts).filter(|it| *it < u32::MAX),
        has_default_attempts,
        has_reports: Feature::Reports.is_in(state.client.cluster_version()),
        priority_header: header(Setting::PriorityHeader)
            .filter(|_| number(Setting::MaxPriority) != Some(0)),
        ttl_header: header(Setting::TtlHeader),
        cost_header: header(Setting::CostHeader),
        batch_header: header(Setting::BatchHeader),
        unique_header: header(Setting::OrderingKey)
            .filter(|_| value(Setting::Debounce).is_some() && !is_debounce_pending),
        has_idempotency_keys: key(Setting::DedupKey).is_none_or(|it| is_by_idempotency_key(&it)),
        lookup_needs_fairness_key: key(Setting::DedupKey)
            .is_some_and(|it| it.iter().any(|part| part.kind == KeyKind::FairnessKey)),
        loses_failed_jobs: !has_target && !expects_drops,
        dead_letter_queue: dead_letter_queue
            .filter(|it| auth.principal.has_any_permission(&vhost, it)),
    }))
}

fn only_header(key: &[KeyPart]) -> Option<String> {
    match key {
        [part] if part.kind == KeyKind::Header => Some(part.name.clone()),
        _ => None,
    }
}

/// A job's idempotency key includes its tenant, so the fairness key changes nothing.
fn is_by_idempotency_key(key: &[KeyPart]) -> bool {
    let others = key.iter().filter(|it| it.kind != KeyKind::FairnessKey);
    others.map(|it| it.kind).eq([KeyKind::IdempotencyKey])
}
