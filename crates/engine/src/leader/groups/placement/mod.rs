//! The meta group chooses the group of each queue, and tells the nodes where a queue is.

pub(crate) mod directory;
pub(crate) mod locate;
