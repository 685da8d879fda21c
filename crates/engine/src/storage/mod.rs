//! x

pub(crate) mod journal;
pub(crate) mod page;
pub(crate) mod page_ref;
pub(crate) mod segments;
