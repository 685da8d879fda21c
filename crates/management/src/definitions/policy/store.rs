//! Reads and writes policies with the requests that the cluster's version allows.

use tanda_model::{
    Feature, TopologyCode, TopologyError, VhostId,
    manage::policy::{PolicyEntry, SetPolicies, SetPolicy},
    settings::{KeyTable, NEEDS_FINALIZE, Values},
};
use tanda_runtime::client::ClientError;

use crate::{admin::Admin, listing::policies, settings};

/// Converts the keys of a policy that a client has written, as in [`KeyTable::stored`].
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn convert_keys(
    client: &mut impl Admin,
    vhost: VhostId,
    entry: &mut PolicyEntry,
) -> Result<Result<(), String>, ClientError> {
    let (given, version) = (entry.policy.definition.clone(), client.cluster_version());
    let convert = |current: Values| KeyTable::Policy(&given).stored(&current, version);
    if convert(Values::default()).is_ok_and(|it| it == given) {
        return Ok(Ok(()));
    }
    let stored = policies(client, vhost).await?;
    let current = stored.iter().find(|it| it.id() == entry.id());
    let current = current.map(|it| settings::of_policy(&it.policy.definition));
    Ok(convert(current.unwrap_or_default())
        .map(|it| entry.policy.definition = it)
        .map_err(|it| entry.policy.invalid(entry.kind, it.problem).text))
}

/// Checks that every node can read a policy, and that its scripts compile.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn check(
    client: &mut impl Admin,
    vhost: VhostId,
    entry: &PolicyEntry,
) -> Result<Result<(), String>, ClientError> {
    let policy = &entry.policy;
    let values = settings::of_policy(&policy.definition);
    let outcome = if !client.supports(Feature::AllSettings) && policy.needs_settings_version() {
        let keys: Vec<_> = values.iter().map(|(setting, _)| setting.name()).collect();
        let (keys, objects) = (keys.join(", "), policy.apply_to.name());
        Err(format!(
            "setting {keys} with apply-to {objects} {NEEDS_FINALIZE}"
        ))
    } else {
        settings::check_scripts(client, vhost, &values).await?
    };
    Ok(outcome.map_err(|problem| policy.invalid(entry.kind, problem).text))
}

/// Stores all of the [checked](check) policies or none, and returns whether one is new.
///
/// # Errors
/// If the broker does not reply.
pub(crate) async fn set(
    client: &mut impl Admin,
    vhost: VhostId,
    entries: Vec<PolicyEntry>,
) -> Result<Result<bool, TopologyError>, ClientError> {
    if client.supports(Feature::PolicyEntries) {
        return client.ask(SetPolicies { vhost, entries }).await;
    }
    let feature = match <[_; 1]>::try_from(entries) {
        Ok(
            [
                PolicyEntry {
                    kind,
                    policy,
                    queue_types: None,
                },
            ],
        ) => {
            return client
                .ask(SetPolicy {
                    vhost,
                    kind,
                    policy,
                })
                .await;
        }
        Ok(_) => "limit a policy to some queue types",
        Err(_) => "change these policies together",
    };
    let text = format!(
        "the cluster cannot {feature} until its upgrade is complete; run `tanda cluster finalize` \
         first"
    );
    Ok(Err(TopologyError {
        code: TopologyCode::PreconditionFailed,
        text,
    }))
}
