//! Reads a secret from the file that an option names.

use std::{fs, io, os::unix::fs::PermissionsExt, path::Path};

use crate::config::ConfiguredSecret;

/// Warns if other users can read the file; `what` names the secret there. The inner error says why
/// the text is no valid secret, without repeating it.
pub(crate) fn read(path: &Path, what: &str) -> io::Result<Result<ConfiguredSecret, String>> {
    let text = tanda_text::read_file(path)?;
    if fs::metadata(path)?.permissions().mode() & 0o077 != 0 {
        let path = path.display();
        tracing::warn!(%path, "{what}'s file is readable by other users");
    }
    Ok(ConfiguredSecret::new(text.trim()))
}
