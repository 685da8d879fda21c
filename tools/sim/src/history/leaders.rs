//! The changes of leader in a cluster. Clients cannot see them, so the world reports them.

use core::ops::RangeInclusive;
use std::collections::BTreeSet;

use tanda_model::cluster::call::{CallKind, Order};
use tanda_model::{AdminRequest, GroupRequest, Millis, Request};

use super::throttle_owners::Handovers;

#[derive(Debug, Default)]
pub(crate) struct Leaders {
    /// The broker is a cluster.
    pub(crate) exist: bool,
    /// The cluster has data groups.
    pub(crate) has_groups: bool,
    /// The connections whose node has been without a lease.
    pub(crate) cut_off: BTreeSet<u64>,
    /// The times from which the engine's clock jumped ahead, and how far.
    pub(crate) jumps: Vec<(Millis, u64)>,
    /// The spans by which a new leader's clock was behind the run's.
    pub(crate) lags: Vec<RangeInclusive<Millis>>,
    /// When any queue may have lost its leader's state, by a crash, an election or a move.
    pub(crate) changes: Vec<Millis>,
    /// When a part of a moving queue reached its group, and how long it had travelled.
    pub(crate) imports: Vec<(Millis, u64)>,
    /// See [`crate::cluster::ClusterCounts::copied_removals`].
    pub(crate) copied_removals: u64,
    pub(crate) throttles: Handovers,
}

/// Whether a record has the kind `Removed`.
pub(crate) fn is_removal(record: &[u8]) -> bool {
    record.first() == Some(&8)
}

impl Leaders {
    pub(crate) fn on_request(&mut self, now: Millis, request: &Request) {
        if let Request::Admin {
            request: AdminRequest::Group(request),
            ..
        } = request
            && let GroupRequest::Call(call) = &**request
        {
            self.imports
                .extend(call.part_read_at().map(|at| (now, at.until(now))));
            if let CallKind::Order {
                order: Order::Export { .. } | Order::Activate { .. } | Order::EndCopy(_),
                ..
            } = &call.0
            {
                self.changes.push(now);
            }
            if let CallKind::Order {
                order: Order::StoreCopy(chunk),
                ..
            } = &call.0
            {
                self.copied_removals += u64::from(chunk.records.iter().any(|it| is_removal(it)));
            }
        }
    }

    /// What began after the result and ended by `time` has had one leader.
    pub(crate) fn last_change(&self, time: Millis) -> Millis {
        let last = self.changes.iter().rfind(|at| **at <= time);
        last.copied().unwrap_or_default()
    }

    /// How much moves may have extended a deduplication window that began at `since`.
    pub(crate) fn moved_ms(&self, since: Millis) -> u64 {
        let later = self.imports.iter().filter(|it| it.0 >= since);
        later.map(|it| it.1).sum()
    }

    /// How much of the span passed only on the engine's clock.
    pub(crate) fn skipped_ms(&self, span: &RangeInclusive<Millis>) -> u64 {
        let jumps = self.jumps.iter();
        let within = jumps.filter(|(at, ms)| span.contains(at) && span.contains(&at.after_ms(*ms)));
        within.map(|(_, ms)| ms).sum()
    }
}
