//! Replaces every file of a log, so that no byte that was written earlier remains (ADR 38).
//!
//! File numbers only grow, so a file is *obsolete* if its number is below the first one that was
//! unused when the renewal began. An obsolete file is removed when it is freed, and never reused.

use std::sync::Arc;

use crate::cold::cold_number;
use crate::disk::{Disk, DiskCall, DiskError};
use crate::slots::slot_number;

/// The first numbers of the files that are not obsolete.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FirstNumbers {
    pub(crate) slot: u32,
    pub(crate) cold: u64,
}

impl FirstNumbers {
    pub(crate) fn is_obsolete(self, name: &str) -> bool {
        slot_number(name).is_some_and(|it| it < self.slot)
            || cold_number(name).is_some_and(|it| it < self.cold)
    }
}

/// The state of [`crate::Log::begin_renewal`].
#[derive(Debug, Default)]
pub enum Renewal {
    /// No file is obsolete.
    #[default]
    None,
    /// The next flush replaces the spare files.
    Wanted,
    /// That flush is in flight.
    Flushing,
    /// Records from now on go to new files.
    Begun,
    /// A spare file could not be replaced.
    Failed(DiskError),
}

/// The last step of a renewal. It can run on any thread.
pub struct ObsoleteFiles<D> {
    pub(crate) disk: Arc<D>,
    pub(crate) first: FirstNumbers,
}

impl<D: Disk> ObsoleteFiles<D> {
    /// Removes the files whose earlier removal has failed, and makes all removals durable. Returns
    /// `false` while the space of one is still returning.
    ///
    /// # Errors
    /// A disk call failed.
    pub fn remove(self) -> Result<bool, DiskError> {
        let is_obsolete = |name: &String| self.first.is_obsolete(name);
        if self.disk.releasing().iter().any(is_obsolete) {
            return Ok(false);
        }
        let names = self.disk.list();
        let names = names.map_err(|e| DiskError::new(DiskCall::List, "", e))?;
        for name in names.into_iter().filter(is_obsolete) {
            let removed = self.disk.remove(&name);
            removed.map_err(|e| DiskError::new(DiskCall::Remove, &name, e))?;
        }
        let synced = self.disk.sync_dir();
        synced.map_err(|e| DiskError::new(DiskCall::SyncDir, "", e))?;
        Ok(true)
    }
}
