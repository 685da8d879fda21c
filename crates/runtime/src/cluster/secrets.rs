//! Reads `cluster.secret_file`, which has one secret, or two during a rotation.

use crate::{
    config::{Config, ConfiguredSecret},
    storage::secret_file,
};

/// The secrets in `cluster.secret_file`, if that is set. An error does not repeat them.
///
/// # Errors
/// If the file is unreadable or invalid.
pub fn read(config: &Config) -> Result<Option<Vec<ConfiguredSecret>>, String> {
    let Some(path) = &config.cluster_secret_file else {
        return Ok(None);
    };
    let file = format!("{} (cluster.secret_file)", path.display());
    let unreadable = |error| format!("cannot read {file}: {error}");
    let text = tanda_text::read_file(path).map_err(unreadable)?;
    secret_file::warn_if_exposed(path, "the cluster secret's file").map_err(unreadable)?;
    let secrets = parse(&text).map_err(|problem| {
        format!("{file}: {problem}; `openssl rand -hex 32` prints a suitable secret")
    })?;
    if secrets.len() > 1 {
        tracing::warn!(
            "{file} has two secrets, and this node accepts both; delete the line with the old \
             secret once all nodes have restarted with the new one"
        );
    }
    Ok(Some(secrets))
}

fn parse(text: &str) -> Result<Vec<ConfiguredSecret>, String> {
    let text = text.replace("\r\n", "\n");
    let lines = (1_usize..).zip(text.split(['\n', '\r']).map(str::trim));
    let lines: Vec<_> = lines.filter(|(_, line)| !line.is_empty()).collect();
    let parse_line = |(number, line): (usize, &str)| {
        // Concatenating two files leaves the byte order mark of the second.
        ConfiguredSecret::new(line.trim_start_matches('\u{feff}'))
            .map_err(|problem| format!("line {number}: {problem}"))
    };
    match lines.len() {
        0 | 1 => Ok(vec![ConfiguredSecret::new(text.trim())?]),
        2 => lines.into_iter().map(parse_line).collect(),
        count => Err(format!(
            "expected one line with a secret, or two during a rotation, not {count} lines"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        config::{Sources, load},
        host::temp_dir::TempDir,
    };

    #[test]
    fn a_secret_file_may_come_from_any_editor_and_errors_do_not_show_it() {
        let (directory, old, new) = (TempDir::random(), "hush".repeat(8), "hush".repeat(9));
        std::fs::create_dir_all(directory.path()).unwrap();
        let mut config = load(&Sources::default()).unwrap().config;
        let path = directory.path().join("secret");
        config.cluster_secret_file = Some(path.clone());
        assert!(read(&config).unwrap_err().starts_with("cannot read"));
        let read_text = |text: &str| {
            std::fs::write(&path, text.replace("OLD", &old).replace("NEW", &new)).unwrap();
            read(&config)
        };
        let both = [&old, &new].map(|it| ConfiguredSecret::new(it).unwrap());
        for (text, count) in [
            ("OLD", 1),
            ("\u{feff}OLD\r\n", 1),
            ("\n OLD \n\n", 1),
            ("OLD\nNEW", 2),
            ("OLD\rNEW\r", 2),
            ("\u{feff}OLD \r\n\r\n\u{feff}NEW\r\n", 2),
        ] {
            assert_eq!(read_text(text).unwrap().unwrap(), both[..count], "{text:?}");
        }
        for (text, problem) in [
            ("\n", "not 0"),
            (&old[..31], "not 31"),
            ("OLD NEW", "no spaces"),
            ("OLD\r\n\r\nhush", "line 3: expected 32"),
            ("OLD\nNEW\nOLD", "not 3 lines"),
        ] {
            let error = read_text(text).unwrap_err();
            assert!(
                error.contains(problem) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
