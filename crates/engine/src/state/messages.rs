//! The changes of messages, and how each is applied.

use tanda_model::ids::QueueIndex;
use tanda_model::{DepartureReason, Ledger, Lsn, MessageId, Millis};

use super::queue::entries::{Flags, NIL, Slot};
use super::queue::job_batches::changes::{JobBatchChange, JobBatchChanges};
use super::queue::ledger::LedgerChange;
use super::queue::moving::Moving;
use super::queue::reports::{Departure, ReportChanges};
use super::queue::schedules::ScheduleChange;
use super::queues::{QueueRole, Queues};
use crate::record::MoveReason;
use crate::record::classified::Classified;
use crate::record::dedup_key::{KeyImage, Outcome};
use crate::record::image::Image;
use crate::record::lease::LoggedLease;
use crate::record::lifetime::Lifetime;
use crate::record::page::PagedLane;
use crate::record::relay::RelayRecord;
use crate::record::report::ReportRecord;
use crate::record::stored::StoredMessage;
use crate::storage::page::PagedMessage;
use crate::storage::page_ref::PageRef;
use crate::storage::segments::SegmentRefs;

/// What happens to one message of a queue, or to one page of them.
#[derive(Debug)]
pub(crate) enum MessageChange<'a> {
    /// The caller then says where the content is ([`super::queue::location`]).
    Stored {
        id: MessageId,
        position: u64,
        message: &'a StoredMessage<'a>,
        is_transient: bool,
    },
    Lease(Slot, LeaseChange),
    /// If it has new content, the caller then says where that is.
    Classified(Slot, &'a Classified<'a>),
    /// The message left at this time, and its deduplication key keeps the reason. The caller counts
    /// the departures of this and of `Moved`.
    Removed(Slot, Millis, Option<DepartureReason>),
    Moved {
        slot: Slot,
        to: QueueIndex,
        position: u64,
        reason: MoveReason,
        /// The message's lifetime in the new queue.
        expires: Option<Lifetime>,
    },
    /// A page was read back. The slots of its messages are appended to `slots`.
    PageLoaded {
        lane: u32,
        page: u64,
        messages: &'a [PagedMessage],
        slots: &'a mut Vec<Slot>,
    },
    /// A mixed page was read back. The slots of its messages are appended to `slots`.
    MixedPageLoaded {
        page: u64,
        images: &'a [Image<'a>],
        slots: &'a mut Vec<Slot>,
    },
    /// From a snapshot. The caller then says where the content is.
    Image(&'a Image<'a>),
    /// From a snapshot: a page, whose messages stay on disk. Applying it returns its lane.
    Page(PagedLane<'a>, PageRef),
    /// From a snapshot: a mixed page, whose messages stay on disk.
    MixedPage(PageRef),
    /// From a snapshot: a lane has this many more messages in mixed pages.
    MixedLane(PagedLane<'a>, u32),
    /// The weight of a lane.
    Weight(PagedLane<'a>),
    /// From a snapshot: a deduplication key.
    Remembered(KeyImage),
    Relay(&'a RelayRecord),
    /// The part of `Removed` that replay defers while it does not know the queue's source. Only a
    /// damaged or very old log needs it, so the key gets no outcome.
    KeyReleased(MessageId, Millis),
    Counted(LedgerChange),
    /// From a `Ledger` record.
    Ledger(&'a Ledger),
    /// A change of the schedule with this name.
    Schedule(&'a str, ScheduleChange),
    JobBatch(JobBatchChange<'a>),
    /// A record with its address and its time.
    Report(&'a ReportRecord<'a>, Lsn, Millis),
    /// Changes the message's report, before `Removed` or `Moved`.
    Departing(Departure),
}

/// The start or end of a delivery attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseChange {
    /// The message was delivered.
    Leased(LoggedLease),
    Extended(Millis),
    /// The attempt failed, and the message is due again at this time.
    Failed(Millis),
    /// The delivery counts, but not as a failure.
    Requeued,
    /// Like `Requeued`, but the message is due again at this time.
    Postponed(Millis),
    /// Like `Postponed`, but the delay ends if the message moves to another queue.
    ConsumerDelay(Millis),
    /// The delivery was never sent, and does not count.
    Returned,
}

impl MessageChange<'_> {
    #[inline(always)]
    pub(super) fn apply<Q: QueueRole>(
        self,
        queues: &mut Queues<Q>,
        index: QueueIndex,
        segments: &mut SegmentRefs,
    ) -> Slot {
        if let Self::Moved { slot, .. } | Self::Classified(slot, _) = self {
            copy_again(queues, index, slot);
        }
        let queue = queues.at_mut(index).state_mut();
        match self {
            Self::Stored {
                id,
                position,
                message,
                is_transient,
            } => {
                queue.count(LedgerChange::Arrived(1));
                let slot = queue.store(id, position, message, is_transient);
                let is_keyed = queue.entries.at(slot).flags.has(Flags::DEDUP);
                if let Some(tracking) = message.report {
                    ReportChanges { queue, segments }.track(id, message.key, tracking);
                }
                if let Some(key) = message.dedup.filter(|_| is_keyed) {
                    remember_key(queues, index, key, id);
                }
                return slot;
            }
            Self::Image(image) => {
                queue.count(LedgerChange::Arrived(1));
                return queue.restore(image);
            }
            Self::Moved {
                slot,
                to,
                position,
                reason,
                expires,
            } => {
                let message = Moving::take(queue, slot);
                return message.put(queues.at_mut(to).state_mut(), position, reason, expires);
            }
            Self::Lease(slot, change) => queue.change_lease(slot, change),
            Self::Classified(slot, Classified::Failed(failed)) => queue.count_try(slot, *failed),
            Self::Classified(slot, Classified::Done(it)) => queue.classify(slot, it, segments),
            Self::Classified(slot, Classified::Rewritten(_, content)) => {
                queue.rewrite(slot, content, segments)
            }
            Self::Removed(slot, time, why) => remove(queues, index, slot, time, why, segments),
            Self::KeyReleased(id, time) => release_key(queues, index, id, time, None),
            Self::PageLoaded {
                lane,
                page,
                messages,
                slots,
            } => queue.page_in(lane, page, messages, slots),
            Self::Page(lane, page) => return queue.restore_page(lane, page, segments),
            Self::MixedPageLoaded {
                page,
                images,
                slots,
            } => queue.page_in_mixed(page, images, slots),
            Self::MixedPage(page) => queue.restore_mixed_page(page, segments),
            Self::MixedLane(lane, count) => queue.restore_mixed_lane(lane, count),
            Self::Counted(change) => queue.count(change),
            Self::Ledger(recorded) => queue.replace_ledger(recorded),
            Self::Schedule(name, change) => queue.change_schedule(name, change),
            Self::JobBatch(JobBatchChange::Departing(..)) if queue.job_batches.is_none() => {}
            Self::JobBatch(change) => JobBatchChanges(queue).apply(change),
            Self::Report(it, at, time) => ReportChanges { queue, segments }.apply(it, at, time),
            Self::Departing(it) => _ = ReportChanges::depart(queues, index, it, segments),
            Self::Relay(record) => queue.change_transit(record),
            Self::Weight(lane) => queue.set_weight(lane),
            Self::Remembered(image) => queue.restore_key(image),
        }
        NIL
    }
}

#[inline(always)]
fn remove<Q: QueueRole>(
    queues: &mut Queues<Q>,
    index: QueueIndex,
    slot: Slot,
    time: Millis,
    reason: Option<DepartureReason>,
    segments: &mut SegmentRefs,
) {
    // The removal can free the lane, which has the fairness key.
    let outcome = reason.and_then(|it| outcome_of(queues, index, slot, it));
    let entry = queues.at_mut(index).state_mut().remove(slot);
    if !entry.flags.has(Flags::TRANSIENT) {
        segments.remove(entry.at, entry.len);
    }
    if entry.flags.has(Flags::DEDUP) {
        release_key(queues, index, entry.id, time, outcome);
    }
}

/// What the deduplication key of a queued message remembers if the message leaves for `reason`.
#[inline(never)]
pub(crate) fn outcome_of<Q: QueueRole>(
    queues: &Queues<Q>,
    index: QueueIndex,
    slot: Slot,
    reason: DepartureReason,
) -> Option<Outcome> {
    let queue = queues.at(index).state();
    let entry = queue.entries.at(slot);
    let owner = queues.dedup_owner(index);
    let key = queues.at(owner).state().dedup.key_of(entry.id)?;
    let outcome = Outcome::new(key, &queue.keys.at(entry.lane).name, reason);
    Some(match owner == index {
        true => outcome,
        false => outcome.in_dead_letter_queue(),
    })
}

/// Has a running copy remove a message and send it again, with the key that the removal releases.
fn copy_again<Q: QueueRole>(queues: &mut Queues<Q>, index: QueueIndex, slot: Slot) {
    let queue = queues.at_mut(index).state_mut();
    if let Some(tracker) = queue.copies.tracker_mut() {
        let entry = *queue.entries.at(slot);
        tracker.on_replaced(slot, &entry);
        let owner = queues.at_mut(queues.dedup_owner(index));
        owner.state_mut().track_key(entry.id);
    }
}

fn remember_key<Q: QueueRole>(queues: &mut Queues<Q>, index: QueueIndex, key: u128, id: MessageId) {
    let (owner, key) = queues.dedup_entry(index, key);
    let owner = queues.at_mut(owner).state_mut();
    owner.dedup.insert(key, id, owner.generation.is_odd());
    owner.track_key(id);
}

/// Starts the deduplication window of a removed message's key.
fn release_key<Q: QueueRole>(
    queues: &mut Queues<Q>,
    index: QueueIndex,
    id: MessageId,
    time: Millis,
    outcome: Option<Outcome>,
) {
    let owner = queues.at_mut(queues.dedup_owner(index)).state_mut();
    owner.release_key(id, time, outcome);
}
