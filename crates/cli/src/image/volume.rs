//! Chooses the image's data directory, if the user names none.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use rustix::fs::{Access, access};
use tanda_server::config::{Loaded, Source};

/// The volume that the image declares.
const OWN: &str = "/var/lib/tanda";
const RABBITMQ: &str = "/var/lib/rabbitmq";
const MNESIA: &str = "/var/lib/rabbitmq/mnesia";
/// The directory in a volume at either of those paths.
const IN_VOLUME: &str = "/var/lib/rabbitmq/mnesia/tanda";
/// Where that directory appears after the volume's mount has changed from one path to the other.
const MOVED: [&str; 2] = [
    "/var/lib/rabbitmq/tanda",
    "/var/lib/rabbitmq/mnesia/mnesia/tanda",
];

/// Sets the data directory of a configuration that has none.
pub(crate) fn choose(loaded: &mut Loaded) -> Result<(), String> {
    let Loaded {
        config,
        origins,
        warnings,
    } = loaded;
    let origin = origins.iter_mut().find(|it| it.0 == "data_dir");
    let Some((_, text, source)) = origin.filter(|_| !config.ephemeral) else {
        return Ok(());
    };
    config.data_dir = match &*source {
        Source::Default => data_dir(warnings)?,
        // The images up to 0.1.4 overrode the file with a variable.
        Source::File(file) if !has_data(&config.data_dir)? && has_data(OWN.as_ref())? => {
            warnings.push(format!(
                "data_dir in {file} is not used, because only {OWN} has data; move the data, or \
                 set TANDA_DATA_DIR"
            ));
            OWN.into()
        }
        Source::File(_) | Source::Env(_) | Source::Flag(_) => return Ok(()),
    };
    (*text, *source) = (config.data_dir.display().to_string(), Source::Default);
    Ok(())
}

/// Fails wherever the broker would start empty beside data, or lose its jobs with the container.
pub(crate) fn data_dir(warnings: &mut Vec<String>) -> Result<PathBuf, String> {
    if !is_mounted()? {
        return Ok(OWN.into());
    }
    let has_own = has_data(Path::new(OWN))?;
    let mut with_data = Vec::from_iter(has_own.then_some(OWN));
    for path in [IN_VOLUME].into_iter().chain(MOVED) {
        match has_data(Path::new(path)) {
            Ok(true) => with_data.push(path),
            Ok(false) => {}
            // RabbitMQ's volume belongs to another user.
            Err(_) if has_own => {}
            Err(error) => return Err(format!("{error}. {}", remedy())),
        }
    }
    match with_data.as_slice() {
        [] => check_empty().map(|()| IN_VOLUME.into()),
        [OWN] => {
            warnings.push(format!(
                "the volume at {RABBITMQ} is not used, because {OWN} has data; keep a volume there"
            ));
            Ok(OWN.into())
        }
        [path] => {
            if let Ok(Some(found)) = rabbitmq_data(Path::new(RABBITMQ), 2) {
                let found = found.display();
                warnings.push(format!("Tanda does not read RabbitMQ's data in {found}"));
            }
            Ok(path.into())
        }
        [first, second, ..] => Err(format!(
            "both {first} and {second} have Tanda's data; set TANDA_DATA_DIR to the one to use"
        )),
    }
}

fn has_data(dir: &Path) -> Result<bool, String> {
    let exists = |name| dir.join(name).try_exists();
    let found = exists("identity").and_then(|it| Ok(it || exists("shard-0")?));
    found.map_err(|error| format!("cannot read {}: {error}", dir.display()))
}

fn is_mounted() -> Result<bool, String> {
    let mounts = fs::read("/proc/self/mountinfo").map_err(|error| {
        format!("cannot list the container's volumes: {error}; set TANDA_DATA_DIR")
    })?;
    let mounts = String::from_utf8_lossy(&mounts);
    let mut points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
    Ok(points.any(|it| it == RABBITMQ || Path::new(it).starts_with(MNESIA)))
}

fn check_empty() -> Result<(), String> {
    let writable = [IN_VOLUME, MNESIA].into_iter().map(Path::new);
    let writable = writable.chain([Path::new(RABBITMQ)]).find(|it| it.exists());
    let writable = writable.unwrap_or_else(|| Path::new(RABBITMQ));
    let problem = match rabbitmq_data(Path::new(RABBITMQ), 2) {
        Ok(Some(found)) => format!("{} has RabbitMQ's data", found.display()),
        Err(error) => format!("cannot read the volume at {RABBITMQ}: {error}"),
        Ok(None) => match access(writable, Access::WRITE_OK | Access::EXEC_OK) {
            Ok(()) => return Ok(()),
            Err(error) => format!("cannot write to {}: {error}", writable.display()),
        },
    };
    Err(format!("{problem}. {}", remedy()))
}

/// The directory of a RabbitMQ node, which is named `NAME@HOST`.
fn rabbitmq_data(dir: &Path, depth: u32) -> io::Result<Option<PathBuf>> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.find('@').is_some_and(|at| at > 0) || name == "msg_stores" {
            return Ok(Some(entry.path()));
        }
        let is_searched = depth > 1 && name != "lost+found" && entry.file_type()?.is_dir();
        if is_searched && let Some(found) = rabbitmq_data(&entry.path(), depth - 1)? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn remedy() -> String {
    let user = rustix::process::getuid().as_raw();
    format!(
        "Give Tanda a new volume, or an empty directory that user {user} owns. To keep RabbitMQ's \
         queues and messages, run it on its volume beside Tanda, and use `tanda migrate`"
    )
}
