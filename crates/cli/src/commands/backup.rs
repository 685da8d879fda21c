//! `tanda backup` and `tanda restore`.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, BufReader, Read, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use clap::Args;
use serde_json::json;
use tanda_runtime::recovery::restore::{self, OmittedKey, check_backup};

use crate::{
    connect::{Target, credentials::UnusedKeyArgs},
    failure::Failure,
    output::done,
    text::{grouped, note},
};

/// Applies to the start of the download and to each chunk.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(150);
/// How long the command waits for another backup. The broker needs a moment to end one whose
/// client has gone.
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);
const BUSY_PAUSE: Duration = Duration::from_millis(250);
/// Every release uses one error code for all refusals of a backup.
const BUSY_TEXT: &str = "another backup is in progress";

#[derive(Args, Debug)]
#[command(
    after_help = "The broker keeps running during the backup. The file contains everything \
         that was confirmed when the command started. It appears only after it is complete and \
         verified."
)]
pub(crate) struct BackupArgs {
    /// File to write; it must not exist
    file: PathBuf,
}

#[derive(Args, Debug)]
#[command(after_help = "Then start the broker with this --data-dir.")]
pub(crate) struct RestoreArgs {
    /// Backup file to restore, or - for standard input
    file: PathBuf,
    /// Data directory to fill; it must be missing or empty, or hold an unfinished restore
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    #[command(flatten)]
    _key: UnusedKeyArgs,
}

pub(crate) async fn backup(args: BackupArgs, target: Target) -> Result<(), Failure> {
    let partial = partial_path(&args.file);
    if args.file.exists() {
        return Err(Failure::Usage(format!(
            "{} exists; choose a new file name",
            args.file.display()
        )));
    }
    let mut api = target.http()?;
    api.set_timeout(DOWNLOAD_TIMEOUT);
    let mut file = create_partial(&partial)
        .map_err(|error| Failure::io(format!("create {}", partial.display()), error))?;
    let written = write(&api, &mut file, &partial, &args.file).await;
    if written.is_err() {
        // This command created the file, so it is safe to remove.
        drop(fs::remove_file(&partial));
    }
    let (records, bytes) = written?;
    let file = args.file.display().to_string();
    let document = json!({ "file": file, "records": records, "bytes": bytes });
    let text = format!("{} bytes in {}", grouped(bytes), args.file.display());
    done(target.json, &document, &text)
}

/// Replaces the file of an interrupted backup. A running backup has locked its file.
fn create_partial(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).mode(0o600);
    if fs::symlink_metadata(path).is_ok_and(|it| it.is_file()) {
        let _stale = lock(options.open(path)?, path)?;
        fs::remove_file(path)?;
    }
    lock(options.create_new(true).open(path)?, path)
}

fn lock(file: File, path: &Path) -> io::Result<File> {
    // A file system without locks can still store a backup.
    let is_held = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    if is_held || file.metadata()?.ino() != fs::metadata(path)?.ino() {
        let text = "another backup is writing it; wait for that, or choose another file name";
        return Err(io::Error::other(text));
    }
    Ok(file)
}

/// Downloads, verifies and renames the backup. Returns its record and byte counts.
async fn write(
    api: &crate::connect::HttpClient,
    file: &mut File,
    partial: &Path,
    path: &Path,
) -> Result<(u64, u64), Failure> {
    let failed = |action: &str| {
        let action = format!("{action} {}", partial.display());
        move |error| Failure::io(action, error)
    };
    let bytes = download(api, file).await?;
    file.sync_all().map_err(failed("write"))?;
    let again = File::open(partial).map_err(failed("read"))?;
    let checked = check_backup(BufReader::new(again));
    let records = checked.map_err(|error| {
        Failure::Refused(format!(
            "the backup cannot be used: {error}; check the broker's log for the cause"
        ))
    })?;
    fs::rename(partial, path).map_err(failed("rename"))?;
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    File::open(parent.unwrap_or_else(|| Path::new(".")))
        .and_then(|parent| parent.sync_all())
        .map_err(failed("sync the directory of"))?;
    Ok((records, bytes))
}

async fn download(api: &crate::connect::HttpClient, file: &mut File) -> Result<u64, Failure> {
    let start = Instant::now();
    loop {
        let mut bytes = 0;
        let take = &mut |piece: &[u8]| {
            bytes += piece.len() as u64;
            file.write_all(piece)
        };
        match api.download("/api/tanda/backup", take).await {
            Err(Failure::Refused(text))
                if text.contains(BUSY_TEXT) && start.elapsed() < BUSY_TIMEOUT =>
            {
                tokio::time::sleep(BUSY_PAUSE).await;
            }
            result => return result.map(|()| bytes),
        }
    }
}

fn partial_path(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".partial");
    PathBuf::from(name)
}

pub(crate) fn restore(args: &RestoreArgs, json: bool) -> Result<(), Failure> {
    let file: Box<dyn Read> = if args.file == Path::new("-") {
        Box::new(io::stdin())
    } else {
        let failed = |error| Failure::io(format!("open {}", args.file.display()), error);
        Box::new(File::open(&args.file).map_err(failed)?)
    };
    let (restored, omitted) = restore::restore(BufReader::new(file), &args.data_dir)
        .map_err(|error| Failure::Refused(error.to_string()))?;
    let mut omitted_keys = Vec::new();
    for OmittedKey { vhost, name } in omitted {
        note(format_args!(
            "warning: key {name:?} in virtual host {vhost:?} changed during the backup, so an \
             incomplete or older copy of it was left out; check that key after the start"
        ));
        omitted_keys.push(json!({ "vhost": vhost, "name": name }));
    }
    let dir = args.data_dir.display().to_string();
    let document = json!({
        "data_dir": dir,
        "records": restored.records,
        "bytes": restored.bytes,
        "taken_at_ms": restored.header.taken_at_ms,
        "omitted_keys": omitted_keys,
    });
    let text = format!("{} bytes restored in {dir}", grouped(restored.bytes));
    done(json, &document, &text)
}
