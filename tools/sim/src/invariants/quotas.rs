//! A confirmed quota survives every crash, and exactly the open connections and channels count.
//!
//! Source: `docs/operations/quotas.md`. The engine's own invariants cover queues and stored bytes.

use tanda_model::{Millis, OwnState, Resource};

use crate::failure::{Check, ensure};
use crate::host::Host;
use crate::host::quotas::subject;

pub(crate) const NAME: &str = "quotas are durable and their counts exact";

pub(crate) fn after_step(host: &Host) -> Check {
    let (subject, mut open) = (subject(), [0, 0]);
    for summary in host.conns.values().filter_map(|it| it.session.summary()) {
        open = [open[0] + 1, open[1] + u64::from(summary.channels)];
    }
    let usage = |resource| host.quotas.ledger.usage(&subject, resource, Millis(0));
    let counted = [Resource::Connections, Resource::Channels].map(|it| usage(it).map(|it| it.used));
    ensure(counted == open.map(Some), NAME, || {
        format!("{open:?} connections and channels are open, but {counted:?} are counted")
    })
}

/// `confirmed` is the `max-queues` of the last confirmed change; later changes are higher.
pub(crate) fn when_serving(host: &Host, confirmed: Option<i64>) -> Check {
    if confirmed.is_none() {
        return Ok(());
    }
    // A member without a lease may be behind, and serves no requests.
    let is_behind = host
        .member()
        .is_some_and(|it| it.view().own_state != OwnState::Current);
    let Some(process) = host.process.as_ref().filter(|_| !is_behind) else {
        return Ok(());
    };
    let quota = process.quotas().get(&subject());
    let stored = quota.and_then(|it| it.0.get(&Resource::Queues).copied());
    ensure(stored >= confirmed, NAME, || {
        format!("max-queues {confirmed:?} was confirmed, but the node has {stored:?}")
    })
}
