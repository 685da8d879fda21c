//! Takes a job out of its lane if it costs more than a limit of a bucket that tenants share
//! (`docs/development/internals/throttles.md#costs`).

use std::time::Duration;

use tanda_model::dead_letter::x_death::History;
use tanda_model::ids::QueueIndex;
use tanda_model::throttle::faults::AboveLimitJob;
use tanda_model::{Content, DeadLetterReason, Millis};

use super::admit::ThrottleGate;
use super::wanted::Scratch;
use crate::leader::classify::Classifier;
use crate::leader::classify::causes::Causes;
use crate::leader::context::Cx;
use crate::leader::queue::locations::take_slot;
use crate::leader::queue::throttled::list_turns::ListTurn;
use crate::leader::queue::throttled::{AboveLimitWait, BucketRef};
use crate::leader::store::QueueStore;
use crate::leader::store::messages::Messages;
use crate::leader::store::reports::ReportLog;
use crate::leader::x_death::copies::marks_dead_letter;
use crate::leader::x_death::death::Reason;
use crate::state::queue::entries::Slot;
use crate::throttle::availability::Availability;
use crate::throttle::capacity::Capacity;

/// A delayed job is checked again after this time, so that a raised limit takes effect.
const RETRY_MS: u64 = 1_000;
/// Each delayed job of the queue adds a millisecond, which bounds the rate of those checks.
const BACKOFF_MS_MAX: u64 = 600_000;
/// A dead letter is rewritten with its error, and uses one of the pass's reads for this many bytes.
const READ_BYTES: u32 = 256 << 10;

/// A job whose turn has come, and a limit that it exceeds.
#[derive(Debug)]
pub(crate) struct AboveLimit {
    slot: Slot,
    job: AboveLimitJob,
    /// The limit is the queue's own, or its override.
    is_own: bool,
}

impl AboveLimit {
    pub(super) fn find(
        gate: &ThrottleGate<'_>,
        index: QueueIndex,
        slot: Slot,
        scratch: &Scratch,
    ) -> Option<Self> {
        let (queue, cost) = (gate.store.queue(index), scratch.cost());
        let wanted = scratch.wanted.iter().filter(|it| it.counts_cost);
        let found = wanted.filter_map(|it| {
            let capacity = Capacity::of_missing(gate.throttles, it.key(&scratch.bytes))?;
            let any = capacity.excluded_by(cost)?;
            let specs = queue.policy.throttles().iter();
            let own = specs
                .filter_map(|it| capacity.excluded_by_own(it, cost))
                .max();
            let job = AboveLimitJob {
                message: queue.entries.at(slot).id,
                cost,
                throttle: capacity.throttle.declared_name().to_owned(),
                limit: own.unwrap_or(any),
            };
            let is_own = own.is_some();
            Some(Self { slot, job, is_own })
        });
        found.max_by_key(|it| it.is_own)
    }

    /// Delays the job, or leaves it to [`Self::dead_letter`]. Returns the bucket that had woken it.
    pub(super) fn take(
        self,
        gate: &mut ThrottleGate<'_>,
        now: Millis,
        index: QueueIndex,
        scratch: &mut Scratch,
    ) -> Option<BucketRef> {
        let slot = self.slot;
        let is_dead_letter = self.is_own && self.may_dead_letter(gate.store, index, scratch);
        let queue = gate.store.queue_mut(index);
        let entry = *queue.entries.at(slot);
        if is_dead_letter {
            take_slot(queue, slot);
            scratch.reads = scratch.reads.saturating_sub(1 + entry.len / READ_BYTES);
            scratch.above_limit.push(self);
        } else {
            let due = now.after_ms(RETRY_MS + queue.delayed_len().min(BACKOFF_MS_MAX));
            queue.lanes.take_slot(&queue.state.entries, slot);
            queue.postpone(slot, due);
            let (job, until) = (self.job, due.after_ms(RETRY_MS));
            queue.throttled.above_limit = Some(Box::new(AboveLimitWait { job, slot, until }));
        }
        let hold = queue.throttled.unwake(entry.lane, slot)?;
        // The job has used nothing, so its list keeps the turn.
        let has_paid = !Availability::new(gate.throttles, hold.bucket, now).counts_cost();
        ListTurn::new(queue, hold, entry.lane).keep(has_paid);
        gate.wake_again(now, index, hold);
        Some(hold)
    }

    /// Call at the end of the turn, because the queue's bookkeeping must not run within it.
    pub(crate) fn dead_letter(
        store: &mut QueueStore,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        scratch: &mut Scratch,
    ) {
        let slots = Vec::from_iter(scratch.above_limit.iter().map(|it| it.slot));
        for Self { slot, job, .. } in scratch.above_limit.drain(..) {
            let error = format!(
                "the job costs {}, but throttle {:?} allows {} in {:?}; raise the limit and \
                 redrive the job, or send it in smaller parts",
                job.cost,
                job.throttle,
                job.limit.max_deliveries,
                Duration::from_millis(job.limit.window_ms)
            );
            ReportLog::new(store, index).on_failure(cx, job.message, error.as_bytes());
            let mut causes = Causes::default();
            causes.push(slot, DeadLetterReason::Rejected, error.as_bytes());
            Classifier::new(store).store_causes(cx, index, &mut causes);
        }
        Messages::new(store).dead_letter_messages(cx, index, &slots, Reason::Rejected);
    }

    /// A full disk has no room for the error. A rejection is exempt from the limits on cycles and
    /// copies, so exchanges could repeat and multiply a job without end.
    fn may_dead_letter(&self, store: &QueueStore, index: QueueIndex, scratch: &Scratch) -> bool {
        let queue = store.queue(index);
        let entry = queue.entries.at(self.slot);
        let content = Content::new(entry.flags.form(), &scratch.content);
        // A publisher can send `x-death`, but no mark. A redrive removes the mark or is counted.
        let was_rejected = marks_dead_letter(&scratch.attributes)
            && entry.redrives == 0
            && (History::of(content).deaths.iter()).any(|it| it.reason == Reason::Rejected.name());
        queue.settings().has_dead_letter_target()
            && !store.space().is_full
            && !(queue.job_batches.as_ref()).is_some_and(|it| it.is_cancelled(self.slot))
            && (queue.settings().moves_dead_letters() || !was_rejected)
    }
}
