//! Purges a queue's pending messages in slices.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::messages::Reply;
use tanda_model::{AdminReply, DepartureReason};

use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::delivery::evict::{Evictor, Next, TakeResult};
use crate::leader::paging::READS_MAX;
use crate::leader::paging::reads::PageReads;
use crate::leader::queue::dead_letters::waiter::Waiter;
use crate::leader::queue::delayed::DueKey;
use crate::leader::queue::lanes::extract::{Extracted, Extractor};
use crate::leader::queue::lanes::picks::LaneWalk;
use crate::leader::queue::ordering::PurgeCursor;
use crate::leader::store::dedup_keys::{DedupKeys, KeyFate};
use crate::state::queue::entries::Slot;

/// Maximum lanes, groups and delayed messages (each) visited per slice.
const VISITS_MAX: u32 = 16 * 1024;

/// A purge in progress. It affects only positions below `limit`: the messages present when it was
/// requested, or when they were counted.
#[derive(Debug)]
pub(crate) struct Purge {
    pub(super) limit: u64,
    pub(super) done: u64,
    pub(super) purged_for: PurgedFor,
    pub(super) round: Round,
}

/// One scan of all the queue's lists. Messages may move between lists between slices, so rounds
/// repeat until one finds nothing.
#[derive(Debug, Default)]
pub(super) struct Round {
    slices: u32,
    found: u64,
    groups: PurgeCursor,
    lanes: LaneWalk,
    delayed_after: Option<DueKey>,
    /// The id of the last mixed page visited.
    pages_after: u64,
    /// The position of the next waiting dead letter to visit.
    letters_from: u64,
}

/// Selects the reply variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PurgedFor {
    /// Fila, or an operator.
    Operator,
    /// AMQP or FireMQ.
    Amqp,
    /// An operator who also wants the deduplication keys forgotten.
    Forgetting,
    /// An operator who has counted the messages.
    Bounded { forgets_keys: bool },
}

impl Purge {
    /// The reply for the messages purged so far.
    pub(crate) fn reply(&self) -> AdminReply {
        match self.purged_for {
            PurgedFor::Operator => AdminReply::Purged(Ok(self.done)),
            PurgedFor::Amqp => AdminReply::QueuePurged(Ok(self.done)),
            PurgedFor::Forgetting => Reply::ForgettingPurge(Ok(self.done)).into(),
            PurgedFor::Bounded { .. } => Reply::BoundedPurge(Ok(self.done)).into(),
        }
    }
}

/// Removes the messages of a [`Purge`].
#[derive(derive_more::Constructor)]
pub(crate) struct Purger<'a> {
    core: &'a mut LeaderCore,
}

impl Purger<'_> {
    /// Deletes one slice of messages; returns the reply when done.
    pub(super) fn purge_slice(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        work: &mut Purge,
        reads: &mut PageReads,
    ) -> Option<AdminReply> {
        let mut slots = Vec::new();
        work.round.slices += 1;
        let is_over = self.find_purged(cx, index, work, reads, &mut slots);
        work.round.found += slots.len() as u64;
        work.done += slots.len() as u64;
        let keys = match work.purged_for {
            PurgedFor::Operator
            | PurgedFor::Amqp
            | PurgedFor::Bounded {
                forgets_keys: false,
            } => KeyFate::Remember,
            PurgedFor::Forgetting | PurgedFor::Bounded { forgets_keys: true } => KeyFate::Forget,
        };
        DedupKeys(self.core).remove_messages(cx, index, &slots, (DepartureReason::Purged, keys));
        if !is_over {
            return None;
        }
        let round = core::mem::take(&mut work.round);
        // No message moves within a single slice.
        (round.found == 0 || round.slices == 1).then(|| work.reply())
    }

    /// Takes the next messages to delete out of their lists. Returns true at the end of a round.
    fn find_purged(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        work: &mut Purge,
        reads: &mut PageReads,
        slots: &mut Vec<Slot>,
    ) -> bool {
        if !self.purge_mixed_pages(cx, index, work, reads, slots) {
            return false;
        }
        let (round, limit) = (&mut work.round, work.limit);
        (round.groups.visits, round.lanes.visits) = (VISITS_MAX, VISITS_MAX);
        let most = self.core.config().slice();
        let queue = self.core.queue_mut(index);
        while slots.len() < most
            && let Some(slot) =
                queue
                    .groups
                    .purge_next(&mut queue.state.entries, &mut round.groups, limit)
        {
            slots.push(slot);
        }
        let mut next = Next::Any(&mut round.lanes);
        while slots.len() < most {
            match Evictor::new(self.core).take_ready(cx, index, limit, &mut next, reads) {
                TakeResult::Message(slot) => slots.push(slot),
                TakeResult::Nothing => break,
                TakeResult::OutOfReads => return false,
            }
        }
        let mut visits = VISITS_MAX;
        let queue = self.core.queue_mut(index);
        while slots.len() < most
            && let Some(slot) = queue.delayed.take_after(
                &queue.state.entries,
                &mut round.delayed_after,
                limit,
                &mut visits,
            )
        {
            slots.push(slot);
        }
        let waiting = &mut queue.pending_dead_letters.waiting;
        while slots.len() < most && visits > 0 {
            let Some(position) = waiting
                .positions(round.letters_from)
                .next()
                .filter(|it| *it < limit)
            else {
                break;
            };
            (round.letters_from, visits) = (position + 1, visits - 1);
            if waiting.at(position).is_some_and(Waiter::is_purgeable) {
                slots.extend(waiting.remove(position).map(|it| it.slot));
            }
        }
        slots.extend(queue.parking.below(limit, most.saturating_sub(slots.len())));
        let may_look = round.groups.visits > 0 && round.lanes.visits > 0 && visits > 0;
        slots.len() < most && may_look
    }

    /// Takes the messages of the next mixed pages. Returns true if no page is left.
    fn purge_mixed_pages(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        work: &mut Purge,
        reads: &mut PageReads,
        slots: &mut Vec<Slot>,
    ) -> bool {
        let (round, limit) = (&mut work.round, work.limit);
        for _ in 0..READS_MAX {
            let next = self.core.queue(index).mixed.after(round.pages_after).next();
            let Some((id, first)) = next.map(|page| (page.id, page.first)) else {
                return true;
            };
            if slots.len() >= self.core.config().slice()
                || first < limit && !self.core.pager(index).fetch_mixed(cx, id, reads)
            {
                break;
            }
            round.pages_after = id;
            let loaded = (first < limit).then(|| self.core.pager(index).load_mixed(cx, id));
            let queue = self.core.queue_mut(index);
            slots.extend(loaded.flatten().into_iter().flatten().filter(|slot| {
                queue.entries.at(*slot).position < limit
                    && Extractor::default().take(queue, *slot) == Extracted::Taken
            }));
        }
        false
    }
}
