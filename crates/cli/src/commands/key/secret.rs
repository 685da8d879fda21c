//! Where `key create` puts a secret, which the broker shows only once.

use std::{
    fs::{self, File},
    io::{self, IsTerminal, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use crate::failure::Failure;

/// The file of `--output`, which is still empty.
pub(super) struct SecretFile {
    file: File,
    path: PathBuf,
}

impl SecretFile {
    /// Fails if the file has contents, which may be the only copy of another secret.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        let shown = path.display();
        if has_contents(path) {
            return Err(Failure::Refused(format!(
                "{shown} is not empty, and may hold another secret; remove it, or name another file"
            )));
        }
        let mut options = File::options();
        let file = options.append(true).create(true).mode(0o600).open(path);
        Ok(Self {
            file: file.map_err(|it| Failure::io(format!("open {shown}"), it))?,
            path: path.to_owned(),
        })
    }

    pub(super) fn write(mut self, secret: &str) -> Result<(), Failure> {
        let written = writeln!(self.file, "{secret}").and_then(|()| self.file.sync_all());
        written.map_err(|it| Failure::io(format!("write {}", self.path.display()), it))
    }
}

/// Fails if the caller expects the secret of an existing key. A script would take the empty output
/// for that secret.
pub(super) fn check_kept(name: &str, output: Option<&Path>) -> Result<(), Failure> {
    let advice = match output {
        Some(path) if !has_contents(path) => format!("{} does not have it", path.display()),
        None if !io::stdout().is_terminal() => {
            "in a script, --if-absent needs --output FILE instead of a redirection".to_owned()
        }
        _ => return Ok(()),
    };
    Err(Failure::Refused(format!(
        "key {name:?} exists already, and its secret cannot be shown again; {advice}. If the \
         secret is lost, replace the key with `tanda key delete` and `tanda key create`"
    )))
}

fn has_contents(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|it| it.len() > 0)
}
