//! Applies policies to queues and exchanges ([ADR 11](../../../../docs/adr/0011-policies.md)).

use std::sync::Arc;

use tanda_model::ids::{ExchangeId, QueueIndex};

use crate::leader::consumers::Consumers;
use crate::leader::consumers::flow::FlowControl;
use crate::leader::context::Cx;
use crate::leader::policy::agenda::PolicyWalk;
use crate::leader::policy::overlay::{Overlay, wanted_ordering};
use crate::leader::policy::set::{Matched, Object};
use crate::leader::policy::{OBJECT_WORK, Policies};
use crate::leader::queue::Queue;
use crate::leader::queue::policy::throttles_of;
use crate::leader::store::QueueStore;
use crate::leader::throttle::admit::ThrottleGate;
use crate::leader::throttle::namespace;
use crate::manage::policy::Reply;
use crate::record::queue::QueueRecord;
use crate::throttle::registry::Throttles;
use crate::{Millis, ReplyTo};

/// The work of one slice. Skipping an object costs 1, and so does a simple pattern.
const SLICE_WORK: usize = 4096;

/// A walk pauses while this many queues still release the messages of a withdrawn throttle.
const DRAINING_MAX: usize = 256;

/// Gives each object the settings of the policies that match it.
#[derive(derive_more::Constructor)]
pub(crate) struct Reconfigurer<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    throttles: &'a mut Throttles,
    policies: &'a mut Policies,
}

