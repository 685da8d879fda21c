//! The operations of the data types, by the way in which they are stored.

pub(crate) mod concurrency;
pub(super) mod lists;
pub(super) mod maps;
pub(super) mod objects;
pub(super) mod scalars;
pub(super) mod sets;
pub(super) mod streams;
