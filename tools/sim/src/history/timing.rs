//! The messages, leases and settlements of the timing workload.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use tanda_model::manage::browse::Peeked;
use tanda_model::settings::DebounceRule;
use tanda_model::{MessageId, Millis, Settlement};

use super::History;
use super::schedules::ScheduleHistory;

pub(crate) const QUEUE: &str = "timed";
/// Before the drain, the client acknowledges no message of this fairness key.
pub(crate) const FAILING_KEY: &str = "failing";
/// Only settlements of ended leases ask for a cooldown of this length.
pub(crate) const STALE_DELAY_MS: u64 = 3_600_000;

/// The queue's settings never change, so its checks can be exact.
pub(crate) struct TimingHistory {
    pub(crate) lease_ms: u64,
    pub(crate) cooldown_after: u32,
    pub(crate) cooldown_initial_ms: u64,
    pub(crate) debounce: DebounceRule,
    /// The tick at which the queue's creation was confirmed.
    pub(crate) created_at: Option<u64>,
    /// By tag.
    pub(crate) messages: BTreeMap<u64, Message>,
    pub(crate) leases: Vec<Lease>,
    /// Those that were not refused, by the tick at which they were sent.
    pub(crate) settlements: BTreeMap<u64, Settled>,
    pub(crate) schedules: BTreeMap<&'static str, ScheduleHistory>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Message {
    pub(crate) key: &'static str,
    pub(crate) group: Option<u64>,
    pub(crate) is_transient: bool,
    pub(crate) delay_ms: u64,
    /// The wall time in a valid due header.
    pub(crate) due: Option<Millis>,
    /// Known after the confirm or a delivery.
    pub(crate) id: Option<MessageId>,
    /// The tick of the confirm.
    pub(crate) confirmed_at: Option<u64>,
    /// An acknowledgement was sent.
    pub(crate) is_acked: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Lease {
    pub(crate) tag: u64,
    pub(crate) id: MessageId,
    pub(crate) message: Message,
    pub(crate) start: Millis,
    /// Includes this one.
    pub(crate) deliveries: u32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Settled {
    pub(crate) lease: Lease,
    pub(crate) settlement: Settlement,
    pub(crate) sent: Millis,
    pub(crate) confirmed: Option<Millis>,
}

impl Settled {
    pub(crate) fn precedes(&self, time: Millis) -> bool {
        self.confirmed.is_some_and(|at| at < time)
    }

    /// The earliest end of a postponement.
    pub(crate) const fn postponed_until(&self) -> Option<Millis> {
        if let Settlement::Postpone { delay_ms, .. } = self.settlement {
            return Some(self.sent.after_ms(delay_ms));
        }
        None
    }
}

impl Message {
    /// When the delay and the due header let the message with this ID be delivered.
    pub(crate) fn own_due(&self, run: &History, id: MessageId) -> RangeInclusive<Millis> {
        let stored = id.enqueued_at();
        let errors = run.wall_errors.within(stored..=stored);
        let due = |error_ms: &u64| {
            let of_header = self.due.map_or(0, |it| it.0.saturating_sub(*error_ms));
            stored.after_ms(self.delay_ms).max(Millis(of_header))
        };
        due(errors.end())..=due(errors.start())
    }
}

impl TimingHistory {
    pub(crate) fn settlements_of(&self, tag: u64) -> impl Iterator<Item = &Settled> {
        self.settlements
            .values()
            .filter(move |it| it.lease.tag == tag)
    }

    /// The due time of a listed message, if it is the one with which the message was stored.
    pub(crate) fn first_due(&self, tag: u64, listed: &Peeked) -> Option<Millis> {
        let is_new = listed.deliveries == 0 && self.leases.iter().all(|it| it.tag != tag);
        listed.due_at.filter(|_| is_new)
    }

    /// The leases that the queue certainly had at the end of the millisecond `time`.
    pub(crate) fn leases_at(&self, time: Millis) -> impl Iterator<Item = &Lease> {
        self.leases.iter().filter(move |lease| {
            let may_end = |it: &Settled| it.sent <= time && !it.precedes(lease.start);
            (lease.start..lease.start.after_ms(self.lease_ms)).contains(&time)
                && !lease.message.is_transient
                && !self.settlements_of(lease.tag).any(may_end)
        })
    }
}
