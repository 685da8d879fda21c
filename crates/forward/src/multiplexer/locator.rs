//! Decides when a connection looks up queues, and which.

use tanda_model::{GroupId, Located, QueueKey};

use super::forwarders::Cx;
use super::lookups::{KEYS_MAX, Lookups, Scope};
use super::meta_replica::MetaReplica;
use super::operation::{Operation, Work};
use super::pipeline::Pipeline;
use super::places::{PLACES_MAX, Places};
use super::resolver::Resolver;

/// A connection's knowledge of where its queues are.
#[derive(Debug, Default)]
pub(super) struct Locator {
    pub(super) places: Places,
    pub(super) lookups: Lookups,
}

impl Locator {
    /// `since` is the operation's [`Operation::since`].
    pub(super) const fn resolver<'a>(
        &'a mut self,
        replica: MetaReplica<'a>,
        since: u64,
    ) -> Resolver<'a> {
        Resolver {
            places: &mut self.places,
            lookups: &self.lookups,
            replica,
            since,
        }
    }

    /// Whether the first waiting operation may be sent. Forgets all places first if there are too
    /// many, not counting those that the operation itself may add.
    pub(super) fn is_ready_for(&mut self, operation: &Operation) -> bool {
        let own = if let Work::Batch(it) = &operation.work {
            it.unsent()
        } else {
            1
        };
        if self.places.len().max(self.lookups.len()) >= PLACES_MAX + 2 * own {
            self.places.in_flight.drain_all();
            if !self.places.in_flight.is_draining() {
                self.places.clear();
                self.lookups.expire(&mut self.places);
            }
        }
        !self.places.in_flight.is_draining()
    }

    /// Looks up the `keys` of the first waiting operation, and at the same time those of all later
    /// ones.
    pub(super) fn look_up(
        &mut self,
        cx: &mut Cx<'_>,
        pipeline: &mut Pipeline,
        keys: Vec<QueueKey>,
    ) {
        if let Some(first) = pipeline.next().and_then(|it| pipeline.get(it)) {
            self.lookups.on_stalled(cx.now, first);
        }
        if self.lookups.is_pending(Scope::First) {
            return;
        }
        let sequence = pipeline.next_sequence();
        // This lookup goes first, or each later operation would send its own before the answer.
        if !self.lookups.is_pending(Scope::Later) {
            let later = self.later_keys(cx.replica, pipeline);
            self.lookups
                .ask(cx, (Scope::Later, sequence), later, &mut self.places);
        }
        self.lookups
            .ask(cx, (Scope::First, sequence), keys, &mut self.places);
    }

    fn later_keys(&mut self, replica: MetaReplica<'_>, pipeline: &Pipeline) -> Vec<QueueKey> {
        let mut keys = Vec::new();
        for operation in pipeline.waiting().skip(1) {
            if keys.len() >= KEYS_MAX || self.places.in_flight.is_draining() {
                break;
            }
            let must_ask = matches!(&operation.work, Work::Single(it) if it.needs_leader());
            let mut resolver = self.resolver(replica, operation.since);
            let own = operation.work.unsent_keys().into_iter();
            keys.extend(own.filter(|key| must_ask || resolver.resolve(key).is_none()));
        }
        keys
    }

    pub(super) fn on_located(&mut self, scope: Scope, located: Located) {
        self.lookups.on_located(scope, located, &mut self.places);
    }

    /// Handles a group's refusal of a request for these queues. `as_of` is the request's stamp, or
    /// `u64::MAX` if it had none.
    pub(super) fn on_refused(
        &mut self,
        group: GroupId,
        keys: &[QueueKey],
        as_of: u64,
        sequence: u64,
    ) {
        self.places.in_flight.drain(group);
        for key in keys {
            self.places.on_refused(key, group, as_of, sequence);
        }
    }

    /// Call when no operation waits.
    pub(super) fn on_idle(&mut self) {
        if !self.places.in_flight.is_draining() {
            self.lookups.expire(&mut self.places);
        }
    }
}
