//! The data directory of an ephemeral broker.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
};

use crate::host::random;

/// After a failed start or a forced stop, the broker's threads may still be creating files.
const REMOVE_TRIES: usize = 10;

/// A path in the temporary directory. Whatever is there is removed when this is dropped.
#[derive(Debug)]
pub struct TempDir(PathBuf);

impl TempDir {
    /// The name cannot be guessed, so no other user can create it before the broker does.
    pub fn random() -> Self {
        let name = format!("tanda-ephemeral-{:032x}", random::u128());
        Self(env::temp_dir().join(name))
    }

    /// The directory, which need not exist yet.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let removed = (0..REMOVE_TRIES).any(|_| match fs::remove_dir_all(&self.0) {
            Ok(()) => true,
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        });
        if !removed && self.0.exists() {
            let path = self.0.display();
            tracing::warn!("cannot remove the temporary data directory {path}; delete it by hand");
        }
    }
}
