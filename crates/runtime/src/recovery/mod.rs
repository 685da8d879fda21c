//! Disaster recovery: backups, and the commands that restore or repair a data directory.

pub mod backup;
pub mod force_recover;
pub mod queue_backup;
pub mod repair;
pub mod restore;
mod staging;
