//! The work that waits for the end of the step or for the next pass. A lower module passes work to
//! a higher one by listing it here.

mod emptied;
pub(crate) mod gets;
pub(crate) mod job_batches;
mod ledgers;
pub(crate) mod receipts;
mod report_feeds;
mod reports;

use std::collections::{BTreeSet, VecDeque};

use tanda_base::collections::ChunkedDeque;
use tanda_model::ids::QueueIndex;
use tanda_model::policy::delayed_retry::RequeueCause;
use tanda_model::{EngineConfig, Millis, QueueId};

use self::emptied::Emptied;
use self::gets::WaitingGets;
use self::job_batches::JobBatchAgenda;
use self::ledgers::UnloggedLedgers;
use self::receipts::ReceiptAgenda;
use self::reports::ReportAgenda;
use crate::leader::paging::agenda::PagingAgenda;
use crate::leader::paging::reads::ReadWait;
use crate::leader::policy::agenda::PolicyAgenda;
use crate::leader::queue::Queue;
use crate::state::queue::entries::Slot;
use crate::state::timers::Timers;

/// The work that [`Engine::run`](crate::Engine::run) has to do.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    pub(crate) ledgers: UnloggedLedgers,
    pub(super) timers: BTreeSet<(Millis, QueueIndex)>,
    /// Consumers with an acknowledgement timeout or a limited wait.
    pub(super) ack_timers: BTreeSet<(Millis, u32)>,
    /// Queues with a ready message and a consumer that can take it, in the order of their turns.
    pub(super) runnable: VecDeque<QueueIndex>,
    /// Queues with messages that expire unless they are delivered in this step, and the time
    /// until which other messages expire before them.
    pub(super) instant: Vec<(QueueIndex, Millis)>,
    pub(super) paging: PagingAgenda,
    pub(super) gets: WaitingGets,
    /// Queues whose wait lists need a page or can go on.
    pub(super) wait_lists: VecDeque<QueueIndex>,
    /// A throttled queue has changed, so its jobs may be unable to use their tickets.
    pub(super) must_review_tickets: bool,
    pub(super) returns: VecDeque<PendingRequeue>,
    pub(super) emptied: Emptied,
    /// Queues whose next single active consumer can start, because the last lease has ended.
    pub(crate) handovers: BTreeSet<QueueId>,
    /// Queues whose clients may differ from their record.
    pub(crate) changed_clients: BTreeSet<QueueId>,
    /// Queues with work for their scripts.
    pub(crate) scripts: VecDeque<QueueIndex>,
    /// Queues with dead letters to send.
    pub(crate) dead_letters: VecDeque<QueueIndex>,
    /// The last pass over dead letters cost far more than its budget, so requests start no other.
    pub(crate) are_dead_letters_costly: bool,
    pub(crate) receipts: ReceiptAgenda,
    pub(crate) policies: PolicyAgenda,
    /// In wall time.
    pub(crate) schedules: Timers<QueueId>,
    pub(crate) job_batches: JobBatchAgenda,
    pub(crate) reports: ReportAgenda,
    /// Queues that have left the meta group, and still have messages or keys in it.
    pub(crate) discards: BTreeSet<QueueId>,
    /// After an upgrade: when and at which queue the logging of earlier key expiries continues.
    pub(crate) earlier_expiries: Option<(Millis, QueueIndex)>,
}

impl Agenda {
    pub(super) fn new(config: &EngineConfig) -> Self {
        Self {
            paging: PagingAgenda::new(config),
            ..Self::default()
        }
    }

