//! Ordering, deduplication and throttle keys.

pub mod hash;
pub mod syntax;
