//! Reads the settings of queues with the requests that the cluster's version allows.

pub(crate) mod batch_loops;
pub(crate) mod deduplication;
pub(crate) mod json;

use tanda_model::{
    AppliedPolicy, CheckScriptsError, Defaults, Feature, PolicyKind, VhostId,
    admin::admin_call,
    manage::{
        monitor::SampleQueue,
        settings::{SettingsReport, ShowSettings},
    },
    parameter::definition::Definition,
    settings::{
        DeadLetterTarget, PolicyValues, QueueDefinition, QueueType, Resolver, Setting,
        SettingValue, Values,
    },
};
use tanda_runtime::client::ClientError;

use crate::{admin::Admin, listing};

pub(crate) const NO_SCRIPT_HOST: &str = "this broker does not support scripts";

/// A queue's own settings; `None` if the queue does not exist.
pub(crate) async fn definition(
    client: &mut impl Admin,
    vhost: VhostId,
    name: &str,
) -> Result<Option<QueueDefinition>, ClientError> {
    let name = name.to_owned();
    if client.supports(Feature::AllSettings) {
        let report = client.ask(ShowSettings { vhost, name }).await?;
        return Ok(report.ok().map(|it| it.definition));
    }
    let details = client.ask(admin_call::InspectQueue { vhost, name }).await?;
    Ok(details.ok().and_then(|it| {
        let own =
            QueueDefinition::of_stored(it.own_config.as_deref().unwrap_or(&it.config)).ok()?;
        Some(if it.parent.is_some() {
            own.of_dead_letter_queue()
        } else {
            own
        })
    }))
}

/// A queue's effective settings; `None` if the queue does not exist.
pub(crate) async fn report(
    client: &mut impl Admin,
    vhost: VhostId,
    name: &str,
    defaults: &Defaults,
) -> Result<Option<Box<SettingsReport>>, ClientError> {
    let name = name.to_owned();
    if client.supports(Feature::AllSettings) {
        return Ok(client.ask(ShowSettings { vhost, name }).await?.ok());
    }
    let definition = definition(client, vhost, &name).await?;
    let sample = client.ask(SampleQueue { vhost, name }).await?;
    let Some((definition, policy)) = definition.zip(sample.map(|it| it.policy)) else {
        return Ok(None);
    };
    let values = applied_values(client, vhost, &policy, definition.queue_type).await?;
    let resolver = Resolver::new(&definition, Some(&values), defaults);
    let effective = Setting::ALL
        .iter()
        .map(|&it| (it, resolver.get(it), resolver.source(it)));
    let effective = effective.collect();
    Ok(Some(Box::new(SettingsReport {
        definition,
        policy,
        effective,
    })))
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

/// What a queue's policies set at cluster version 1, which has no `fila_queues`.
async fn applied_values(
    client: &mut impl Admin,
    vhost: VhostId,
    applied: &AppliedPolicy,
    queue_type: QueueType,
) -> Result<PolicyValues, ClientError> {
    let values = of_policy(&applied.definition).filtered(|it| it.spec().reach.includes(queue_type));
    let mut caps = Values::default();
    if let Some(name) = applied.operator_policy.as_deref() {
        let all = listing::policies(client, vhost).await?;
        if let Some(it) = all
            .iter()
            .find(|it| it.id() == (PolicyKind::Operator, name))
        {
            caps = of_policy(&it.policy.definition);
        }
    }
    let capped = caps
        .iter()
        .filter(|&(setting, cap)| values.get(setting) == Some(cap));
    Ok(PolicyValues {
        of_operator: capped.map(|(setting, _)| setting).collect(),
        values,
        ..PolicyValues::default()
    })
}
