//! `tanda man-pages`, a hidden command that `make dist` runs.

use std::{fs, path::Path};

use crate::failure::Failure;

/// Writes one page for each command, such as `tanda-queue-create.1`.
pub(crate) fn run(directory: &Path, command: clap::Command) -> Result<(), Failure> {
    fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(command, directory))
        .map_err(|source| Failure::io(format!("write to {}", directory.display()), source))
}