impl Reconfigurer<'_> {
    /// Creates or updates a queue, with its dead-letter queue if it has one.
    pub(crate) fn put_queue(&mut self, cx: &mut Cx<'_>, record: QueueRecord) -> QueueIndex {
        let index = self.store.write_queue(cx, record);
        self.match_queue(cx, index);
        index
    }

    /// Gives a queue these policies. The caller touches it.
    fn set_policies(&mut self, cx: &mut Cx<'_>, index: QueueIndex, matched: Option<Arc<Matched>>) {
        let is_reordered = self.set_ordering(cx, index, matched.as_deref());
        let queue = self.store.state.queues.at_mut(index);
        let own = queue.state.config();
        let overlay = matched.map(|it| Overlay::new(own, it, &self.store.config.defaults));
        if is_reordered || queue.policy.overlay.as_deref() != overlay.as_ref() {
            let timeout_ms = |queue: &Queue| queue.config().amqp.as_ref()?.consumer_timeout_ms;
            let (was_listed, timeout_before) = (queue.policy.is_catching_up(), timeout_ms(queue));
            queue.set_overlay(overlay, cx.now);
            if queue.policy.is_catching_up() && !was_listed {
                self.store
                    .agenda
                    .policies
                    .backlogs
                    .push_back(queue.identity().id);
            }
            if timeout_before != timeout_ms(queue) {
                FlowControl::new(self.store, self.consumers).reset_ack_timeouts(cx.now, index);
            }
        }
        if self.store.placement(index).is_here() {
            self.set_throttles(cx.now, index);
        }
    }

    /// Call before a queue is deleted.
    pub(crate) fn withdraw_policy_throttles(&mut self, now: Millis, index: QueueIndex) {
        let old = self.store.queue_mut(index).policy.throttled_by.take();
        self.gate().withdraw(now, index, throttles_of(old.as_ref()));
    }

    /// Changes the ordering if the queue is empty, and returns whether it did. The change is
    /// logged, because a replica cannot tell when the queue was empty.
    fn set_ordering(&mut self, cx: &mut Cx<'_>, index: QueueIndex, new: Option<&Matched>) -> bool {
        let queue = self.store.queue_mut(index);
        let own = queue.state.config();
        let wanted = wanted_ordering(own, new).filter(|it| *it != own.ordering);
        queue.awaits_empty = wanted.is_some() && queue.messages() > 0;
        let Some(ordering) = wanted.filter(|_| queue.messages() == 0) else {
            return false;
        };
        let mut record: QueueRecord = self.store.state.queues.record(index);
        record.config.ordering = ordering;
        self.store.write_queue(cx, record);
        true
    }

    /// Declares the policy's throttles as a subscriber that never leaves.
    fn set_throttles(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.store.queue(index);
        if !queue.policy.lacks_throttles() {
            return;
        }
        let (vhost, new) = (queue.identity().vhost, queue.policy.matched().cloned());
        let specs = throttles_of(new.as_ref());
        // The old declarations stay until the new ones exist, so that the buckets keep their
        // history. They go first only if they are in the way.
        if namespace::check(self.store, self.throttles, index, specs).is_err() {
            self.withdraw_policy_throttles(now, index);
        }
        if namespace::check(self.store, self.throttles, index, specs).is_err() {
            self.policies.conflicts.insert(vhost);
            return;
        }
        self.gate().declare(now, index, specs);
        self.withdraw_policy_throttles(now, index);
        self.store.queue_mut(index).policy.throttled_by = new;
    }

    /// Ends a step. Pending orderings apply here, before the next request can add a message.
    pub(crate) fn apply_pending_policies(&mut self, cx: &mut Cx<'_>) {
        while let Some(id) = self.store.agenda.policies.emptied.pop_first() {
            if let Some(index) = self.store.index_of(id) {
                self.match_queue(cx, index);
                self.store.touch(index);
            }
        }
        self.retry_conflicts();
    }

    /// Gives a queue the policies that match it, and returns the work. The caller touches it.
    pub(crate) fn match_queue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> usize {
        let (queue, mut work) = (self.store.queue(index), OBJECT_WORK);
        if queue.is_dead_letter() || queue.placement().is_frozen() {
            return 1;
        }
        let (identity, declared) = (queue.identity(), queue.config().amqp.as_ref());
        let object = Object::Queue(declared.map(|it| it.kind).unwrap_or_default());
        let set = self.policies.by_vhost.get_mut(&identity.vhost);
        let vhost = self.store.state.topology.vhost_name(identity.vhost);
        let matched = set.and_then(|set| set.find(vhost?, object, &identity.name, &mut work));
        self.set_policies(cx, index, matched);
        work
    }

    /// At startup, matches all exchanges.
    pub(crate) fn match_exchanges(&mut self) {
        let mut from = ExchangeId(0);
        while let Some((id, _)) = self.store.state.topology.exchange_from(from) {
            self.policies
                .match_exchange(&mut self.store.state.topology, id);
            from = ExchangeId(id.0.saturating_add(1));
            if from == id {
                break;
            }
        }
    }

    /// Tries conflicting throttles again after a throttle lost its last subscriber.
    pub(crate) fn retry_conflicts(&mut self) {
        if self.store.agenda.policies.walks.is_empty()
            && core::mem::take(&mut self.throttles.has_freed_name)
        {
            for vhost in core::mem::take(&mut self.policies.conflicts) {
                self.store.agenda.policies.start_walk(vhost, None);
            }
        }
    }

    /// Returns the reply to a change that now applies everywhere.
    #[must_use]
    pub(crate) fn walk_slice(&mut self, cx: &mut Cx<'_>) -> Option<(ReplyTo, Reply)> {
        if self.throttles.draining.len() > DRAINING_MAX {
            return None;
        }
        let mut walk = self.store.agenda.policies.walks.pop_front()?;
        let mut work = 0;
        while work < SLICE_WORK {
            let Some(done) = self.walk_step(cx, &mut walk) else {
                return walk.reply;
            };
            work += done;
        }
        self.store.agenda.policies.walks.push_back(walk);
        None
    }

    /// Visits the next object and returns the work; `None` at the end.
    fn walk_step(&mut self, cx: &mut Cx<'_>, walk: &mut PolicyWalk) -> Option<usize> {
        if let Some(from) = walk.exchange {
            let next = self.store.state.topology.exchange_from(from);
            walk.exchange = next.and_then(|(id, _)| id.0.checked_add(1)).map(ExchangeId);
            let own = next.filter(|(_, vhost)| *vhost == walk.vhost);
            return Some(own.map_or(1, |(id, _)| {
                self.policies
                    .match_exchange(&mut self.store.state.topology, id)
            }));
        }
        let index = walk.queue;
        if index >= self.store.state.queues.end() {
            return None;
        }
        walk.queue += 1;
        let queue = self.store.state.queues.get(index);
        if queue.is_none_or(|it| it.identity().vhost != walk.vhost) {
            return Some(1);
        }
        let work = self.match_queue(cx, index);
        self.store.touch(index);
        Some(work)
    }

    fn gate(&mut self) -> ThrottleGate<'_> {
        ThrottleGate::new(self.store, self.throttles)
    }
}
