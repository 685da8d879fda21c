//! Replays damaged or fabricated records. The engine must reject them, or start and serve.
//!
//! The input is a script: settings, then records (`Source`). Invariants:
//!
//! - Always: no panic and no excessive memory or time during replay, startup and serving.
//! - Any prefix of a valid log is accepted, and the engine's invariants hold afterwards.
//!
//! The log verifies checksums, so invalid records can only come from a faulty build. They cannot be
//! fully validated without keeping every message ever seen, so they may produce a meaningless
//! state, but nothing worse.

pub mod base;
pub(crate) mod journal;
mod keys;
mod serve;

use tanda_engine::{Engine, Replica};
use tanda_model::{EngineConfig, Lsn, Millis};

use crate::script::Script;
use journal::MemJournal;
use serve::{Checks, Driver};

/// The source of a record, selected by a byte modulo the number of sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The next records of a valid log: count.
    Next,
    /// Skips the next record.
    Skip,
    /// Any record of that log, out of order: index.
    Any,
    /// The next record with a byte changed: offset, value.
    Change,
    /// The next record with a number overwritten: offset, 8 bytes.
    Number,
    /// The next record truncated: length.
    Cut,
    /// The next record extended: length, bytes.
    Longer,
    /// Raw bytes: length, bytes.
    Raw,
    /// A valid header and raw bytes: kind, queue, length, bytes.
    Made,
    /// The position jumps ahead: `u32`.
    Jump,
}

impl Source {
    pub(crate) const ALL: [Self; 10] = [
        Self::Next,
        Self::Skip,
        Self::Any,
        Self::Change,
        Self::Number,
        Self::Cut,
        Self::Longer,
        Self::Raw,
        Self::Made,
        Self::Jump,
    ];
}

/// Maximum steps per input.
const STEPS_MAX: usize = 200;

/// Settings with small pages.
fn config(bits: u8) -> EngineConfig {
    EngineConfig {
        segment_shift: 12,
        page_messages: 1 + u32::from(bits % 4) * 2,
        lane_hot: u32::from(bits >> 2 & 3) * 4 + 2,
        pageable_hot: u64::from(bits >> 4 & 3) * 3,
        ..EngineConfig::default()
    }
}

/// Runs one input.
///
/// # Panics
/// If the engine violates an invariant.
pub fn run(input: &[u8]) {
    let mut script = Script::new(input);
    let config = config(script.byte());
    let mut replica = Replica::new(config);
    let mut log = Log {
        base: base::records(),
        next: 0,
        at: Lsn(4096),
        is_valid: true,
    };
    for _ in 0..STEPS_MAX {
        if script.is_empty() {
            break;
        }
        if let Err(error) = log.step(&mut script, &mut replica) {
            assert!(!log.is_valid, "a valid log is rejected: {}", error.problem);
            return;
        }
    }
    let mut journal = MemJournal::new(log.at);
    let now = base::END.max(replica.newest_time().min(FAR));
    match Engine::start(replica, now, &mut journal) {
        Ok(engine) => {
            let checks = if log.is_valid {
                Checks::All
            } else {
                Checks::None
            };
            serve::serve(Driver::new(engine, checks, journal, now));
        }
        Err(error) => assert!(!log.is_valid, "a valid log is rejected: {}", error.problem),
    }
}

/// A clock never starts beyond this: a record that claims a later time must not break it.
const FAR: Millis = Millis(1 << 47);

/// The log being replayed.
struct Log<'a> {
    base: &'a [Vec<u8>],
    next: usize,
    at: Lsn,
    /// The records so far are a prefix of the valid log.
    is_valid: bool,
}

impl Log<'_> {
    fn step(
        &mut self,
        script: &mut Script<'_>,
        replica: &mut Replica,
    ) -> Result<(), tanda_model::ReplayError> {
        let at = script.pick(Source::ALL.len());
        let source = Source::ALL.get(at).copied().unwrap_or(Source::Next);
        let record = match source {
            Source::Next => {
                for _ in 0..=script.byte() % 64 {
                    let record = self.take();
                    self.replay(replica, &record)?;
                }
                return Ok(());
            }
            Source::Skip => {
                self.is_valid &= self.take().is_empty();
                return Ok(());
            }
            Source::Jump => {
                self.at.0 += u64::from(script.u32());
                return Ok(());
            }
            Source::Any => {
                let which = script.pick(self.base.len().min(256));
                self.base.get(which).cloned().unwrap_or_default()
            }
            Source::Raw => script.short().to_vec(),
            Source::Made => made(script),
            Source::Change | Source::Number | Source::Cut | Source::Longer => {
                changed(source, self.take(), script)
            }
        };
        self.is_valid = false;
        self.replay(replica, &record)
    }

    fn take(&mut self) -> Vec<u8> {
        let record = self.base.get(self.next).cloned();
        self.next += usize::from(record.is_some());
        record.unwrap_or_default()
    }

    fn replay(
        &mut self,
        replica: &mut Replica,
        record: &[u8],
    ) -> Result<(), tanda_model::ReplayError> {
        if record.is_empty() {
            return Ok(());
        }
        let at = Lsn(self.at.0 + 4);
        self.at.0 = at.0 + record.len() as u64;
        replica.replay(at, record)
    }
}

/// Builds a record from a version 1 header and arbitrary bytes.
fn made(script: &mut Script<'_>) -> Vec<u8> {
    let kind = script.byte() % 24;
    let mut record = vec![kind, 1];
    record.extend_from_slice(&u32::from(script.byte() % 8).to_be_bytes());
    record.extend_from_slice(&[0; 12]);
    record.extend_from_slice(&base::START.0.to_be_bytes());
    record.extend_from_slice(script.short());
    record
}

fn changed(how: Source, mut record: Vec<u8>, script: &mut Script<'_>) -> Vec<u8> {
    let at = script.pick(record.len().min(256));
    match how {
        Source::Number => {
            for (byte, new) in record.iter_mut().skip(at).zip(script.bytes(8)) {
                *byte = *new;
            }
        }
        Source::Cut => record.truncate(at),
        Source::Longer => record.extend_from_slice(script.short()),
        Source::Next
        | Source::Skip
        | Source::Any
        | Source::Change
        | Source::Raw
        | Source::Made
        | Source::Jump => {
            let value = script.byte();
            if let Some(byte) = record.get_mut(at) {
                *byte = value;
            }
        }
    }
    record
}
