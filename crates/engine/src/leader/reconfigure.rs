//! Applies policies to queues and exchanges ([ADR 11](../../../../docs/adr/0011-policies.md)).

use std::sync::Arc;

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::parameter::definition::Effect;
use tanda_routing::ALTERNATE;
use tanda_routing::exchange::Exchange;
use tanda_wire::amqp::Table;

use crate::leader::context::Cx;
use crate::leader::policy::overlay::{Overlay, wanted_ordering};
use crate::leader::policy::set::{Matched, Object, PolicySet};
use crate::leader::policy::{OBJECT_WORK, Walk};
use crate::leader::queue::Queue;
use crate::leader::queue::policy::throttles_of;
use crate::leader::throttle::namespace;
use crate::manage::policy::{PolicyEntry, Reply};
use crate::record::queue::QueueRecord;
use crate::{Engine, Millis, PolicyKind, ReplyTo, TopologyError, VhostId};

impl Engine {
    /// Gives a queue these policies. The caller touches it.
    pub(super) fn set_policies(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        matched: Option<Arc<Matched>>,
    ) {
        let is_reordered = self.set_ordering(cx, index, matched.as_deref());
        let queue = self.state.queues.at_mut(index);
        let own = queue.state.config();
        let overlay = matched.map(|it| Overlay::new(own, it, &self.config.defaults));
        if is_reordered || queue.policy.overlay.as_deref() != overlay.as_ref() {
            let timeout_ms = |queue: &Queue| queue.config().amqp.as_ref()?.consumer_timeout_ms;
            let (was_listed, timeout_before) = (queue.policy.is_catching_up(), timeout_ms(queue));
            queue.set_overlay(overlay, cx.now);
            if queue.policy.is_catching_up() && !was_listed {
                self.policies.backlogs.push_back(queue.identity().id);
            }
            if timeout_before != timeout_ms(queue) {
                self.reset_ack_timeouts(cx.now, index);
            }
        }
        if self.placement(index).is_here() {
            self.set_throttles(cx.now, index);
        }
    }

    /// Call before a queue is deleted.
    pub(crate) fn withdraw_policy_throttles(&mut self, now: Millis, index: QueueIndex) {
        let old = self.state.queues.at_mut(index).policy.throttled_by.take();
        self.gate().withdraw(now, index, throttles_of(old.as_ref()));
    }

    /// Changes the ordering if the queue is empty, and returns whether it did. The change is
    /// logged, because a replica cannot tell when the queue was empty.
    fn set_ordering(&mut self, cx: &mut Cx<'_>, index: QueueIndex, new: Option<&Matched>) -> bool {
        let queue = self.state.queues.at_mut(index);
        let own = queue.state.config();
        let wanted = wanted_ordering(own, new).filter(|it| *it != own.ordering);
        queue.awaits_empty = wanted.is_some() && queue.messages() > 0;
        let Some(ordering) = wanted.filter(|_| queue.messages() == 0) else {
            return false;
        };
        let mut record: QueueRecord = self.state.queues.record(index);
        record.config.ordering = ordering;
        self.write_queue(cx, record);
        true
    }

    /// Declares the policy's throttles as a subscriber that never leaves.
    fn set_throttles(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.state.queues.at(index);
        if !queue.policy.lacks_throttles() {
            return;
        }
        let (vhost, new) = (queue.identity().vhost, queue.policy.matched().cloned());
        let specs = throttles_of(new.as_ref());
        // The old declarations stay until the new ones exist, so that the buckets keep their
        // history. They go first only if they are in the way.
        if namespace::check(self, index, specs).is_err() {
            self.withdraw_policy_throttles(now, index);
        }
        if namespace::check(self, index, specs).is_err() {
            self.policies.conflicts.insert(vhost);
            return;
        }
        self.gate().declare(now, index, specs);
        self.withdraw_policy_throttles(now, index);
        self.state.queues.at_mut(index).policy.throttled_by = new;
    }

    /// Gives existing consumers the queue's new acknowledgement timeout.
    fn reset_ack_timeouts(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.state.queues.at(index);
        for consumer in [queue.consumers.as_slice(), &queue.cancelled].concat() {
            let it = self.consumers.at(consumer);
            let Some(default_ms) = it.and_then(|it| it.options.default_ack_timeout_ms) else {
                continue;
            };
            let timeout_ms = self.ack_timeout_ms(index, default_ms);
            let Some(it) = self.consumers.at_mut(consumer) else {
                continue;
            };
            it.options.ack_timeout_ms = timeout_ms;
            if let Some(at) = it.ack_timer.take() {
                self.agenda.ack_timers.remove(&(at, consumer));
            }
            // The timer fires early and is rearmed.
            self.arm_ack_timer(consumer, now);
        }
    }

    /// Stores policies in one record and starts to apply them; the walk sends the reply.
    pub(super) fn store_policies(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        vhost: VhostId,
        entries: &[PolicyEntry],
        reply: fn(Result<bool, TopologyError>) -> Reply,
    ) {
        let empty = PolicySet::default();
        let set = self.policies.by_vhost.get(&vhost).unwrap_or(&empty);
        let checked = set.prepare(entries).and_then(|compiled| {
            Ok((
                compiled,
                self.parameter_admin().set_policies(vhost, entries)?,
            ))
        });
        let (compiled, decision) = match checked {
            Ok(it) => it,
            Err(error) => return self.answer(cx, to, reply(Err(error)).into()),
        };
        let is_new = self.atomically(cx, |engine, cx| engine.execute(cx, decision));
        for it in compiled {
            self.policies.change(vhost, |set| set.insert(it));
        }
        self.policies
            .start_walk(vhost, Some((to, reply(Ok(is_new)))));
        self.walk_slice(cx);
    }

