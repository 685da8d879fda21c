//! Prepares a policy for storing.

use tanda_model::{
    VhostId,
    manage::policy::PolicyEntry,
    settings::{KeyTable, Values},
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
    let given = entry.policy.definition.clone();
    let convert = |current: Values| KeyTable::Policy(&given).stored(&current);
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

/// Checks that the scripts of a policy compile.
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
    let outcome = settings::check_scripts(client, vhost, &values).await?;
    Ok(outcome.map_err(|problem| policy.invalid(entry.kind, problem).text))
}
