//! Applies changed settings and policies to queues and exchanges
//! ([ADR 11](../../../../docs/development/adr/0011-policies.md)).

use std::sync::Arc;

use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::manage::policy::Reply;
use tanda_model::settings::{HistoryMode, QueueSettings};
use tanda_model::{Millis, ReplyTo};

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::activity::costs::CostWatch;
use crate::leader::inspect::activity::key_matches::KeyMatches;
use crate::leader::policy::agenda::PolicyWalk;
use crate::leader::policy::overlay::Overlay;
use crate::leader::policy::set::{Matched, Object};
use crate::leader::policy::{OBJECT_WORK, Policies};
use crate::leader::queue::tenants::TenantGate;
use crate::leader::store::access::QueueParts;
use crate::leader::store::dedup_keys::DedupKeys;
use crate::leader::store::lease_log::LeaseLog;
use crate::leader::throttle::{namespace, queue_keys};
use crate::record::queue::QueueRecord;
use crate::throttle::rules::Declarer;

/// The work of one slice. Skipping an object costs 1, and so does a simple pattern.
const SLICE_WORK: usize = 4096;
const ITEMS_PER_WORK: usize = 4;

/// A walk pauses while this many queues still release the messages of a withdrawn throttle.
const DRAINING_MAX: usize = 256;

/// Gives each object the settings of the policies that match it.
#[derive(derive_more::Constructor)]
pub(crate) struct Reconfigurer<'a> {
    core: &'a mut LeaderCore,
    policies: &'a mut Policies,
}

