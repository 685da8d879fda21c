//! Decides which waiting messages move to mixed pages, and keeps them in the schedule meanwhile.

pub(super) mod bookmarks;
pub(crate) mod census;
pub(super) mod index;
pub(crate) mod placement;
pub(crate) mod residency;
mod rounds;
pub(crate) mod sweep;
