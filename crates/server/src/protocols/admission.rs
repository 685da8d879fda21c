//! Limits the memory of large requests that are still arriving.
//!
//! A connection reserves the announced size of a large request before it reads the rest, and stops
//! reading until the reservation is granted. Reservations that are small for the free memory are
//! granted at once. The others are granted in order of arrival, a few at a time. The oldest can
//! always grow, so partly received requests never wait for each other.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tanda_runtime::shard::Mailbox;
use tanda_session::Buffers;
use tokio::time::Instant;

/// Smaller requests need no reservation. Reservations are multiples of this size.
const UNIT_BYTES: usize = 64 << 10;
/// A connection that receives nothing for this long gives up the unused part of its reservation.
const STALL: Duration = Duration::from_secs(1);

/// The reservations of all connections.
#[derive(Debug)]
pub(super) struct Admission {
    /// An eighth of `memory.limit`.
    eighth_bytes: usize,
    ledger: Mutex<Ledger>,
}

/// One connection's reservation.
#[derive(Debug)]
pub(super) struct Reservation {
    admission: Arc<Admission>,
    mailbox: Arc<Mailbox>,
    claim: Option<Claim>,
    /// The size that was last asked for.
    wanted_bytes: usize,
    partial_bytes: usize,
    /// When a partial request last grew, or reading resumed.
    progress_at: Instant,
}

#[derive(Debug, Default)]
struct Ledger {
    total_bytes: usize,
    /// The claims in [`Stage::Large`], and those in [`Stage::Stalled`].
    large_bytes: usize,
    stalled_bytes: usize,
    /// The wanted size and the mailbox of each claim in [`Stage::Waiting`], by ticket.
    waiting: BTreeMap<u64, (usize, Arc<Mailbox>)>,
    tickets: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Claim {
    ticket: u64,
    bytes: usize,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Granted at once.
    Small,
    /// Granted in its turn.
    Large,
    Waiting,
    /// Joins the waiting claims once the connection's earlier requests are answered.
    Deferred,
    /// The peer has stopped sending.
    Stalled,
}

impl Admission {
    /// A `limit_bytes` of 0 means no limit.
    pub(super) fn new(limit_bytes: usize) -> Arc<Self> {
        let limit_bytes = match limit_bytes {
            0 => usize::MAX,
            bytes => bytes,
        };
        Arc::new(Self {
            eighth_bytes: (limit_bytes / 8).max(1),
            ledger: Mutex::default(),
        })
    }

    /// Small reservations take an eighth of what is free of a quarter of the limit.
    const fn is_small(&self, ledger: &Ledger, bytes: usize) -> bool {
        bytes <= (2 * self.eighth_bytes).saturating_sub(ledger.total_bytes) / 8
    }

    const fn has_room_for_large(&self, ledger: &Ledger) -> bool {
        let may_join =
            ledger.large_bytes < self.eighth_bytes && ledger.total_bytes < 2 * self.eighth_bytes;
        (ledger.large_bytes == 0 || may_join) && !self.is_stalled(ledger)
    }

    const fn is_stalled(&self, ledger: &Ledger) -> bool {
        ledger.stalled_bytes >= 3 * self.eighth_bytes
    }

    /// Wakes the connections whose reservations can be granted.
    fn wake(&self, ledger: &Ledger) {
        for (place, (bytes, mailbox)) in ledger.waiting.values().enumerate() {
            if (place == 0 && self.has_room_for_large(ledger)) || self.is_small(ledger, *bytes) {
                mailbox.call();
            }
        }
    }
}

impl Reservation {
    /// `mailbox` is called when a paused connection should update its reservation.
    pub(super) fn new(admission: &Arc<Admission>, mailbox: &Arc<Mailbox>) -> Self {
        Self {
            admission: Arc::clone(admission),
            mailbox: Arc::clone(mailbox),
            claim: None,
            wanted_bytes: 0,
            partial_bytes: 0,
            progress_at: Instant::now(),
        }
    }

    /// The size of the large requests in flight; small ones are not worth counting.
    pub(super) fn unanswered_bytes(&self, buffers: &Buffers) -> usize {
        self.claim.map_or(0, |_| buffers.unanswered_bytes)
    }

    /// Whether the connection must not read.
    pub(super) fn is_paused(&self) -> bool {
        matches!(self.stage(), Some(Stage::Waiting | Stage::Deferred))
    }

    /// When to update the reservation even if nothing happens.
    pub(super) fn deadline(&self, now: Instant) -> Option<Instant> {
        match self.stage()? {
            Stage::Small | Stage::Large => Some(self.progress_at + STALL),
            Stage::Stalled => Some(now + STALL),
            Stage::Waiting | Stage::Deferred => None,
        }
    }

