//! Reads the settings of queues.

pub(crate) mod batch_loops;
pub(crate) mod deduplication;
pub(crate) mod json;

use tanda_model::{
    CheckScriptsError, PolicyKind, VhostId,
    admin::admin_call,
    manage::settings::{SettingsReport, ShowSettings},
    parameter::definition::Definition,
    settings::{DeadLetterTarget, QueueDefinition, Setting, SettingValue, Source, Values},
};
use tanda_runtime::client::ClientError;

use crate::admin::Admin;

pub(crate) const NO_SCRIPT_HOST: &str = "this broker does not support scripts";

/// A queue's own settings; `None` if the queue does not exist.
pub(crate) async fn definition(
    client: &mut impl Admin,
    vhost: VhostId,
    name: &str,
) -> Result<Option<QueueDefinition>, ClientError> {
    Ok(report(client, vhost, name).await?.map(|it| it.definition))
}

/// A queue's effective settings; `None` if the queue does not exist.
pub(crate) async fn report(
    client: &mut impl Admin,
    vhost: VhostId,
    name: &str,
) -> Result<Option<Box<SettingsReport>>, ClientError> {
    let name = name.to_owned();
    Ok(client.ask(ShowSettings { vhost, name }).await?.ok())
}

pub(crate) fn effective_value(report: &SettingsReport, setting: Setting) -> Option<&SettingValue> {
    let (_, value, _) = report
        .effective
        .iter()
        .find(|(name, ..)| *name == setting)?;
    value.as_ref()
}

pub(crate) fn dead_letter_target(report: &SettingsReport) -> DeadLetterTarget {
    let value = |setting| effective_value(report, setting);
    let text = |setting| value(setting)?.as_text().map(Into::into);
    if value(Setting::DeadLetterQueue) == Some(&SettingValue::Flag(true)) {
        return DeadLetterTarget::Paired;
    }
    let (name, routing_key) = match (
        text(Setting::DeadLetterQueue),
        text(Setting::DeadLetterExchange),
    ) {
        (Some(queue), _) => ("".into(), Some(queue)),
        (None, Some(exchange)) => (exchange, text(Setting::DeadLetterRoutingKey)),
        (None, None) => return DeadLetterTarget::None,
    };
    DeadLetterTarget::Exchange { name, routing_key }
}

/// The queue settings in a policy's definition.
pub(crate) fn of_policy(definition: &bytes::Bytes) -> Values {
    Definition::parse(definition, PolicyKind::Regular)
        .unwrap_or_default()
        .values
}

/// Compiles the scripts among `values`, and returns why one is invalid.
pub(crate) async fn check_scripts(
    client: &mut impl Admin,
    vhost: VhostId,
    values: &Values,
) -> Result<Result<(), String>, ClientError> {
    let text = |setting| values.get(setting)?.as_text().map(str::to_owned);
    let (on_enqueue, on_failure) = (text(Setting::OnEnqueue), text(Setting::OnFailure));
    if on_enqueue.is_none() && on_failure.is_none() {
        return Ok(Ok(()));
    }
    let request = admin_call::CheckVhostScripts {
        vhost,
        on_enqueue,
        on_failure,
    };
    Ok(client.ask(request).await?.map_err(script_problem))
}

pub(crate) fn script_problem(error: CheckScriptsError) -> String {
    match error {
        CheckScriptsError::Unsupported => NO_SCRIPT_HOST.to_owned(),
        CheckScriptsError::Refused { problem } => problem,
    }
}

/// Whether the queue or a policy sets the value.
pub(crate) fn is_given(report: &SettingsReport, setting: Setting) -> bool {
    let mut all = report.effective.iter();
    all.any(|it| it.0 == setting && it.2 != Source::Default)
}
