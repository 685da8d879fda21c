//! Limits shared by all Amaquet connections. Dropping a claim releases its share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Payloads up to this size fit a connection's read buffer and need no reservation, so clients that
/// exhaust the reservation cannot get all other connections closed.
const SMALL_BYTES: u64 = 4 << 10;
/// A small payload is also at most `1 / SMALL_SHARE` of the reservation.
const SMALL_SHARE: u64 = 4_096;
/// Unauthenticated peers may use only the first `1 / UNAUTHENTICATED_SHARE` of the reservation.
const UNAUTHENTICATED_SHARE: u64 = 4;

/// The kind of peer that declares a payload.
#[derive(Clone, Copy, Debug)]
pub(super) enum Declarer {
    Known,
    Unauthenticated,
}

/// A payload's reservation; `None` if it needs none.
pub(super) type Reserved = Option<BudgetShare>;

/// Counters shared by all Amaquet connections.
#[derive(Debug, Default)]
pub struct AmaquetShared {
    active: AtomicU64,
    payload_bytes: AtomicU64,
}

impl AmaquetShared {
    /// Commands in flight.
    #[must_use]
    pub fn active(&self) -> u64 {
        self.active.load(Ordering::Relaxed)
    }

    /// Reserved payload bytes.
    #[must_use]
    pub fn payload_bytes(&self) -> u64 {
        self.payload_bytes.load(Ordering::Relaxed)
    }

    /// Claims a command permit; `None` if `max` are in flight.
    pub(super) fn begin(self: &Arc<Self>, max: usize) -> Option<BudgetShare> {
        BudgetShare::new(self, |shared| &shared.active, 1, max as u64)
    }

    /// Reserves payload bytes; `None` if that would exceed `max`.
    pub(super) fn reserve(
        self: &Arc<Self>,
        bytes: u32,
        by: Declarer,
        max: u64,
    ) -> Option<Reserved> {
        let bytes = u64::from(bytes);
        if bytes <= SMALL_BYTES.min(max / SMALL_SHARE) {
            return Some(None);
        }
        let max = match by {
            Declarer::Known => max,
            Declarer::Unauthenticated => max / UNAUTHENTICATED_SHARE,
        };
        BudgetShare::new(self, |shared| &shared.payload_bytes, bytes, max).map(Some)
    }
}

/// A share of a counter, released on drop.
#[derive(Debug)]
pub(super) struct BudgetShare {
    shared: Arc<AmaquetShared>,
    counter: fn(&AmaquetShared) -> &AtomicU64,
    amount: u64,
}

impl BudgetShare {
    fn new(
        shared: &Arc<AmaquetShared>,
        counter: fn(&AmaquetShared) -> &AtomicU64,
        amount: u64,
        max: u64,
    ) -> Option<Self> {
        let add = |used: u64| used.checked_add(amount).filter(|sum| *sum <= max);
        let updated = counter(shared).fetch_update(Ordering::Relaxed, Ordering::Relaxed, add);
        updated.ok().map(|_| Self {
            shared: Arc::clone(shared),
            counter,
            amount,
        })
    }
}

impl Drop for BudgetShare {
    fn drop(&mut self) {
        (self.counter)(&self.shared).fetch_sub(self.amount, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claims_are_released_on_drop() {
        let shared = Arc::new(AmaquetShared::default());
        let first = shared.begin(2);
        let second = shared.begin(2);
        assert!(first.is_some() && second.is_some());
        assert!(shared.begin(2).is_none());
        drop(first);
        assert_eq!(shared.active(), 1);
        assert!(shared.begin(2).is_some());

        let payload = shared.reserve(10, Declarer::Known, 12);
        assert!(payload.is_some());
        assert!(shared.reserve(3, Declarer::Known, 12).is_none());
        assert!(
            shared
                .reserve(u32::MAX, Declarer::Known, u64::MAX)
                .is_some()
        );
        assert_eq!(shared.payload_bytes(), 10);
    }

    #[test]
    fn unauthenticated_peers_are_capped_and_small_payloads_always_fit() {
        let shared = Arc::new(AmaquetShared::default());
        let reserve = |bytes, by| shared.reserve(bytes, by, 256 << 20);
        let all_of = |by| core::iter::from_fn(|| reserve(16 << 20, by)).collect::<Vec<_>>();
        let (unauthenticated, known) = (all_of(Declarer::Unauthenticated), all_of(Declarer::Known));
        assert_eq!((unauthenticated.len(), known.len()), (4, 12));
        for by in [Declarer::Unauthenticated, Declarer::Known] {
            assert!(reserve(4_096, by).is_some());
            assert!(reserve(4_097, by).is_none());
        }
    }
}