    /// Deletes a policy. If it existed, this returns true and the walk sends the reply.
    pub(super) fn clear_policy(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        vhost: VhostId,
        kind: PolicyKind,
        name: &str,
    ) -> bool {
        let existed = self.execute(cx, self.parameter_admin().clear(kind.key(vhost, name)));
        if existed {
            self.policies.change(vhost, |set| set.remove(kind, name));
            let reply = Some((to, Reply::ClearPolicy(true)));
            self.policies.start_walk(vhost, reply);
            self.walk_slice(cx);
        }
        existed
    }

    /// Runs one slice of each kind of work.
    pub(super) fn run_policies(&mut self, cx: &mut Cx<'_>) {
        self.retry_conflicts();
        self.walk_slice(cx);
        self.scan_backlog(cx);
    }

    /// Ends a step. Pending orderings apply here, before the next request can add a message.
    pub(super) fn apply_pending_policies(&mut self, cx: &mut Cx<'_>) {
        while let Some(id) = self.policies.emptied.pop_first() {
            if let Some(index) = self.state.queues.index_of(id) {
                self.match_queue(cx, index);
                self.touch(index);
            }
        }
        self.retry_conflicts();
    }

    /// Gives a queue the policies that match it, and returns the work. The caller touches it.
    pub(super) fn match_queue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> usize {
        let (queue, mut work) = (self.state.queues.at(index), OBJECT_WORK);
        if queue.is_dead_letter() || queue.placement().is_frozen() {
            return 1;
        }
        let (identity, declared) = (queue.identity(), queue.config().amqp.as_ref());
        let object = Object::Queue(declared.map(|it| it.kind).unwrap_or_default());
        let set = self.policies.by_vhost.get_mut(&identity.vhost);
        let vhost = self.state.topology.vhost_name(identity.vhost);
        let matched = set.and_then(|set| set.find(vhost?, object, &identity.name, &mut work));
        self.set_policies(cx, index, matched);
        work
    }

    /// Gives an exchange the policy that matches it, and returns the work.
    pub(super) fn match_exchange(&mut self, id: ExchangeId) -> usize {
        let mut work = OBJECT_WORK;
        let topology = &mut self.state.topology;
        let matched = topology.at(id).and_then(
            |Exchange {
                 declaration: it, ..
             }| {
                let set = self.policies.by_vhost.get_mut(&it.vhost)?;
                set.find(
                    topology.vhost_name(it.vhost)?,
                    Object::Exchange,
                    &it.name,
                    &mut work,
                )
            },
        );
        let Some(exchange) = topology.at_mut(id) else {
            return work;
        };
        let it = &exchange.declaration;
        let args = Table::new(&it.args).unwrap_or_default();
        let mut effects: &[Effect] = &[];
        if !matches!(args.find(ALTERNATE.as_bytes()), Ok(Some(_))) {
            let name = matched.as_ref().map(|it| &it.definition.alternate_exchange);
            exchange.alternate = name.and_then(Option::as_deref).map(Into::into);
            effects = &[Effect::Exchanges];
        }
        let applied = matched.map(|it| it.describe(&it.definition.keys_except(effects)));
        exchange.policy = applied.map(Box::new);
        work
    }

    /// At startup, matches all exchanges.
    pub(super) fn match_exchanges(&mut self) {
        let mut from = ExchangeId(0);
        while let Some((id, _)) = self.state.topology.exchange_from(from) {
            self.match_exchange(id);
            from = ExchangeId(id.0.saturating_add(1));
            if from == id {
                break;
            }
        }
    }

    /// Tries conflicting throttles again after a throttle lost its last subscriber.
    fn retry_conflicts(&mut self) {
        if self.policies.walks.is_empty() && core::mem::take(&mut self.throttles.has_freed_name) {
            for vhost in core::mem::take(&mut self.policies.conflicts) {
                self.policies.start_walk(vhost, None);
            }
        }
    }

    fn walk_slice(&mut self, cx: &mut Cx<'_>) {
        if self.throttles.draining.len() > DRAINING_MAX {
            return;
        }
        let Some(mut walk) = self.policies.walks.pop_front() else {
            return;
        };
        let mut work = 0;
        while work < SLICE_WORK {
            let Some(done) = self.walk_step(cx, &mut walk) else {
                if let Some((to, reply)) = walk.reply {
                    self.answer(cx, to, reply.into());
                }
                return;
            };
            work += done;
        }
        self.policies.walks.push_back(walk);
    }

    /// Visits the next object and returns the work; `None` at the end.
    fn walk_step(&mut self, cx: &mut Cx<'_>, walk: &mut Walk) -> Option<usize> {
        if let Some(from) = walk.exchange {
            let next = self.state.topology.exchange_from(from);
            walk.exchange = next.and_then(|(id, _)| id.0.checked_add(1)).map(ExchangeId);
            let own = next.filter(|(_, vhost)| *vhost == walk.vhost);
            return Some(own.map_or(1, |(id, _)| self.match_exchange(id)));
        }
        let index = walk.queue;
        if index >= self.state.queues.end() {
            return None;
        }
        walk.queue += 1;
        let queue = self.state.queues.get(index);
        if queue.is_none_or(|it| it.identity().vhost != walk.vhost) {
            return Some(1);
        }
        let work = self.match_queue(cx, index);
        self.touch(index);
        Some(work)
    }
}

/// The work of one slice. Skipping an object costs 1, and so does a simple pattern.
const SLICE_WORK: usize = 4096;

/// A walk pauses while this many queues still release the messages of a withdrawn throttle.
const DRAINING_MAX: usize = 256;
