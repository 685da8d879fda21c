//! Chooses the image's data directory, if the user names none.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use rustix::fs::{Access, access};
use tanda_runtime::config::{Loaded, RabbitMqEnvironment, Source};

/// The volume that the image declares.
const OWN: &str = "/var/lib/tanda";
const RABBITMQ: &str = "/var/lib/rabbitmq";
const MNESIA: &str = "/var/lib/rabbitmq/mnesia";
/// The directory in a volume at either of those paths.
const IN_VOLUME: &str = "/var/lib/rabbitmq/mnesia/tanda";
/// Where that directory appears after the volume's mount has changed from one path to the other.
const REMOUNTED: [&str; 2] = [
    "/var/lib/rabbitmq/tanda",
    "/var/lib/rabbitmq/mnesia/mnesia/tanda",
];

/// A directory to which one of RabbitMQ's variables moves the data.
struct Moved {
    variable: &'static str,
    root: PathBuf,
}

/// Sets the data directory of a configuration that has none.
pub(crate) fn choose(loaded: &mut Loaded, environment: &RabbitMqEnvironment) -> Result<(), String> {
    let Loaded {
        config,
        origins,
        warnings,
    } = loaded;
    let origin = origins.iter_mut().find(|it| it.0 == "data_dir");
    let Some((_, text, source)) = origin else {
        return Ok(());
    };
    if let Some(Moved { variable, .. }) = Moved::of(environment)
        && (config.ephemeral || *source != Source::Default)
    {
        warnings.push(format!(
            "{variable} has no effect, because data_dir or ephemeral is set; remove one of them"
        ));
    }
    config.data_dir = match &*source {
        _ if config.ephemeral => return Ok(()),
        Source::Default => data_dir(environment, warnings)?,
        // Starting on the file's empty directory would look like a loss of all data.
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
pub(crate) fn data_dir(
    environment: &RabbitMqEnvironment,
    warnings: &mut Vec<String>,
) -> Result<PathBuf, String> {
    let mounts = mount_points()?;
    let is_mounted = (mounts.iter()).any(|it| it == Path::new(RABBITMQ) || it.starts_with(MNESIA));
    let moved = Moved::of(environment);
    let mut candidates = moved.as_ref().map_or_else(Vec::new, Moved::candidates);
    if is_mounted {
        candidates.extend([IN_VOLUME].into_iter().chain(REMOUNTED).map(PathBuf::from));
    } else if moved.is_none() {
        return Ok(OWN.into());
    }
    match (with_data(candidates)?, moved) {
        (found, Some(moved)) => moved.choose(found, &mounts, warnings),
        (None, None) => check_empty(RABBITMQ.as_ref(), 2, IN_VOLUME.into()),
        (Some(path), None) if path == Path::new(OWN) => {
            warnings.push(format!(
                "the volume at {RABBITMQ} is not used, because {OWN} has data; keep a volume there"
            ));
            Ok(path)
        }
        (Some(path), None) => {
            warnings.extend(unread_data(RABBITMQ.as_ref(), 2));
            Ok(path)
        }
    }
}

impl Moved {
    /// `None` if the data is at RabbitMQ's usual place.
    fn of(environment: &RabbitMqEnvironment) -> Option<Self> {
        let variables = ["RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_BASE"].into_iter();
        let mut set = variables.filter_map(|variable| {
            let (root, _) = environment.value(variable.trim_start_matches("RABBITMQ_"))?;
            let root = std::path::absolute(root).ok()?;
            Some(Self { variable, root })
        });
        set.next().filter(|it| it.root != Path::new(MNESIA))
    }

    /// The data directory, and where the data is in a volume that was mounted at a usual path.
    fn candidates(&self) -> Vec<PathBuf> {
        let root = &self.root;
        vec![root.join("tanda"), root.clone(), root.join("mnesia/tanda")]
    }

    fn choose(
        &self,
        found: Option<PathBuf>,
        mounts: &[PathBuf],
        warnings: &mut Vec<String>,
    ) -> Result<PathBuf, String> {
        let Self { variable, root } = self;
        let own = root.join("tanda");
        let path = match found {
            Some(path) if !self.candidates().contains(&path) => {
                let (usual, own) = (path.display(), own.display());
                warnings.push(format!(
                    "{variable} has no effect, because only {usual} has Tanda's data; keep a \
                     volume there, or stop the broker and move that data to {own}"
                ));
                return Ok(path);
            }
            Some(path) => {
                warnings.extend(unread_data(root, 1));
                path
            }
            None => {
                check_empty(root, 1, own).map_err(|problem| format!("{variable}: {problem}"))?
            }
        };
        if !mounts
            .iter()
            .any(|it| it.parent().is_some() && path.starts_with(it))
        {
            warnings.push(format!(
                "{variable} moves the data to {}, which is lost with the container; mount a volume \
                 there",
                path.display()
            ));
        }
        Ok(path)
    }
}

/// The only directory with data, among `candidates` and the image's own.
fn with_data(candidates: Vec<PathBuf>) -> Result<Option<PathBuf>, String> {
    let mut found = has_data(OWN.as_ref())?.then(|| PathBuf::from(OWN));
    let mut unreadable = None;
    for path in candidates {
        match (has_data(&path), &found) {
            (Ok(true), None) => found = Some(path),
            (Ok(true), Some(first)) if !is_same(first, &path) => {
                let (first, second) = (first.display(), path.display());
                return Err(format!(
                    "both {first} and {second} have Tanda's data; set TANDA_DATA_DIR to the one to \
                     use"
                ));
            }
            (Ok(_), _) => {}
            (Err(error), _) => unreadable = unreadable.or(Some(error)),
        }
    }
    // RabbitMQ's volume belongs to another user.
    match unreadable.filter(|_| found.is_none()) {
        Some(error) => Err(format!("{error}. {}", remedy())),
        None => Ok(found),
    }
}

/// One volume may be mounted twice.
fn is_same(first: &Path, second: &Path) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
    id(first).is_some_and(|it| Some(it) == id(second))
}

fn has_data(dir: &Path) -> Result<bool, String> {
    let exists = |name| dir.join(name).try_exists();
    let found = exists("identity").and_then(|it| Ok(it || exists("shard-0")?));
    found.map_err(|error| format!("cannot read {}: {error}", dir.display()))
}

fn mount_points() -> Result<Vec<PathBuf>, String> {
    let mounts = fs::read("/proc/self/mountinfo").map_err(|error| {
        format!("cannot list the container's volumes: {error}; set TANDA_DATA_DIR")
    })?;
    let mounts = String::from_utf8_lossy(&mounts);
    let points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
    Ok(points.map(|it| it.replace("\\040", " ").into()).collect())
}

/// Returns `data_dir` if it can be created, and `root` has no data of RabbitMQ within `depth`.
fn check_empty(root: &Path, depth: u32, data_dir: PathBuf) -> Result<PathBuf, String> {
    let writable = data_dir.ancestors().find(|it| it.exists()).unwrap_or(root);
    let problem = match rabbitmq_data(root, depth) {
        Ok(Some(found)) => format!("{} has RabbitMQ's data", found.display()),
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            format!("cannot read the volume at {}: {error}", root.display())
        }
        Ok(None) | Err(_) => match access(writable, Access::WRITE_OK | Access::EXEC_OK) {
            Ok(()) => return Ok(data_dir),
            Err(error) => format!("cannot write to {}: {error}", writable.display()),
        },
    };
    Err(format!("{problem}. {}", remedy()))
}

fn unread_data(root: &Path, depth: u32) -> Option<String> {
    let found = rabbitmq_data(root, depth).ok()??;
    Some(format!(
        "Tanda does not read RabbitMQ's data in {}",
        found.display()
    ))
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