impl Reconfigurer<'_> {
    /// Creates or updates a queue, with its dead-letter queue if it has one.
    pub(crate) fn put_queue(&mut self, cx: &mut Cx<'_>, record: QueueRecord) -> QueueIndex {
        let before = [record.dead_letters, record.id].map(|id| {
            (
                id,
                self.core
                    .index_of(id)
                    .map(|it| self.core.queue(it).settings().clone()),
            )
        });
        let index = self.core.write_queue(cx, record);
        for (id, before) in before {
            if let Some(index) = self.core.index_of(id) {
                let matched = self.find_policies(index, &mut 0);
                self.set_policies(cx, index, matched, before);
            }
        }
        self.set_ordering(cx, index);
        index
    }

    /// Gives a queue these policies. `before` has its effective settings if its own have just
    /// changed.
    fn set_policies(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        matched: Option<Arc<Matched>>,
        before: Option<QueueSettings>,
    ) {
        let QueueParts {
            queue,
            config,
            histories,
            ..
        } = self.core.queue_parts(index);
        let overlay = matched.map(|it| Overlay::new(queue.definition(), it, &config.defaults));
        let was_fast = before.is_none() && queue.is_fast();
        let has_changed = before.is_some() || !queue.policy.has_overlay(overlay.as_ref());
        if has_changed {
            let before = before.unwrap_or_else(|| queue.settings().clone());
            queue.policy.set_overlay(overlay);
            if queue.settings().history != before.history
                && let Some(it) = &mut queue.activity
            {
                it.set_history_since(cx.now);
            }
            if queue.settings().history == HistoryMode::Off {
                histories.clear(queue.identity().id);
            }

            if was_fast && !queue.is_fast() {
                LeaseLog::new(self.core).commit_leases(cx, index);
            }
            if self.core.queue(index).settings().dedup_window_ms > before.dedup_window_ms {
                // Otherwise the next leader would give the expired keys the longer window.
                DedupKeys(self.core).log_expiry(cx, index);
            }
            self.follow_settings(cx.now, index, &before);
        }
        if self.core.placement(index).is_here() {
            self.set_throttles(cx.now, index);
            let end = self.core.catalog_lsn();
            let QueueParts { queue, config, .. } = self.core.queue_parts(index);
            let pauses = self.policies.pauses.of(queue.identity().vhost);
            let has_new_pauses = TenantGate(queue).set_vhost_pauses(pauses);
            if has_new_pauses {
                // No delivery may show a resume that a crash can undo.
                queue.wait_for(end.max(queue.last_lsn));
            }
            if has_changed || has_new_pauses || queue.tenants.is_none() {
                TenantGate(queue).follow_changes(None, config.hasher());
            }
        }
    }

    fn follow_settings(&mut self, now: Millis, index: QueueIndex, before: &QueueSettings) {
        let QueueParts { queue, agenda, .. } = self.core.queue_parts(index);
        let agenda = &mut agenda.policies;
        let (id, was_listed) = (queue.identity().id, queue.policy.is_catching_up());
        queue.follow_settings(before, now);
        KeyMatches::follow_settings(queue, before);
        CostWatch::follow_settings(queue, before);
        if queue.policy.is_catching_up() && !was_listed {
            agenda.backlogs.push_back(id);
        }
        let after = queue.settings().clone();
        if (&before.on_enqueue, &before.on_failure) != (&after.on_enqueue, &after.on_failure) {
            agenda.new_scripts.insert(id);
        }
        if queue.consumers.live().is_empty() && queue.consumers.cancelled().is_empty() {
            return;
        }
        self.core.note_clients(index);
        let mut flow = self.core.flow();
        if before.consumer_timeout_ms != after.consumer_timeout_ms
            || before.default_consumer_timeout != after.default_consumer_timeout
        {
            flow.reset_ack_timeouts(now, index);
        }
        if before.single_active_consumer != after.single_active_consumer {
            flow.reset_turns(index);
        }
    }

    /// Call before a queue is deleted.
    pub(crate) fn withdraw_policy_throttles(&mut self, now: Millis, index: QueueIndex) {
        let old = self.core.queue_mut(index).policy.take_throttles();
        self.core.gate().withdraw(
            now,
            index,
            Declarer::Queue,
            old.as_deref().map_or(&[], Vec::as_slice),
        );
    }

    /// Changes the ordering once no message has a key of the old one. The change is logged, because
    /// a replica cannot tell when that was.
    fn set_ordering(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        let queue = self.core.queue(index);
        let wanted = queue.resolver(&self.core.config().defaults).ordering();
        let (differs, mut is_empty) = (wanted != queue.definition().ordering, true);
        for index in self.core.lookup().with_dead_letters(index) {
            let queue = self.core.queue_mut(index);
            queue.awaits_empty = differs;
            is_empty &= queue.messages() == 0;
        }
        if differs && is_empty {
            let mut record = self.core.queues().record(index);
            record.definition.ordering = wanted;
            // The older layout would turn a policy's ordering into the queue's own.
            if record.definition.is_paired {
                record.definition.format = record.definition.format.named();
            }
            self.put_queue(cx, record);
        }
    }

    /// Declares the queue's throttles as a subscriber that never leaves.
    fn set_throttles(&mut self, now: Millis, index: QueueIndex) {
        let queue = self.core.store.queue(index);
        if queue.settings().throttles.as_ref() == queue.policy.configured_throttles() {
            return;
        }
        let new = queue.settings().throttles.clone();
        let known = (queue.policy).as_declared(new.as_deref().map_or(&[], Vec::as_slice));
        let old = queue.policy.configured_throttles();
        let old = old.map_or(&[][..], |it| it.as_slice());
        let declared =
            queue_keys::resolve(&self.core.store, &self.core.throttles, index, &known, old);
        // The old declarations stay until the new ones exist, so that the buckets keep their
        // history.
        (self.core.gate()).declare(now, index, Declarer::Queue, &declared);
        self.withdraw_policy_throttles(now, index);
        if let Some(new) = new {
            let declared = match declared == *new {
                true => Arc::clone(&new),
                false => Arc::new(declared),
            };
            (self.core.queue_mut(index).policy).set_throttles(declared, new);
        }
    }

    /// Both groups of a move declare the throttles during the pause, so that the target has done so
    /// before the source withdraws them. Returns the work.
    fn set_frozen_throttles(&mut self, now: Millis, index: QueueIndex) -> usize {
        let mut work = 1;
        if self.core.placement(index) == QueuePlacement::Copying {
            return work;
        }
        let matched = self.find_policies(index, &mut work);
        let LeaderCore {
            store, throttles, ..
        } = &mut *self.core;
        let (queue, config) = (store.queue(index), store.config());
        let overlay = matched.map(|it| Overlay::new(queue.definition(), it, &config.defaults));
        let settings = overlay
            .as_ref()
            .map_or_else(|| queue.own_settings(), |it| &it.settings);
        let own = settings.throttles.as_deref().map_or(&[][..], Vec::as_slice);
        let own = queue_keys::resolve(store, throttles, index, own, &[]);
        let logged = queue.clients().throttles;
        let of_consumers = logged
            .iter()
            .flat_map(|it| it.iter())
            .flat_map(|it| it.iter());
        let all = (own.into_iter().map(|it| (it, Declarer::Queue)))
            .chain(of_consumers.map(|it| (it.0.clone(), Declarer::Consumer)));
        let namespace = namespace::of(config, queue.identity().vhost);
        throttles.declare_frozen(queue.identity().id, namespace, all, now);
        work
    }

    /// Ends a step. Pending orderings apply here, before the next request can add a message.
    pub(crate) fn apply_pending_policies(&mut self, cx: &mut Cx<'_>) {
        while let Some(id) = self.core.agenda_mut().policies.emptied.pop_first() {
            if let Some(index) = self.core.index_of(id) {
                self.match_queue(cx, index);
            }
        }
    }

    /// Gives a queue the policies that match it, and returns the work.
    pub(crate) fn match_queue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> usize {
        if self.core.placement(index).is_frozen() {
            return self.set_frozen_throttles(cx.now, index);
        }
        // New settings may need an index of the lanes, or a record of the leases.
        let queue = self.core.queue(index);
        let mut work = OBJECT_WORK + (queue.keys.len() + queue.leases.len()) / ITEMS_PER_WORK;
        let matched = self.find_policies(index, &mut work);
        self.set_policies(cx, index, matched, None);
        if !self.core.queue(index).is_dead_letter() {
            self.set_ordering(cx, index);
        }
        work
    }

    fn find_policies(&mut self, index: QueueIndex, work: &mut usize) -> Option<Arc<Matched>> {
        let queue = self.core.queue(index);
        let identity = queue.identity();
        let object = Object::queue(queue.definition().queue_type, queue.is_dead_letter());
        let vhost = self.core.topology().vhost_name(identity.vhost)?;
        self.policies
            .by_vhost
            .get_mut(&identity.vhost)?
            .find(vhost, object, &identity.name, work)
    }

    /// At startup, matches all exchanges.
    pub(crate) fn match_exchanges(&mut self) {
        let mut from = ExchangeId(0);
        while let Some((id, _)) = self.core.topology().exchange_from(from) {
            self.core.match_exchange(self.policies, id);
            from = ExchangeId(id.0.saturating_add(1));
            if from == id {
                break;
            }
        }
    }

    /// Returns the reply to a change that now applies everywhere.
    #[must_use]
    pub(crate) fn walk_slice(&mut self, cx: &mut Cx<'_>) -> Option<(ReplyTo, Reply)> {
        if self.core.throttles.draining.len() > DRAINING_MAX {
            return None;
        }
        let mut walk = self.core.agenda_mut().policies.walks.pop_front()?;
        let mut work = 0;
        while work < SLICE_WORK {
            let Some(done) = self.walk_step(cx, &mut walk) else {
                if self.core.agenda().policies.is_logging_leases_in(walk.vhost) {
                    break;
                }
                return walk.reply;
            };
            work += done;
        }
        self.core.agenda_mut().policies.walks.push_back(walk);
        None
    }

    /// Visits the next object and returns the work; `None` at the end.
    fn walk_step(&mut self, cx: &mut Cx<'_>, walk: &mut PolicyWalk) -> Option<usize> {
        if let Some(from) = walk.exchange {
            let next = self.core.topology().exchange_from(from);
            walk.exchange = next.and_then(|(id, _)| id.0.checked_add(1)).map(ExchangeId);
            let own = next.filter(|(_, vhost)| *vhost == walk.vhost);
            return Some(own.map_or(1, |(id, _)| self.core.match_exchange(self.policies, id)));
        }
        let index = walk.queue;
        if index >= self.core.queues().end() {
            return None;
        }
        walk.queue += 1;
        let queue = self.core.queues().get(index);
        if queue.is_none_or(|it| it.identity().vhost != walk.vhost) {
            return Some(1);
        }
        Some(self.match_queue(cx, index))
    }
}
