//! Fills an empty data directory, for a restore or a salvage
//! (docs/development/formats/data-directory.md).
//!
//! The directory may be a mount point, and its parent may be read-only, so the files are staged in
//! a subdirectory. A placeholder identity keeps brokers out until the real one replaces it.

use std::{
    fs::{self, File, Metadata},
    io,
    os::unix::fs::{MetadataExt, fchown},
    path::{Path, PathBuf},
};

use rustix::fs::{Dir, Mode, OFlags, openat};

use super::restore::RestoreFailure;
use crate::{
    clock::anchor_file,
    storage::{
        data_dir::{IDENTITY, SHARD, UNFINISHED, failed, open_identity, write_new},
        disk::{DirLock, RealDisk},
        misplaced::earlier_staging_path,
    },
};

const STAGING: &str = "restoring";
/// An empty volume can have these entries. The last remains if a process is killed very early.
const IGNORED: [&str; 3] = ["lost+found", ".snapshot", "identity.new"];

/// A locked data directory that no broker accepts yet.
pub(super) struct Staging<'a> {
    dir: &'a Path,
    is_new: bool,
    _locks: (DirLock, File),
}

impl<'a> Staging<'a> {
    /// Accepts a directory that is missing or empty, or holds only an unfinished attempt.
    pub(super) fn begin(dir: &'a Path) -> Result<Self, RestoreFailure> {
        let earlier = earlier_staging_path(dir);
        if earlier.exists() {
            return Err(RestoreFailure::LeftBehind(earlier));
        }
        let is_new = !dir.exists();
        let disk = RealDisk::open(dir).map_err(failure(dir, "open"))?;
        let lock = DirLock::take(dir).map_err(failure(dir, "lock"))?;
        let identity = dir.join(IDENTITY);
        let placeholder = if fs::read(&identity).is_ok_and(|it| it == UNFINISHED.as_bytes()) {
            open_identity(&identity).and_then(|file| Ok(file.try_lock().map(|()| file)?))
        } else if is_empty(dir).map_err(failure(dir, "read"))? {
            write_new(dir, &disk, IDENTITY, UNFINISHED)
        } else {
            return Err(RestoreFailure::Exists(dir.to_owned()));
        };
        let staging = Self {
            dir,
            is_new,
            _locks: (lock, placeholder.map_err(failure(dir, "write to"))?),
        };
        let prepared = staging.set_owner(IDENTITY).and_then(|()| staging.clear());
        prepared.map_err(failure(dir, "prepare"))?;
        Ok(staging)
    }

    /// Where the caller creates a complete data directory.
    pub(super) fn path(&self) -> PathBuf {
        self.dir.join(STAGING)
    }

    /// Moves the staged files into place.
    pub(super) fn commit(self) -> Result<(), RestoreFailure> {
        self.move_files().map_err(failure(self.dir, "complete"))
    }

    /// A directory that existed before keeps the placeholder, because a service may start on it.
    /// The next attempt reports what cannot be removed.
    pub(super) fn abort(&self) {
        if self.clear().is_ok() && self.is_new {
            drop(fs::remove_file(self.dir.join(IDENTITY)));
            drop(fs::remove_dir(self.dir));
        }
    }

    fn move_files(&self) -> io::Result<()> {
        let staged = self.path();
        self.set_owner(STAGING)?;
        let move_up = |name| {
            fs::rename(staged.join(name), self.dir.join(name))?;
            File::open(self.dir)?.sync_all()
        };
        move_up(SHARD)?;
        // The source of a salvage may have no clock file.
        unless_missing(move_up(anchor_file::NAME))?;
        move_up(IDENTITY)?;
        fs::remove_dir(&staged)
    }

    /// Removes everything but the placeholder.
    pub(super) fn clear(&self) -> io::Result<()> {
        unless_missing(fs::remove_dir_all(self.path()))?;
        unless_missing(fs::remove_dir_all(self.dir.join(SHARD)))?;
        unless_missing(fs::remove_file(self.dir.join(anchor_file::NAME)))
    }

    /// Gives the files that root has created to the directory's owner, who runs the broker.
    fn set_owner(&self, name: &str) -> io::Result<()> {
        let dir = File::open(self.dir)?;
        let owner = dir.metadata()?;
        match owner.uid() {
            0 => Ok(()),
            _ => change_owner(&dir, name.as_bytes(), &owner),
        }
    }
}

/// Follows no link, because the owner could otherwise get any file of root.
fn change_owner(parent: &File, name: &[u8], owner: &Metadata) -> io::Result<()> {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(openat(parent, name, flags, Mode::empty())?);
    let found = file.metadata()?;
    if found.uid() != 0 || found.is_file() && found.nlink() > 1 {
        return Ok(());
    }
    if found.is_dir() {
        for entry in Dir::read_from(&file)? {
            match entry?.file_name().to_bytes() {
                b"." | b".." => {}
                name => change_owner(&file, name, owner)?,
            }
        }
    }
    fchown(&file, Some(owner.uid()), Some(owner.gid()))
}

fn is_empty(dir: &Path) -> io::Result<bool> {
    fs::read_dir(dir)?.try_fold(true, |is_empty, entry| {
        let name = entry?.file_name();
        Ok(is_empty && IGNORED.iter().any(|it| name == *it))
    })
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

fn failure(dir: &Path, action: &'static str) -> impl FnOnce(io::Error) -> RestoreFailure {
    move |error| RestoreFailure::DataDir(failed(dir, action)(error))
}
