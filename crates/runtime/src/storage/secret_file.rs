//! Reads a secret from the file that an option names.

use std::{fs, io, os::unix::fs::MetadataExt, path::Path};

use rustix::process::{getegid, getgroups};

use crate::config::ConfiguredSecret;

/// Warns if other users can read the file; `what` names the secret there. The inner error says why
/// the text is no valid secret, without repeating it.
pub(crate) fn read(path: &Path, what: &str) -> io::Result<Result<ConfiguredSecret, String>> {
    let text = tanda_text::read_file(path)?;
    warn_if_exposed(path, &format!("{what}'s file"))?;
    Ok(ConfiguredSecret::new(text.trim()))
}

/// Warns if other users have access to a file; `what` names the file there.
///
/// # Errors
/// If the file's permissions cannot be read.
pub fn warn_if_exposed(path: &Path, what: &str) -> io::Result<()> {
    let file = fs::metadata(path)?;
    if is_exposed(file.mode(), file.gid()) {
        let path = path.display();
        tracing::warn!(%path, "{what} is readable by other users");
    }
    Ok(())
}

/// A group of this process may read the file, because Kubernetes' `fsGroup` grants access that way.
fn is_exposed(mode: u32, group: u32) -> bool {
    let mut own = getgroups().into_iter().flatten().chain([getegid()]);
    let is_own = own.any(|it| it.as_raw() == group);
    mode & if is_own { 0o037 } else { 0o077 } != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_group_of_the_process_may_read_a_secret() {
        let modes = [0o600, 0o440, 0o660, 0o444];
        let exposed = |group| modes.map(|mode| is_exposed(mode, group));
        assert_eq!(exposed(getegid().as_raw()), [false, false, true, true]);
        assert_eq!(exposed(u32::MAX), [false, true, true, true]);
    }
}
