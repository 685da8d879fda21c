//! Finds and reads RabbitMQ's configuration files.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use tanda_runtime::{
    config::{RabbitMqEnvironment, RabbitMqFiles, Source},
    host::platform::memory_bytes,
};

use crate::connect::{is_in_image, variables};

const DIR: &str = "/etc/rabbitmq";

/// A path that cannot be read.
pub(crate) type Unreadable = (PathBuf, io::Error);

/// Reads RabbitMQ's variables, and `rabbitmq-env.conf`.
pub(crate) fn environment() -> Result<RabbitMqEnvironment, Unreadable> {
    let mut environment = RabbitMqEnvironment::new(&variables(), is_in_image());
    if let Some(path) = find_optional(&mut environment, "CONF_ENV_FILE", "rabbitmq-env.conf") {
        let text = tanda_text::read_file(&path).map_err(|error| (path.clone(), error))?;
        environment.add_env_file(&path.display().to_string(), &text);
    }
    Ok(environment)
}

/// Reads the files that `flag` or RabbitMQ's variables name, and in the image the usual ones.
pub(crate) fn read(
    flag: Option<&Path>,
) -> Result<(RabbitMqFiles, RabbitMqEnvironment), Unreadable> {
    let mut environment = environment()?;
    let mut paths = match flag {
        Some(path) => vec![path.to_owned()],
        None => find(
            &mut environment,
            "CONFIG_FILE",
            &["rabbitmq.conf", "rabbitmq.config"],
        ),
    };
    paths.extend(find(&mut environment, "CONFIG_FILES", &["conf.d"]));
    paths.extend(find(
        &mut environment,
        "ADVANCED_CONFIG_FILE",
        &["advanced.config"],
    ));
    let mut files = Vec::new();
    for path in paths {
        let warnings = &mut environment.warnings;
        for file in expand(&path, warnings).map_err(|error| (path.clone(), error))? {
            let text = read_conf(&file, warnings).map_err(|error| (file.clone(), error))?;
            files.extend(text.map(|it| (file.display().to_string(), it)));
        }
    }
    read_plugins(&mut environment)?;
    let files = RabbitMqFiles {
        memory_bytes: files.first().and_then(|_| memory_bytes()),
        is_in_image: is_in_image(),
        files,
    };
    Ok((files, environment))
}

fn read_plugins(environment: &mut RabbitMqEnvironment) -> Result<(), Unreadable> {
    let Some(path) = find_optional(environment, "ENABLED_PLUGINS_FILE", "enabled_plugins") else {
        return Ok(());
    };
    let name = path.display().to_string();
    match tanda_text::read_file(&path) {
        Ok(text) => environment.plugins_file = Some((name, text)),
        // RabbitMQ would apply this file, and it may restrict access.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err((path, error)),
        Err(error) => environment.warnings.push(format!(
            "{name} has no effect, because it cannot be read: {error}; correct or remove it"
        )),
    }
    Ok(())
}

/// The paths that a variable names, or else those of the `usual` files that exist.
fn find(environment: &mut RabbitMqEnvironment, variable: &str, usual: &[&str]) -> Vec<PathBuf> {
    if let Some((path, source)) = environment.value(variable) {
        let paths = with_extensions(Path::new(path));
        let is_found = |it: &PathBuf| is_there(it) || is_pattern(it);
        if matches!(source, Source::Env(_)) || paths.iter().all(is_found) {
            return paths;
        }
        let warning = missing(source, Path::new(path));
        environment.warnings.push(warning);
    }
    usual.iter().filter_map(|it| in_image(it)).collect()
}

/// Like [`find`], for a file that RabbitMQ skips if it is missing or a directory.
fn find_optional(
    environment: &mut RabbitMqEnvironment,
    variable: &str,
    usual: &str,
) -> Option<PathBuf> {
    let named = environment.value(variable);
    let path = named
        .map(|it| PathBuf::from(it.0))
        .or_else(|| in_image(usual))?;
    let warning = match named {
        Some((_, source)) if !is_there(&path) => missing(source, &path),
        _ if path.is_dir() => skipped_directory(&path),
        _ => return Some(path),
    };
    environment.warnings.push(warning);
    None
}

fn in_image(name: &str) -> Option<PathBuf> {
    Some(Path::new(DIR).join(name)).filter(|it| is_in_image() && is_there(it))
}

/// A file that cannot be examined counts, so that reading it reports the cause.
fn is_there(path: &Path) -> bool {
    !path
        .symlink_metadata()
        .is_err_and(|it| it.kind() == io::ErrorKind::NotFound)
}

fn is_pattern(path: &Path) -> bool {
    path.to_string_lossy().contains(['*', '?', '[', '{']) && !is_there(path)
}

/// RabbitMQ's variable may omit the extension.
fn with_extensions(path: &Path) -> Vec<PathBuf> {
    let mut longer = Vec::from(["conf", "config"].map(|it| path.with_added_extension(it)));
    longer.retain(|it| !path.is_file() && it.exists());
    if longer.is_empty() {
        longer.push(path.to_owned());
    }
    longer
}

/// The file itself, or the `*.conf` files of a directory in the order of their names.
fn expand(path: &Path, warnings: &mut Vec<String>) -> io::Result<Vec<PathBuf>> {
    let has_extension = |it: &Path, name: &str| it.extension().is_some_and(|it| it == name);
    let is_file_name = has_extension(path, "conf") || has_extension(path, "config");
    let dir = match path.parent() {
        Some(parent) if path.ends_with("*.conf") && !is_pattern(parent) => parent,
        _ if is_pattern(path) => {
            let problem = "Tanda reads no other pattern than DIRECTORY/*.conf; name that instead";
            return Err(io::Error::other(problem));
        }
        _ if path.is_dir() && !is_file_name => path,
        _ => return Ok(vec![path.to_owned()]),
    };
    let entries = fs::read_dir(dir)?.map(|it| Ok(it?.path()));
    let mut files = entries.collect::<io::Result<Vec<_>>>()?;
    files.sort();
    for other in files.extract_if(.., |it| !has_extension(it, "conf")) {
        if dir == path && other.is_file() {
            let other = other.display();
            warnings.push(format!(
                "{other} has no effect, because its name does not end in .conf; rename or remove it"
            ));
        }
    }
    Ok(files)
}

/// `None` for an empty directory, which Docker creates for a volume, or for a mounted file that the
/// host lacks.
fn read_conf(path: &Path, warnings: &mut Vec<String>) -> io::Result<Option<String>> {
    if !path.is_dir() {
        return tanda_text::read_file(path).map(Some);
    }
    for entry in fs::read_dir(path)? {
        if entry?.file_name() != "lost+found" {
            return Err(io::Error::other(
                "it is a directory with files; mount one file there, or the directory at conf.d",
            ));
        }
    }
    warnings.push(skipped_directory(path));
    Ok(None)
}

fn missing(source: &Source, path: &Path) -> String {
    let path = path.display();
    format!("{source} names {path}, which does not exist; create the file, or remove the variable")
}

fn skipped_directory(path: &Path) -> String {
    let path = path.display();
    format!(
        "{path} has no effect, because it is a directory; mount a file that the host has, or \
         remove the volume"
    )
}
