//! Whether a node is fit to lead.

pub(crate) mod commit_watch;
pub(crate) mod disk_health;
pub(crate) mod slow_disk;
