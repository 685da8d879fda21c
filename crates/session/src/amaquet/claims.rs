//! Limits shared by all Amaquet connections. Dropping a claim releases its share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tanda_model::VhostId;
use tanda_model::limits::share::{SharedLimit, UsageByVhost};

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
    Known(Tenant),
    Unauthenticated,
}

/// The virtual host that a claim counts against.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tenant {
    /// `None` until the connection has one.
    pub(super) vhost: Option<VhostId>,
    /// The number of virtual hosts among which the limits are divided.
    pub(super) vhosts: usize,
}

type Usage = UsageByVhost<Option<VhostId>>;

/// A payload's reservation; `None` if it needs none.
pub(super) type Reserved = Option<BudgetShare>;

/// Counters shared by all Amaquet connections.
#[derive(Debug, Default)]
pub struct AmaquetShared {
    active: Mutex<Usage>,
    payload_bytes: Mutex<Usage>,
}

impl AmaquetShared {
    /// Commands in flight.
    #[must_use]
    pub fn active(&self) -> u64 {
        lock(&self.active).total() as u64
    }

    /// Reserved payload bytes.
    #[must_use]
    pub fn payload_bytes(&self) -> u64 {
        lock(&self.payload_bytes).total() as u64
    }

    /// Claims a command permit; `None` beyond the tenant's share of `max`.
    pub(super) fn begin(self: &Arc<Self>, tenant: Tenant, max: usize) -> Option<BudgetShare> {
        BudgetShare::new(self, |shared| &shared.active, tenant, 1, max)
    }

    /// Reserves payload bytes; `None` beyond the peer's share of `max`.
    pub(super) fn reserve(
        self: &Arc<Self>,
        bytes: u32,
        by: Declarer,
        max: u64,
    ) -> Option<Reserved> {
        if u64::from(bytes) <= SMALL_BYTES.min(max / SMALL_SHARE) {
            return Some(None);
        }
        let (tenant, max) = match by {
            Declarer::Known(tenant) => (tenant, max),
            Declarer::Unauthenticated => (Tenant::default(), max / UNAUTHENTICATED_SHARE),
        };
        let max = usize::try_from(max).unwrap_or(usize::MAX);
        BudgetShare::new(
            self,
            |shared| &shared.payload_bytes,
            tenant,
            bytes as usize,
            max,
        )
        .map(Some)
    }
}

/// A share of a counter, released on drop.
#[derive(Debug)]
pub(super) struct BudgetShare {
    shared: Arc<AmaquetShared>,
    counter: fn(&AmaquetShared) -> &Mutex<Usage>,
    vhost: Option<VhostId>,
    amount: usize,
}

impl BudgetShare {
    fn new(
        shared: &Arc<AmaquetShared>,
        counter: fn(&AmaquetShared) -> &Mutex<Usage>,
        Tenant { vhost, vhosts }: Tenant,
        amount: usize,
        max: usize,
    ) -> Option<Self> {
        let mut usage = lock(counter(shared));
        SharedLimit { max, vhosts }
            .check(&usage, &vhost, amount)
            .ok()?;
        usage.add(vhost, amount);
        Some(Self {
            vhost,
            shared: Arc::clone(shared),
            counter,
            amount,
        })
    }
}

impl Drop for BudgetShare {
    fn drop(&mut self) {
        lock((self.counter)(&self.shared)).remove(&self.vhost, self.amount);
    }
}

fn lock(usage: &Mutex<Usage>) -> MutexGuard<'_, Usage> {
    usage.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONLY: Tenant = Tenant {
        vhost: None,
        vhosts: 1,
    };

    #[test]
    fn one_virtual_host_cannot_use_up_a_limit() {
        let shared = Arc::new(AmaquetShared::default());
        let [greedy, other] = [1, 2].map(|id| Tenant {
            vhost: Some(VhostId(id)),
            vhosts: 2,
        });
        let command = |tenant| shared.begin(tenant, 256);
        let payload = |tenant| shared.reserve(1 << 20, Declarer::Known(tenant), 256 << 20)?;
        for claim in [&command as &dyn Fn(Tenant) -> Reserved, &payload] {
            let held: Vec<_> = core::iter::from_fn(|| claim(greedy)).collect();
            assert!((200..256).contains(&held.len()), "{}", held.len());
            assert!(claim(other).is_some());
        }
    }

    #[test]
    fn claims_are_released_on_drop() {
        let shared = Arc::new(AmaquetShared::default());
        let first = shared.begin(ONLY, 2);
        let second = shared.begin(ONLY, 2);
        assert!(first.is_some() && second.is_some());
        assert!(shared.begin(ONLY, 2).is_none());
        drop(first);
        assert_eq!(shared.active(), 1);
        assert!(shared.begin(ONLY, 2).is_some());

        let payload = shared.reserve(10, Declarer::Known(ONLY), 12);
        assert!(payload.is_some());
        assert!(shared.reserve(3, Declarer::Known(ONLY), 12).is_none());
        assert!(
            shared
                .reserve(u32::MAX, Declarer::Known(ONLY), u64::MAX)
                .is_some()
        );
        assert_eq!(shared.payload_bytes(), 10);
    }

    #[test]
    fn unauthenticated_peers_are_capped_and_small_payloads_always_fit() {
        let shared = Arc::new(AmaquetShared::default());
        let reserve = |bytes, by| shared.reserve(bytes, by, 256 << 20);
        let all_of = |by| core::iter::from_fn(|| reserve(16 << 20, by)).collect::<Vec<_>>();
        let (unauthenticated, known) = (
            all_of(Declarer::Unauthenticated),
            all_of(Declarer::Known(ONLY)),
        );
        assert_eq!((unauthenticated.len(), known.len()), (4, 12));
        for by in [Declarer::Unauthenticated, Declarer::Known(ONLY)] {
            assert!(reserve(4_096, by).is_some());
            assert!(reserve(4_097, by).is_none());
        }
    }
}