    /// Since when the peer has sent nothing, if stalled peers keep others from reading.
    pub(super) fn obstructs_since(&self) -> Option<Instant> {
        self.stage().filter(|it| *it == Stage::Stalled)?;
        let ledger = self.admission.ledger.lock();
        let obstructs = !ledger.waiting.is_empty() && self.admission.is_stalled(&ledger);
        obstructs.then_some(self.progress_at)
    }

    /// Adjusts the reservation to what the connection holds and expects.
    #[inline]
    pub(super) fn update(&mut self, now: Instant, buffers: &Buffers) {
        if buffers.partial_bytes > UNIT_BYTES || self.is_held() {
            self.adjust(now, buffers);
        }
    }

    fn adjust(&mut self, now: Instant, buffers: &Buffers) {
        if buffers.partial_bytes != self.partial_bytes || self.is_paused() || !self.is_held() {
            (self.partial_bytes, self.progress_at) = (buffers.partial_bytes, now);
        }
        let held = buffers.partial_bytes + buffers.unanswered_bytes;
        let wanted = (held + buffers.missing_bytes).next_multiple_of(UNIT_BYTES);
        let is_stalled = self.progress_at + STALL <= now;
        // Frame headers make the size vary a little while a message arrives.
        let has_shrunk = wanted + UNIT_BYTES < self.wanted_bytes;
        let is_same = !has_shrunk && wanted <= self.wanted_bytes;
        let is_unchanged = match self.stage() {
            Some(Stage::Small | Stage::Large) => !is_stalled && is_same,
            Some(Stage::Stalled) => is_stalled && is_same,
            Some(Stage::Waiting | Stage::Deferred) | None => false,
        };
        if held <= UNIT_BYTES {
            return self.release();
        } else if is_unchanged {
            return;
        }
        let (admission, before) = (&*self.admission, self.claim);
        let mut ledger = admission.ledger.lock();
        before.inspect(|claim| ledger.remove(claim));
        // A connection that has completed a request goes behind those that wait.
        let kept = before.filter(|_| !has_shrunk);
        let ticket = kept.map_or_else(|| ledger.next_ticket(), |claim| claim.ticket);
        let is_first = ledger.waiting.keys().next().is_none_or(|it| *it > ticket);
        let (stage, bytes) = if is_stalled {
            (Stage::Stalled, held)
        } else if admission.is_small(&ledger, wanted) {
            (Stage::Small, wanted)
        } else if buffers.partial_bytes <= UNIT_BYTES {
            // Only the answers are outstanding.
            (Stage::Large, wanted)
        } else if buffers.unanswered_bytes > UNIT_BYTES {
            (Stage::Deferred, held)
        } else if is_first && admission.has_room_for_large(&ledger) {
            (Stage::Large, wanted)
        } else {
            let mailbox = Arc::clone(&self.mailbox);
            ledger.waiting.insert(ticket, (wanted, mailbox));
            (Stage::Waiting, held)
        };
        let claim = Claim {
            ticket,
            bytes,
            stage,
        };
        ledger.add(&claim);
        if before != Some(claim) {
            admission.wake(&ledger);
        }
        (self.claim, self.wanted_bytes) = (Some(claim), wanted);
    }

    fn release(&mut self) {
        if let Some(claim) = self.claim.take() {
            let mut ledger = self.admission.ledger.lock();
            ledger.remove(&claim);
            self.admission.wake(&ledger);
        }
    }

    const fn is_held(&self) -> bool {
        self.claim.is_some()
    }

    fn stage(&self) -> Option<Stage> {
        self.claim.map(|claim| claim.stage)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}

impl Ledger {
    const fn next_ticket(&mut self) -> u64 {
        self.tickets += 1;
        self.tickets
    }

    fn add(&mut self, claim: &Claim) {
        self.total_bytes += claim.bytes;
        if let Some(sum) = self.sum_of(claim.stage) {
            *sum += claim.bytes;
        }
    }

    fn remove(&mut self, claim: &Claim) {
        self.waiting.remove(&claim.ticket);
        self.total_bytes -= claim.bytes;
        if let Some(sum) = self.sum_of(claim.stage) {
            *sum -= claim.bytes;
        }
    }

    const fn sum_of(&mut self, stage: Stage) -> Option<&mut usize> {
        match stage {
            Stage::Large | Stage::Deferred => Some(&mut self.large_bytes),
            Stage::Stalled => Some(&mut self.stalled_bytes),
            Stage::Small | Stage::Waiting => None,
        }
    }
}

#[cfg(test)]
mod tests;
