//! A queue's counters and deadlines.

use tanda_model::{MessageId, Millis, QueueCounts};

use super::Queue;
use super::consumers::turns::Turn;
use super::tenants::TenantLimits;
use super::throttled::offers::Offers;

impl Queue {
    /// The queue's next timer deadline.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let due = self.next_due_at();
        let lease = self.leases.next_end();
        let dedup = self.dedup.next_end(self.settings().dedup_window_ms);
        let page = self.paged.stalled.front().map(|(at, _)| *at);
        let parked = self.parking.next_deadline();
        let held = self.throttled.held.front().map(|(at, _)| *at);
        let expiry = self.expiry.next(&self.paged);
        let pending_dead_letters = self.pending_dead_letters.waiting.next_deadline();
        let unused = self.unused_until();
        let worker = self.throttled.offers.awaited.as_ref().map(|it| it.until);
        let waits = [due, lease, dedup, page, parked, held, worker];
        let pause = self.controls.as_ref().and_then(|it| it.ends.first());
        let pause = pause.map(|(at, _)| *at);
        let cooldown = self.tenants.as_ref().and_then(|it| it.cooldowns.next_end());
        let reserved = self.body_lens.reservations.next_end();
        let ends = [
            expiry,
            pending_dead_letters,
            unused,
            pause,
            cooldown,
            reserved,
        ];
        waits.into_iter().chain(ends).flatten().min()
    }

    /// When the next delayed message is due.
    pub(crate) fn next_due_at(&self) -> Option<Millis> {
        let in_memory = self.delayed.first().map(|((due, _), _)| due);
        let paged = self.paged.next_due().map(|((due, _), _)| due);
        in_memory.into_iter().chain(paged).min()
    }

    /// Whether a pending message has expired at `now`, or a page must be read to find out.
    pub(crate) fn has_expired(&self, now: Millis) -> bool {
        self.expiry.next(&self.paged).is_some_and(|at| at <= now)
    }

    /// When the queue expires unless it is used. `None` while it has work in progress, a
    /// delayed message or a schedule.
    pub(crate) fn unused_until(&self) -> Option<Millis> {
        let expires_ms = self.settings().expires_ms?;
        let is_busy = self.in_flight() + self.delayed_len() > 0
            || self.pending_dead_letters.len() > 0
            || self.job_batches().counts().waiting_final_jobs > 0;
        let is_used = self.consumers.has_any() || self.schedules.is_some();
        (!is_used && !is_busy).then(|| {
            self.used_at
                .max(self.behind_due.latest())
                .after_ms(expires_ms)
        })
    }

    /// Whether there is a deliverable message and a consumer able to take it.
    pub(crate) fn can_deliver(&self) -> bool {
        let open = !self.throttled.is_closed() && !self.consumers.is_returning();
        open && self.next_turn().is_some()
            && !Offers::keeps_worker(self)
            && (self.tenants.is_none() || TenantLimits(self).is_open())
    }

    /// The next consumer that can take one of the ready messages.
    pub(crate) fn next_turn(&self) -> Option<Turn> {
        self.consumers
            .turns
            .front(|limit| self.lanes.has_turn(limit))
    }

    /// Messages that are neither in flight nor being dead-lettered.
    pub(crate) fn depth(&self) -> u64 {
        self.messages() - self.in_flight() - self.pending_dead_letters.len() as u64
    }

    /// Messages that are leased or await an `on_failure` decision.
    pub(crate) fn in_flight(&self) -> u64 {
        (self.leases.len() + self.deciding.len()) as u64
    }

    pub(crate) fn delayed_len(&self) -> u64 {
        self.delayed.len() as u64 + self.paged.delayed()
    }

    /// Messages that are deliverable now.
    pub(crate) fn ready(&self) -> u64 {
        self.lanes.ready() + self.throttled.in_wait_lists - self.throttled()
    }

    pub(crate) fn counts(&self) -> QueueCounts {
        QueueCounts {
            depth: self.depth(),
            in_flight: self.in_flight(),
            delayed: self.delayed_len(),
            behind: self.groups.waiting(),
            throttled: self.throttled(),
            ready: self.ready(),
            active_fairness_keys: self.lanes.active(),
            active_consumers: u32::try_from(self.consumers.live().len()).unwrap_or(u32::MAX),
            bytes: self.bytes(),
            remembered_keys: self.dedup.len() as u64,
            unclassified: self.parking.unclassified() as u64,
            oldest_unclassified_at: self.parking.oldest().map(MessageId::enqueued_at),
            stopped: self.parking.stopped() as u64,
            late_duplicates: self.parking.late_duplicates,
            expired: self.expiry.expired,
            dead_lettering: self.pending_dead_letters.len() as u64,
            dead_lettered: self.pending_dead_letters.sent,
            dead_letters_waiting: self.pending_dead_letters.waiting.len() as u64,
            dead_letters_dropped: self.pending_dead_letters.dropped,
        }
    }

    /// Messages waiting for a throttle, in blocked lanes or individually.
    fn throttled(&self) -> u64 {
        let in_lanes = if self.throttled.is_closed() {
            self.lanes.ready()
        } else {
            self.lanes.throttled_ready()
        };
        in_lanes + self.throttled.in_wait_lists
    }
}
