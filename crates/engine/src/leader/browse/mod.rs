//! Jobs that visit a queue's messages in position order: peeks and the steps of a redrive.

pub(crate) mod filter;
pub(crate) mod peek;
pub(crate) mod redrive;
mod relayed;
pub(crate) mod scan;
pub(crate) mod transfer;
