//! Checks of the data directory and its volume.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{self, Path, PathBuf},
    time::{Duration, Instant},
};

use tanda_runtime::{
    config::Config,
    host::platform,
    storage::{data_dir, disk::DirLock, volume::Layout},
};

use super::{Level, Report};

const SYNCS: usize = 21;
/// A client that waits for each confirm sends fewer than 100 messages a second beyond this.
const SLOW_SYNC: Duration = Duration::from_millis(10);

/// A data directory that a broker can use.
pub(super) struct Storage {
    /// The directory, or its nearest ancestor if it does not exist yet.
    existing: PathBuf,
    pub(super) layout: Layout,
    /// Whether a broker holds the directory's lock.
    pub(super) is_in_use: bool,
}

impl Storage {
    /// Returns `None` if the directory is unusable.
    pub(super) fn check(config: &Config, report: &mut Report) -> Option<Self> {
        let path = if config.ephemeral {
            let text = "ephemeral is set, so all data is deleted when the broker stops";
            report.add(Level::Warning, "data_dir", text);
            std::env::temp_dir().join("tanda-ephemeral")
        } else {
            config.data_dir.clone()
        };
        let checked = Self::examine(&path, report);
        checked
            .inspect_err(|problem| report.add(Level::Error, "data_dir", problem))
            .ok()
    }

    fn examine(path: &Path, report: &mut Report) -> Result<Self, String> {
        let path = path::absolute(path).map_err(|error| format!("data_dir is invalid: {error}"))?;
        let existing = path.ancestors().find(|it| it.exists()).unwrap_or(&path);
        let sync = median_sync(existing).map_err(|error| {
            format!(
                "cannot write to {}: {error}; check that it is a directory that the broker's user \
                 owns, or choose another data_dir",
                existing.display()
            )
        })?;
        let layout = data_dir::layout_at(&path, existing).map_err(|error| error.to_string())?;
        let lock = DirLock::take(&path);
        let is_in_use = lock.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        let state = match (is_in_use, existing == path) {
            (true, _) => "is in use by a running broker",
            (false, true) => "is writable",
            (false, false) => "does not exist yet, and can be created",
        };
        report.pass("data_dir", format!("{} {state}", path.display()));
        check_file_system(existing, report);
        check_sync(sync, report);
        Ok(Self {
            existing: existing.to_owned(),
            layout,
            is_in_use,
        })
    }

    /// Compares the free space with the thresholds of a fitted `config`.
    pub(super) fn check_space(&self, config: &Config, report: &mut Report) {
        let space = rustix::fs::statvfs(&self.existing).ok();
        let Some(space) = space.filter(|it| it.f_blocks > 0) else {
            let text = "the file system does not report its size, so the disk alarm cannot work";
            return report.add(Level::Warning, "disk_space", text);
        };
        let free = space.f_bavail.saturating_mul(space.f_frsize);
        let alarm = config.disk_alarm.0;
        let (level, advice) = match free {
            free if free <= alarm => (Level::Error, "; free space, or enlarge the volume"),
            free if free / 2 <= alarm => (Level::Warning, "; free space soon"),
            _ => (Level::Ok, ""),
        };
        let (free, alarm) = (free >> 20, alarm >> 20);
        let text = format!("{free} MiB are free, and publishers block below {alarm} MiB{advice}");
        report.add(level, "disk_space", text);
    }
}

fn check_file_system(path: &Path, report: &mut Report) {
    let files = fs::read_dir(path.join("shard-0")).into_iter().flatten();
    let mut files = files.flatten().map(|it| it.path());
    if let Some(file) = files.find(|it| platform::is_copied_on_write(it)) {
        let text = format!(
            "Btrfs copies {} on each write, so consumers can stop on a full volume; restore a \
             backup into a new data directory, whose files have the attribute No_COW",
            file.display()
        );
        report.add(Level::Warning, "file_system", text);
    }
    let Some(name) = platform::file_system_name(path) else {
        return;
    };
    let risk = match name {
        "overlayfs" => "its data is lost when the container is replaced",
        "ZFS" => {
            let text = "data_dir is on ZFS, which cannot preallocate, so consumers can stop on a \
                full pool; give the dataset a reservation";
            return report.add(Level::Warning, "file_system", text);
        }
        "NFS" => "a confirm is only as durable as the server's export options",
        _ => "its data is lost when the machine restarts",
    };
    let text = format!("data_dir is on {name}, so {risk}; use a volume on a block device");
    report.add(Level::Warning, "file_system", text);
}

fn check_sync(sync: Duration, report: &mut Report) {
    let text = format!("a write and sync takes {:.2} ms", sync.as_secs_f64() * 1e3);
    if sync > SLOW_SYNC {
        let advice = "every confirm waits that long; use an SSD, or keep many messages in flight";
        report.add(Level::Warning, "disk_sync", format!("{text}, and {advice}"));
    } else {
        report.pass("disk_sync", text);
    }
}

/// The median time to write and sync one block of a file in `dir`.
fn median_sync(dir: &Path) -> io::Result<Duration> {
    let path = dir.join(format!(".tanda-doctor-{}", std::process::id()));
    let file = File::create_new(&path)?;
    // Unlinked at once, so that an interrupted check leaves nothing behind.
    fs::remove_file(&path)?;
    let mut times = [Duration::ZERO; SYNCS];
    for time in &mut times {
        let began = Instant::now();
        file.write_all_at(&[1; 4096], 0)?;
        file.sync_data()?;
        *time = began.elapsed();
    }
    Ok(*times.select_nth_unstable(SYNCS / 2).1)
}
