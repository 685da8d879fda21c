//! The engine's part in a broker with several groups (docs/development/internals/groups.md).
//!
//! The meta group knows every queue, but holds the messages of temporary queues only. Engines call
//! each other through [`calls`]. Each other module is one protocol, with both of its sides.

pub(crate) mod calls;
pub(crate) mod catalog_sync;
pub(crate) mod dead_letters;
pub(crate) mod moves;
pub(crate) mod placement;
pub(crate) mod throttle_calls;
