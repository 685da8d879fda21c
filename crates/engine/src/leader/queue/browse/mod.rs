//! Reads a queue's messages where they are stored, without delivering them.

pub(crate) mod found;
pub(crate) mod missing;
pub(crate) mod overhead;
pub(crate) mod places;
pub(crate) mod windows;
