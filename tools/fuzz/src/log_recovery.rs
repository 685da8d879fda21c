//! Writes a log, damages its files and reopens it. Recovery must fail or return only what was
//! written.
//!
//! The input is a script of two parts: writes with crashes and restarts (`Write`), then damage
//! (`damage::Damage`). Invariants:
//!
//! - Always: no panic, the replayed records are a contiguous run of the written ones, and the log
//!   accepts new records.
//! - If one location in one file is damaged, recovery fails or loses nothing below the proven end.
//!   More damage may destroy both a record and its proof.
//! - If only names changed, every durable record is recovered.

mod written;

use tanda_wal::OpenError;

use crate::damage::{self, Harm};
use crate::script::Script;
use written::{Written, open};

/// A step of the first part, selected by a byte modulo the number of steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Write {
    /// Appends a record: `u16` length.
    Append,
    /// Appends a record and flushes.
    Commit,
    /// Flushes.
    Flush,
    /// Writes the idle marker.
    Idle,
    /// Loses power during a flush: number of disk calls before.
    Crash,
    /// Kills the process.
    Kill,
    /// Advances the start of the log: record index.
    Start,
    /// Begins the second part.
    End,
}

impl Write {
    pub(crate) const ALL: [Self; 8] = [
        Self::Append,
        Self::Commit,
        Self::Flush,
        Self::Idle,
        Self::Crash,
        Self::Kill,
        Self::Start,
        Self::End,
    ];
}

/// Maximum write steps per input.
const WRITES_MAX: usize = 60;

/// Runs one input.
///
/// # Panics
/// If recovery violates an invariant.
pub fn run(input: &[u8]) {
    let mut script = Script::new(input);
    let written = write(&mut script);
    let disk = written.files();
    let harm = damage::harm(&disk, &mut script);
    match open(&disk, written.from()) {
        Ok((log, replayed)) => {
            let run = written.run_of(&replayed);
            written.check_complete(&run, harm);
            written.check_still_usable(&disk, log, &replayed);
        }
        Err(error) => {
            assert!(harm > Harm::Names, "only names changed: {error}");
            let is_disk = matches!(error, OpenError::Disk(_));
            assert!(!is_disk, "no disk call failed: {error}");
        }
    }
}

/// The first part. The log is closed at its end, as if the process had been killed.
fn write(script: &mut Script<'_>) -> Written {
    let mut written = Written::new(u64::from(script.byte()));
    for _ in 0..WRITES_MAX {
        if script.is_empty() {
            break;
        }
        let at = script.pick(Write::ALL.len());
        match Write::ALL.get(at).copied().unwrap_or(Write::End) {
            Write::Append => written.append(script.u16()),
            Write::Commit => {
                written.append(script.u16());
                written.flush();
            }
            Write::Flush => written.flush(),
            Write::Idle => written.idle(),
            Write::Crash => written.crash(u64::from(script.byte() % 16)),
            Write::Kill => written.kill(),
            Write::Start => written.set_start(script.u16()),
            Write::End => break,
        }
    }
    written
}
