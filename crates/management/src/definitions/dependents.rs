//! Finds the objects whose settings name an exchange.

use std::slice;

use tanda_api::topology::Dependents;
use tanda_engine::PolicyPreview;
use tanda_model::{
    TopologyError, VhostInfo,
    parameter::definition::ALTERNATE_EXCHANGE,
    settings::{DeadLetterTarget, Setting},
};
use tanda_runtime::client::{ClientError, LocalClient};

use super::{contents, policy::preview::wait_for_turn};
use crate::{arguments, blocking, listing};

/// # Errors
/// If the broker or one of its groups does not reply.
pub(crate) async fn of_exchange(
    client: &LocalClient,
    vhost: &VhostInfo,
    exchange: String,
) -> Result<Result<Dependents, TopologyError>, ClientError> {
    let running = wait_for_turn(vhost.id).await;
    let vhosts = slice::from_ref(vhost);
    let policies = listing::policies(&mut client.clone(), vhost.id).await?;
    let queues = contents::queues(client, vhosts).await?.remove(&vhost.id);
    let exchanges = listing::exchanges(client, vhosts).await?.remove(&vhost.id);
    blocking::run(move || {
        let _running = running;
        let mut preview = PolicyPreview::new(&policies)?;
        let mut found = Dependents::default();
        // `None` if the table lacks the key.
        let names_it =
            |table: &[u8], key: &str| arguments::decode(table).get(key).map(|it| *it == *exchange);
        for (queue, own) in queues.unwrap_or_default() {
            let target = preview.settings(&queue, &own).dead_letter_target;
            if matches!(target, DeadLetterTarget::Exchange { name, .. } if *name == *exchange) {
                found.queues.push(queue.to_string());
            }
        }
        for it in exchanges.unwrap_or_default() {
            let policy = preview.applied_to_exchange(&it.name).definition;
            let tables = [&it.args, &policy];
            if tables
                .iter()
                .find_map(|it| names_it(it, ALTERNATE_EXCHANGE))
                == Some(true)
            {
                found.exchanges.push(it.name);
            }
        }
        for it in &policies {
            let keys = [Setting::DeadLetterExchange.name(), ALTERNATE_EXCHANGE];
            if keys
                .iter()
                .any(|key| names_it(&it.policy.definition, key) == Some(true))
            {
                found.policies.push(it.id().1.to_owned());
            }
        }
        Ok(found)
    })
    .await
}
