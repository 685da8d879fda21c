//! Finds and reads RabbitMQ's configuration files.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use tanda_server::config::RabbitMqFiles;

use super::is_in_image;
use crate::connect::variable;

const DIR: &str = "/etc/rabbitmq";

/// A path that cannot be read.
pub(crate) type Unreadable = (PathBuf, io::Error);

/// Reads the files that `flag` or RabbitMQ's variables name, and in the image the usual ones.
pub(crate) fn read(flag: Option<&Path>) -> Result<RabbitMqFiles, Unreadable> {
    let usual = |name| Some(Path::new(DIR).join(name)).filter(|it| is_in_image() && is_there(it));
    let named = |name| variable(name).map(PathBuf::from);
    let main = flag.map(Path::to_owned);
    let main = main.or_else(|| named("RABBITMQ_CONFIG_FILE").map(with_extension));
    let paths = [
        main.or_else(|| usual("rabbitmq.conf").or_else(|| usual("rabbitmq.config"))),
        named("RABBITMQ_CONFIG_FILES").or_else(|| usual("conf.d")),
        named("RABBITMQ_ADVANCED_CONFIG_FILE").or_else(|| usual("advanced.config")),
    ];
    let mut files = Vec::new();
    for path in paths.into_iter().flatten() {
        for file in expand(&path).map_err(|error| (path.clone(), error))? {
            match tanda_text::read_file(&file) {
                Ok(text) => files.push((file.display().to_string(), text)),
                Err(error) => return Err((file, error)),
            }
        }
    }
    Ok(RabbitMqFiles {
        memory_bytes: files.first().and_then(|_| tanda_server::memory_bytes()),
        is_in_image: is_in_image(),
        files,
    })
}

/// A file that cannot be examined counts, so that reading it reports the cause.
fn is_there(path: &Path) -> bool {
    !path
        .symlink_metadata()
        .is_err_and(|it| it.kind() == io::ErrorKind::NotFound)
}

/// RabbitMQ's variable may omit the extension.
fn with_extension(path: PathBuf) -> PathBuf {
    let longer = ["conf", "config"].map(|it| path.with_added_extension(it));
    let found = longer.into_iter().find(|it| !path.is_file() && it.exists());
    found.unwrap_or(path)
}

/// The file itself, or the `*.conf` files of a directory in the order of their names.
fn expand(path: &Path) -> io::Result<Vec<PathBuf>> {
    let is_conf = |it: &Path| it.extension().is_some_and(|it| it == "conf");
    let dir = match path.parent() {
        Some(parent) if path.ends_with("*.conf") => parent,
        // Docker creates a directory for a mounted file that the host lacks.
        _ if path.is_dir() && !is_conf(path) => path,
        _ => return Ok(vec![path.to_owned()]),
    };
    let entries = fs::read_dir(dir)?.map(|it| Ok(it?.path()));
    let mut files = entries.collect::<io::Result<Vec<_>>>()?;
    files.retain(|it| is_conf(it));
    files.sort();
    Ok(files)
}
