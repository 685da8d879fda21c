//! The time by which a data group leases a message before its allotment has capacity.
//!
//! A delivery waits for the commit of its lease, and would otherwise occupy its token for that long
//! in addition to the window. If the commit is faster than expected, the node holds the delivery.

use std::collections::BTreeMap;

use tanda_model::Millis;

use super::allotments::WINDOW_MS_MAX;

/// Leaves most of a term for a slow commit.
const LEAD_MS_MAX: u64 = 250;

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
    pub(super) fn ms(&self) -> u64 {
        let shortest_ms = self.shortest_ms.iter().flatten().min();
        shortest_ms.map_or(0, |ms| LEAD_MS_MAX.min(*ms))
    }

    pub(super) fn on_leased(&mut self, now: Millis) {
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
