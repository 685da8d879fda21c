//! Decides when a client moves to the leader that a reply names.

use std::sync::Arc;

use tanda_wire::cursor::Reader;
use tanda_wire::fila::consume::ConsumeOk;
use tanda_wire::fila::field::Field;

use crate::driver::SubscriptionId;
use crate::driver::nodes::Redirect;

/// How long a client stays on a node after following a route hint, and after a batch without one.
const STAY_AFTER_HINT_MS: u64 = 10_000;
const STAY_AFTER_LOCAL_MS: u64 = 1_000;

#[derive(Debug)]
pub(crate) struct RouteHints {
    /// The HTTP listeners that a subscription may move to.
    listed_hosts: Vec<String>,
    /// Hints are ignored until then, so that queues with different leaders cause no moves.
    stay_until_ms: u64,
}

impl RouteHints {
    pub(crate) const fn new(listed_hosts: Vec<String>) -> Self {
        Self {
            listed_hosts,
            stay_until_ms: 0,
        }
    }

    /// The leader that follows the `ConsumeOk` of a forwarded subscription, if it is listed.
    pub(super) fn of_subscription(&self, body: &[u8]) -> Option<Arc<str>> {
        let mut reader = Reader::new(body);
        ConsumeOk::read(&mut reader).ok()?;
        let leader = <&str>::read(&mut reader).ok()?;
        let is_listed = |it: &String| it.eq_ignore_ascii_case(leader);
        self.listed_hosts
            .iter()
            .any(is_listed)
            .then(|| leader.into())
    }

    /// Any `subscription` decides where the connection is, because publishes are forwarded.
    pub(super) fn follow(
        &mut self,
        now_ms: u64,
        leader: Option<&str>,
        subscription: Option<SubscriptionId>,
    ) -> Option<Redirect> {
        let Some(leader) = leader else {
            self.stay_until_ms = self.stay_until_ms.max(now_ms + STAY_AFTER_LOCAL_MS);
            return None;
        };
        if now_ms < self.stay_until_ms || subscription.is_some() {
            return None;
        }
        self.stay_until_ms = now_ms + STAY_AFTER_HINT_MS;
        Some(Redirect::To(leader.into()))
    }
}
