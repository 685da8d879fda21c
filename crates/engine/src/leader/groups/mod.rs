//! The engine's part in a broker with several groups (docs/internals/groups.md).
//!
//! The meta group knows every queue, but holds the messages of temporary queues only. Engines call
//! each other through [`calls`].
//!
//! | meta group | data group | job |
//! |---|---|---|
//! | [`directory`], [`moves`] | [`orders`], [`copy`], [`import`] | create, find and move queues |
//! | [`moves`] | [`export`], [`import`] | move queues in cluster version 1 |
//! | [`sharing`] | [`orders`] | copy policies, virtual hosts and quotas |
//! | [`confirmations`] | [`orders`] | grant policy leases |
//! | [`reports`] | [`reports`] | copy the queues' settings |
//! | [`relay`] | [`departures`], [`orphans`], [`arrivals`] | carry dead letters and redrives |
//! | [`receipts`] | [`receipts`] | end the bookkeeping of those that have arrived |
//! | [`grantor`] | [`grantor`] | hold throttles across groups |

pub(crate) mod arrivals;
pub(crate) mod balance;
pub(crate) mod calls;
pub(crate) mod confirmations;
pub(crate) mod copy;
pub(crate) mod departures;
pub(crate) mod directory;
pub(crate) mod discard;
pub(crate) mod export;
pub(crate) mod frozen;
pub(crate) mod grantor;
pub(crate) mod import;
pub(crate) mod letters;
pub(crate) mod locate;
pub(crate) mod moves;
pub(crate) mod orders;
pub(crate) mod orphans;
pub(crate) mod receipts;
pub(crate) mod relay;
pub(crate) mod reports;
pub(crate) mod running_move;
pub(crate) mod sharing;
