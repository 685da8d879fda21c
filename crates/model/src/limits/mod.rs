//! Limits on memory and other resources, and how users share them.

pub mod limit;
pub mod memory;
pub mod quota;
pub mod share;
