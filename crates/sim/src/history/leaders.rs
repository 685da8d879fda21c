//! The changes of leader in a cluster. Clients cannot see them, so the world reports them.

use core::ops::RangeInclusive;

use tanda_engine::Millis;

#[derive(Debug, Default)]
pub(crate) struct Leaders {
    /// The broker is a cluster.
    pub(crate) exist: bool,
    /// The cluster has data groups.
    pub(crate) has_groups: bool,
    /// The times from which the engine's clock jumped ahead, and how far.
    pub(crate) jumps: Vec<(Millis, u64)>,
}

impl Leaders {
    /// How much of the span passed only on the engine's clock.
    pub(crate) fn skipped_ms(&self, span: &RangeInclusive<Millis>) -> u64 {
        let jumps = self.jumps.iter();
        let within = jumps.filter(|(at, ms)| span.contains(at) && span.contains(&at.after_ms(*ms)));
        within.map(|(_, ms)| ms).sum()
    }
}
