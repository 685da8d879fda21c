//! Applies limits to a publisher: blocks it, or refuses its message with a text.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::ids::QueueIndex;
use tanda_model::{
    DeadLetterFate, DeadLetterProblem, DepartureReason, Limit, MessageId, PublishBatch,
    PublishError, PublishResult, QueueId, Reasons,
};

use super::growth::PlannedSuccessors;
use super::job_batch::{self, NamedJobBatch};
use super::key_limits::{KeyLimits, PlannedKeys};
use super::{Inbound, RefusedMessage};
use crate::leader::context::Cx;
use crate::leader::queue::dead_letters::rules::dead_letters_refusal;
use crate::leader::queue::incoming::{Incoming, MessageKeys, NewParked};
use crate::leader::queue::ordering::debounce::Successor;
use crate::leader::queue::retention::limits::{PlannedLength, body_bytes};
use crate::leader::quota::PlannedBytes;
use crate::leader::store::QueueStore;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::ledgers::Ledgers;
use crate::leader::store::messages::Messages;
use crate::leader::x_death::death::Reason;
use crate::state::queue::unclassified::Unclassified;

/// Maximum rejected publishes awaiting dead-lettering; the rest are dropped. Otherwise queues that
/// reject each other's dead letters would multiply them forever.
const REFUSED_MAX: usize = 1 << 15;

/// A queue that accepts a message.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) index: QueueIndex,
    pub(crate) keys: MessageKeys,
    pub(super) parked: Option<NewParked>,
    /// The message is a letter that has been in the queue before.
    pub(crate) is_return: bool,
}

/// What the messages of a step add that were checked but are not stored yet.
#[derive(Debug, Default)]
pub(crate) struct Planned {
    pub(crate) keys: PlannedKeys,
    pub(crate) bytes: PlannedBytes,
    /// Only of the queues that have a length limit.
    lengths: BTreeMap<QueueIndex, PlannedLength>,
    /// A later message with one of these keys is a duplicate, and needs no room.
    dedup_keys: BTreeSet<(QueueIndex, u128)>,
    successors: PlannedSuccessors,
}

/// Checks a message against the limits of its queue, before anything is stored.
#[derive(derive_more::Constructor)]
pub(crate) struct Admitter<'a> {
    store: &'a mut QueueStore,
    inbound: &'a mut Inbound,
}

