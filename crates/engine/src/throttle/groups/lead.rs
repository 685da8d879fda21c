//! The time by which a data group leases a message before its bucket has capacity.
//!
//! A delivery waits for the commit of its lease, and would otherwise occupy capacity for that long
//! in addition to the window. If the commit is faster than expected, the node holds the delivery.

use std::collections::BTreeMap;

use tanda_model::{Millis, ThrottleLimit};

use crate::throttle::history::{History, NextAvailable};
use crate::throttle::overrides::BucketLimits;

/// Leaves most of a term for a slow commit.
const LEAD_MS_MAX: u64 = 250;
/// A longer window loses little to a commit, and gets no lead.
const WINDOW_MS_MAX: u64 = 3_000;

#[derive(Debug, Default)]
pub(crate) struct Lead {
    /// The shortest time from a lease to its commit, in this period and in the one before.
    shortest_ms: [Option<u64>; 2],
    period_ends_at: Millis,
    /// By the time of their leases, when deliveries may be sent.
    send_times: BTreeMap<Millis, Millis>,
}

impl Lead {
    /// No delivery of the last window was faster, so the times of leases keep the limit too.
    pub(crate) fn ms(&self) -> u64 {
        let shortest_ms = self.shortest_ms.iter().flatten().min();
        shortest_ms.map_or(0, |ms| LEAD_MS_MAX.min(*ms))
    }

    pub(crate) fn on_leased(&mut self, now: Millis) {
        while let Some(first) = self.send_times.first_entry()
            && *first.get() <= now
        {
            first.remove();
        }
        let send_at = now.after_ms(self.ms());
        let known = self.send_times.entry(now).or_default();
        *known = send_at.max(*known);
    }

    /// Returns when a delivery whose lease is committed may be sent.
    pub(crate) fn on_committed(&mut self, now: Millis, leased_at: Millis) -> Millis {
        let [current, before] = &mut self.shortest_ms;
        if self.period_ends_at <= now {
            self.period_ends_at = now.after_ms(WINDOW_MS_MAX);
            *before = current.take();
        }
        *current = Some(leased_at.until(now).min(current.unwrap_or(u64::MAX)));
        self.send_times.get(&leased_at).copied().unwrap_or(now)
    }
}

/// The capacity that an owned bucket will have when a new lease is committed.
#[derive(Clone, Copy)]
pub(crate) struct LeadCapacity<'a> {
    pub(crate) history: &'a History,
    pub(crate) limits: BucketLimits<'a>,
    /// This leader has measured the commits of all deliveries since then.
    pub(crate) since: Millis,
    pub(crate) now: Millis,
    pub(crate) lead_ms: u64,
}

impl LeadCapacity<'_> {
    pub(crate) fn available(self) -> u64 {
        let left = self.limits.iter().map(|it| {
            let counted = self.history.counted(*it, self.send_at(*it));
            it.max_deliveries.saturating_sub(counted)
        });
        left.min().unwrap_or(u64::MAX)
    }

    pub(crate) fn next_available(self, amount: u64) -> NextAvailable {
        let next = self.limits.iter().map(|it| {
            let send_at = self.send_at(*it);
            match self.history.next_within(*it, amount, send_at) {
                NextAvailable::At(at) => NextAvailable::At(self.now.after_ms(send_at.until(at))),
                next @ (NextAvailable::Now | NextAvailable::OnRelease) => next,
            }
        });
        next.max().unwrap_or(NextAvailable::Now)
    }

    /// Whether the next delivery has no capacity yet, so that the node may have to hold it.
    pub(crate) fn is_early(self, amount: u32) -> bool {
        Self { lead_ms: 0, ..self }.next_available(amount.into()) != NextAvailable::Now
    }

    /// A window gets no lead if it may hold a delivery whose commit was faster.
    fn send_at(self, limit: ThrottleLimit) -> Millis {
        let is_measured = limit.window_ms <= WINDOW_MS_MAX.min(self.since.until(self.now));
        self.now
            .after_ms(if is_measured { self.lead_ms } else { 0 })
    }
}
