//! `tanda man-pages`, a hidden command that `make dist` runs.

use std::{fs, path::Path};

use crate::{Cli, command_line, failure::Failure};

/// Writes one page for each command, such as `tanda-queue-create.1`.
pub(crate) fn run(directory: &Path) -> Result<(), Failure> {
    fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(command_line::definition::<Cli>(), directory))
        .map_err(|source| Failure::io(format!("write to {}", directory.display()), source))
}
