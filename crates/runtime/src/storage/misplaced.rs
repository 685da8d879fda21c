//! Finds restored data that a broker would overlook.
//!
//! Releases up to 0.1.3 advised restoring into a subdirectory of a volume, and staged a restore
//! beside the data directory.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::data_dir::{DataDirError, IDENTITY, SHARD, damaged_path};

/// Fails if a new broker in `dir` would start empty beside restored data.
pub(super) fn check(dir: &Path) -> Result<(), DataDirError> {
    let staged = earlier_staging_path(dir);
    let problem = if let Some(nested) = nested_data_dir(dir) {
        format!(
            "it has no data, but {} has; move the contents of that subdirectory up, or pass it as \
             --data-dir; to start without data, move it out of this directory",
            nested.display()
        )
    } else if staged.exists() {
        format!(
            "a restore into it has not finished; remove {}, and run `tanda restore` again",
            staged.display()
        )
    } else {
        return Ok(());
    };
    let path = dir.to_owned();
    Err(DataDirError::Identity { path, problem })
}

/// A subdirectory that is a data directory itself.
#[must_use]
pub fn nested_data_dir(dir: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(dir).ok()?.flatten().map(|it| it.path());
    let nested = entries.filter(|it| it.join(IDENTITY).is_file() && it.join(SHARD).is_dir());
    nested.filter(|it| *it != damaged_path(dir)).min()
}

pub(crate) fn earlier_staging_path(dir: &Path) -> PathBuf {
    // Normalize first: after a trailing slash, the suffix would name a subdirectory.
    let mut name = dir.components().collect::<PathBuf>().into_os_string();
    name.push(".restoring");
    PathBuf::from(name)
}
