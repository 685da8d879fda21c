//! Rare situations that a check must allow for.

/// A situation that only a whole run can produce. The tests run seeds until each has occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// The drain of a restored backup takes longer than one of its AMQP queues needs to expire.
    ExpiryDuringRestore,
    /// The restore of a backup writes pages.
    PagedRestore,
    /// After the faults, a memory restriction keeps an AMQP client from getting a response.
    RestrictedClient,
    /// A resent settlement of the timing workload finds no lease.
    ResentSettlement,
    /// During the faults, a group becomes the owner of a throttle within a checked window.
    ThrottleDelegated,
    /// During the faults, the meta group recalls a throttle within a checked window.
    ThrottleRecalled,
}