    /// Schedules a queue that can deliver, and arms its timer.
    #[inline]
    pub(super) fn schedule(&mut self, index: QueueIndex, queue: &mut Queue, wait: ReadWait) {
        if queue.can_deliver() && !queue.runnable && wait != ReadWait::All {
            queue.runnable = true;
            self.runnable.push_back(index);
        }
        self.must_review_tickets |= queue.throttled.is_any();
        if queue.throttled.must_be_scheduled() {
            queue.throttled.set_scheduled(true);
            self.wait_lists.push_back(index);
        }
        let Some(next) = queue.next_deadline() else {
            return;
        };
        if queue.armed <= next || wait != ReadWait::None {
            return;
        }
        let armed = core::mem::replace(&mut queue.armed, next);
        if armed != Millis::NEVER {
            self.timers.remove(&(armed, index));
        }
        self.timers.insert((next, index));
    }

    /// Adds a queue to the script work list if it has work.
    #[inline]
    pub(super) fn list_for_scripts(&mut self, index: QueueIndex, queue: &mut Queue) {
        if let Some(hooks) = &mut queue.hooks
            && hooks.must_be_listed(&queue.parking)
        {
            hooks.set_listed(true);
            self.scripts.push_back(index);
        }
    }

    /// Registers a message published at `at` that must be delivered immediately or expire.
    pub(crate) fn note_instant(&mut self, index: QueueIndex, at: Millis) {
        let instant = (index, Millis(at.0.saturating_sub(1)));
        if self.instant.last() != Some(&instant) {
            self.instant.push(instant);
        }
    }

    pub(super) fn next_timer(&self) -> Option<Millis> {
        let queue = self.timers.first().map(|(at, _)| *at);
        let ack_timer = self.ack_timers.first().map(|(at, _)| *at);
        [
            queue,
            ack_timer,
            self.receipts.next_time(),
            self.emptied.next_time(),
            self.ledgers.next_time(),
            self.job_batches.timers.next_time(),
            self.reports.timers.next_time(),
            self.reports.feeds.timers.next_time(),
            self.earlier_expiries.map(|(at, _)| at),
            self.policies.pause_end,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(super) fn has_work(&self, now: Millis) -> bool {
        self.next_timer().is_some_and(|at| at <= now)
            || !self.runnable.is_empty()
            || self.gets.has_work()
            || self.paging.has_work()
            || !self.wait_lists.is_empty()
            || self.must_review_tickets
            || !self.handovers.is_empty()
            || !self.scripts.is_empty()
            || !self.dead_letters.is_empty()
            || self.are_dead_letters_costly
            || self.policies.has_work()
            || !self.returns.is_empty()
    }

    /// Removes the timer and the turn of a queue.
    pub(crate) fn unschedule(&mut self, index: QueueIndex, queue: &Queue) {
        self.timers.remove(&(queue.armed, index));
        self.schedules.remove(queue.identity().id);
        self.job_batches.timers.remove(queue.identity().id);
        self.reports.remove(queue.identity().id);
        if queue.runnable {
            self.runnable.retain(|other| *other != index);
        }
    }

    /// Takes the next consumer whose timer is due.
    pub(crate) fn pop_ack_timer(&mut self, now: Millis) -> Option<u32> {
        self.ack_timers.first().filter(|it| it.0 <= now)?;
        Some(self.ack_timers.pop_first()?.1)
    }

    /// Makes later passes drop what a queue holds beyond its limits.
    pub(crate) fn scan_later(&mut self, queue: &mut Queue) {
        if queue.policy.begin_scan() {
            self.policies.backlogs.push_back(queue.identity().id);
        }
    }

    /// Like [`Self::scan_later`], for a queue that holds bodies of unknown length.
    pub(crate) fn measure_later(&mut self, queue: &mut Queue) {
        self.scan_later(queue);
        queue.policy.measure_bodies();
    }
}

/// A requeue in progress.
#[derive(Debug)]
pub(crate) struct PendingRequeue {
    pub(crate) queue: QueueId,
    /// The ended consumer's number.
    pub(crate) consumer: u64,
    /// The consumer's held messages, including stale entries.
    pub(crate) held: ChunkedDeque<(Millis, Slot)>,
    pub(crate) cause: RequeueCause,
    /// The first of `held` has caused an acknowledgement timeout, and has not been requeued yet.
    pub(crate) has_timed_out: bool,
}
