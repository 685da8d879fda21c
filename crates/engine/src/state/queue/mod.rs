//! x

pub(crate) mod dedup;
pub(crate) mod entries;
pub(crate) mod pages;
pub(crate) mod snapshot;
pub(crate) mod transient;