impl Admitter<'_> {
    /// Checks the memory restrictions of a message's queues. A publisher that can be blocked is
    /// blocked, and its messages in flight are accepted.
    #[inline]
    pub(crate) fn check_pressure(
        &mut self,
        cx: &mut Cx<'_>,
        batch: &PublishBatch,
        targets: &[QueueIndex],
    ) -> Result<(), PublishError> {
        if self.store.pressure().is_active() {
            self.apply_restrictions(cx, batch, targets)?;
        }
        Ok(())
    }

    #[cold]
    fn apply_restrictions(
        &mut self,
        cx: &mut Cx<'_>,
        batch: &PublishBatch,
        targets: &[QueueIndex],
    ) -> Result<(), PublishError> {
        let (pressure, queues) = (self.store.pressure(), self.store.queues());
        for limit in targets.iter().flat_map(|it| pressure.on_queue(queues, *it)) {
            if let Some(conn) = batch.blockable {
                self.inbound
                    .blocked
                    .block(cx, conn, limit, || pressure.describe(limit));
            }
            if batch.blockable.is_none() || pressure.is_refusing(limit) {
                return Err(PublishError::Limited(limit));
            }
        }
        Ok(())
    }

    /// Fails unless the queue's limits and quotas leave room for a message that is stored next.
    /// `group` is the ordering group that the message joins at once.
    #[inline(always)]
    pub(crate) fn check_room(
        &mut self,
        index: QueueIndex,
        new: &Incoming<'_>,
        group: Option<u128>,
    ) -> Result<(), PublishError> {
        self.plan_room(index, new, group, None)
    }

    /// Like [`Self::check_room`], but also counts the messages that are not stored yet.
    #[inline(always)]
    fn plan_room(
        &mut self,
        index: QueueIndex,
        new: &Incoming<'_>,
        group: Option<u128>,
        mut planned: Option<&mut Planned>,
    ) -> Result<(), PublishError> {
        let queue = self.store.queue(index);
        if let Some(named) = NamedJobBatch::of(queue, new) {
            named.check(queue, new)?;
        }
        let successor = Successor::new(queue, new, group, self.store.config());
        let growth = successor.and_then(|it| match &mut planned {
            Some(planned) => planned.successors.add(index, &it, new),
            None => PlannedSuccessors::default().add(index, &it, new),
        });
        let mut before = PlannedLength::default();
        if let Some(planned) = &mut planned
            && queue.settings().overflow().is_some()
        {
            let length = planned.lengths.entry(index).or_default();
            before = *length;
            length.messages += u64::from(growth.is_none());
            length.bytes += growth.map_or_else(
                || body_bytes(new.form, new.content).cast_signed(),
                |it| it.body_bytes,
            );
        }
        if let Some(it) = new.reservations_in(queue) {
            it.add_to(&mut before);
        }
        let growth_bytes = growth.map(|it| it.body_bytes.max(0).cast_unsigned());
        self.store
            .intake(index)
            .check_capacity(new, growth_bytes, before)?;
        let (keys, bytes) = planned.map(|it| (&mut it.keys, &mut it.bytes)).unzip();
        if growth.is_none() {
            self.inbound.key_limits.check(queue, new, keys)?;
        }
        let added_bytes = growth.map_or_else(|| new.stored_bytes(), |it| it.stored_bytes);
        Accounting::new(self.store).check_bytes(index, added_bytes, bytes)
    }

    /// Adds the text for a message that a limit refused.
    #[inline]
    pub(crate) fn add_reason(&self, reasons: &mut Reasons, result: PublishResult) {
        if let PublishResult::Refused(PublishError::Limited(limit)) = result {
            reasons.add_limit(limit, || self.describe_limit(limit));
        }
    }

    /// Names the limit, its value and the current use, for a client of the limit's virtual host.
    fn describe_limit(&self, limit: Limit) -> String {
        match limit {
            Limit::QueueMemory(_) | Limit::KeyspaceMemory(_) | Limit::VhostMemory(_) => {
                self.store.pressure().describe(limit)
            }
            Limit::StoredBytes(account) => self.store.quotas().describe_stored_bytes(account),
            Limit::KeyJobBatches => job_batch::describe_limit(),
            Limit::PublishRate => "a publish rate limit is reached".to_owned(),
            Limit::KeyLength(queue, lane) => KeyLimits::describe(self.store.queues(), queue, lane),
        }
    }

    /// Checks one of several targets. Returns no keys if a script will decide.
    pub(crate) fn check_target(
        &mut self,
        cx: &Cx<'_>,
        id: QueueId,
        new: &Incoming<'_>,
    ) -> Result<(QueueIndex, Option<MessageKeys>), PublishError> {
        if self.store.space().is_full {
            return Err(PublishError::Storage);
        }
        let index = self.store.index_of(id);
        let index = index.ok_or(PublishError::QueueNotFound)?;

        if self.store.queue(index).holds_publishes() {
            return self
                .store
                .intake(index)
                .check_message(new)
                .map(|()| (index, None));
        }
        let keys = self.store.intake(index).message_keys(new)?;
        if self.store.remembered(cx, index, keys.dedup).is_none() {
            self.check_room(index, new, keys.group)?;
        }
        Ok((index, Some(keys)))
    }

    /// Checks that a queue accepts a message, which must then be stored in the same step. A queue
    /// with `on_enqueue` cannot decide within an atomic step, so it stores the message
    /// unclassified.
    pub(crate) fn target(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
        planned: &mut Planned,
    ) -> Result<Target, PublishError> {
        if self.store.space().is_full {
            return Err(PublishError::Storage);
        }
        let target = self.keyed_target(index, new)?;
        let replaced = &planned.successors.replaced;
        let original = replaced.original(cx, self.store, index, target.keys.dedup);
        let group = target.keys.group.filter(|_| target.parked.is_none());
        let key = target.keys.dedup.map(|key| (index, key));
        if original.is_none() && key.is_none_or(|it| !planned.dedup_keys.contains(&it)) {
            self.plan_room(index, new, group, Some(planned))?;
            planned
                .dedup_keys
                .extend(key.filter(|_| self.saves_room_by_key(index, new)));
        }
        Ok(target)
    }

    /// Whether the queue has a limit, and is certain to keep the message's deduplication key until
    /// the step ends.
    fn saves_room_by_key(&self, index: QueueIndex, new: &Incoming<'_>) -> bool {
        let queue = self.store.queue(index);
        let it = queue.settings();
        (it.max_messages.or(it.max_bytes).or(it.max_key_messages)).is_some()
            && (!new.is_transient_in(queue) || self.store.config().is_replicated)
            && !it.frees_replaced_keys()
    }

    /// Like [`Self::target`], for a dead letter or a redriven message. It is never a duplicate, and
    /// takes its deduplication key unless a queued message has that.
    pub(crate) fn letter_target(
        &mut self,
        index: QueueIndex,
        new: &Incoming<'_>,
        is_return: bool,
        planned: &mut Planned,
    ) -> Result<Target, PublishError> {
        let mut target = self.keyed_target(index, new)?;
        target.is_return = is_return;
        self.plan_room(index, new, None, Some(planned))?;
        let queues = self.store.queues();
        // A message can return while its letter still waits here, and has the key.
        let may_be_holder = is_return && queues.at(index).pending_dead_letters.waiting.len() > 0;
        target.keys.dedup.take_if(|key| {
            let (owner, key) = queues.dedup_entry(index, *key);
            queues.at(owner).dedup.is_held(key) && !may_be_holder
        });
        if let Some(parked) = &mut target.parked {
            parked.known = Unclassified::exempt();
        }
        Ok(target)
    }

    fn keyed_target(&self, index: QueueIndex, new: &Incoming<'_>) -> Result<Target, PublishError> {
        let (keys, parked) = if self.store.queue(index).holds_publishes() {
            let (keys, parked) = self.store.intake(index).keys_before_script(new)?;
            (keys, Some(parked))
        } else {
            (self.store.intake(index).message_keys(new)?, None)
        };
        Ok(Target {
            index,
            keys,
            parked,
            is_return: false,
        })
    }

    /// Detects a duplicate before running the script, if the script cannot affect the key.
    pub(crate) fn early_duplicate(
        &mut self,
        cx: &Cx<'_>,
        index: QueueIndex,
        new: &Incoming<'_>,
    ) -> Option<MessageId> {
        let intake = self.store.intake(index);
        // A message that still waits for the script may replace the one that has the key.
        if intake.dedup_needs_script(new) || intake.queue.settings().frees_replaced_keys() {
            return None;
        }
        let dedup = intake.dedup_of(new);
        self.store.remembered(cx, index, dedup)
    }

    /// Queues a rejected publish for dead-lettering if the queue is configured for it.
    pub(crate) fn refuse(&mut self, index: QueueIndex, new: &Incoming<'_>, error: PublishError) {
        if !dead_letters_refusal(self.store.queue(index).settings(), error) {
            return;
        }
        if self.inbound.refused.len() >= REFUSED_MAX {
            Ledgers::new(self.store).on_passed_through(index, DepartureReason::DeadLetterDropped);
            return Messages::new(self.store).report(
                index,
                DeadLetterProblem::Limit,
                DeadLetterFate::Dropped,
                1,
            );
        }
        Accounting::new(self.store).on_dead_letters(index, Reason::MaxLength.public(), 1);
        let queue = self.store.queue(index);
        // Share the content when several queues reject the same message.
        let last = self.inbound.refused.back().map(|it| &it.content);
        let same = last.filter(|it| it.strip_suffix(new.attributes) == Some(new.content));
        let copy = || [new.content, new.attributes].concat().into();
        let content = same.cloned().unwrap_or_else(copy);
        self.inbound.refused.push_back(RefusedMessage {
            queue: queue.identity().id,
            form: new.form,
            content,
            transient: new.transient,
            priority: new.priority,
            weight: new.weight,
            key: new.key.into(),
        });
    }

    /// Updates the restrictions if queues have grown or shrunk much since the last update.
    #[inline]
    pub(crate) fn follow_pressure(&mut self, cx: &mut Cx<'_>) {
        if self
            .store
            .queue_bytes()
            .abs_diff(self.store.pressure().queue_bytes)
            > self.store.pressure().step_bytes
        {
            self.update_pressure(cx);
        }
    }

    pub(crate) fn update_pressure(&mut self, cx: &mut Cx<'_>) {
        let ended = Accounting::new(self.store).update_pressure();
        if !ended.is_empty() {
            self.inbound
                .blocked
                .release(cx, |limit| ended.contains(&limit));
        }
    }
}
