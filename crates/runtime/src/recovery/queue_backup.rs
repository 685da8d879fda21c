//! Reads one queue's messages from a backup file, for `tanda queue restore` (ADR 40).
//!
//! A backup lists messages in any order. This module sorts an index of them by position, and reads
//! each message again when its turn comes.

use std::{
    fs::File,
    io::{BufReader, Seek},
    os::unix::fs::FileExt,
};

use tanda_engine::{QueueFinder, SavedItem, SavedMessageBatch, SavedQueue};
use tanda_model::{MessageId, ReplayError, WallOffset};
use tanda_node::{ClockAnchor, StreamError, StreamReader};

use super::restore::open;

/// The selected messages of a verified backup.
#[derive(Debug)]
pub struct QueueBackup {
    file: File,
    /// When the backup began, in Unix milliseconds.
    pub taken_at_ms: u64,
    clock: WallOffset,
    /// The next message is last.
    messages: Vec<Extent>,
    /// Sorted by ID.
    dedup_keys: Vec<(MessageId, u128)>,
}

/// The messages to read.
#[derive(Clone, Copy, Debug)]
pub struct Selection<'a> {
    /// The name of the queue's virtual host.
    pub vhost: &'a str,
    /// The queue's name.
    pub queue: &'a str,
    /// `None` selects all fairness keys.
    pub fairness_key: Option<&'a str>,
}

/// Why a queue cannot be read from a backup.
#[derive(Debug, thiserror::Error)]
pub enum QueueBackupError {
    /// The file is damaged or unreadable.
    #[error(transparent)]
    Stream(#[from] StreamError),
    /// An intact record is invalid for this build.
    #[error("this release cannot read a record ({}); use the release that wrote it", .0.problem)]
    Record(ReplayError),
}

/// Where a message is in the file.
#[derive(Debug)]
struct Extent {
    position: u64,
    offset: u64,
    len: u32,
    checksum: u32,
}

impl QueueBackup {
    /// Verifies the whole file. Returns `None` if it lacks the queue.
    ///
    /// # Errors
    /// See [`QueueBackupError`].
    pub fn open(file: File, selection: Selection<'_>) -> Result<Option<Self>, QueueBackupError> {
        // The messages of a dead-letter queue can precede its name.
        let Some(queue) = find(&file, selection)? else {
            return Ok(None);
        };
        let mut reader = read_from_start(&file)?;
        let mut backup = Self {
            file: file.try_clone().map_err(StreamError::Io)?,
            taken_at_ms: reader.header().taken_at_ms,
            clock: WallOffset::ZERO,
            messages: Vec::new(),
            dedup_keys: Vec::new(),
        };
        while let Some((offset, record)) = reader.next_with_offset()? {
            if let Some(anchor) = ClockAnchor::from_record(record) {
                backup.clock = WallOffset::between(anchor.engine, anchor.machine.wall);
                continue;
            }
            for item in queue.items(record).map_err(QueueBackupError::Record)? {
                match item {
                    SavedItem::DedupKey(id, key) => backup.dedup_keys.push((id, key)),
                    SavedItem::Message { key, .. }
                        if selection.fairness_key.is_some_and(|it| it != key) => {}
                    SavedItem::Message {
                        position, image, ..
                    } => backup.messages.push(Extent {
                        position,
                        offset: offset + image.start as u64,
                        len: u32::try_from(image.len()).unwrap_or(u32::MAX),
                        checksum: crc32c::crc32c(record.get(image).unwrap_or_default()),
                    }),
                }
            }
        }
        (backup.messages).sort_unstable_by_key(|it| std::cmp::Reverse(it.position));
        backup.dedup_keys.sort_unstable();
        Ok(Some(backup))
    }

    /// The number of messages that no batch has taken yet.
    #[must_use]
    pub const fn remaining(&self) -> u64 {
        self.messages.len() as u64
    }

    /// Encodes the next messages for the restore route.
    ///
    /// # Errors
    /// The file cannot be read, or has changed.
    pub fn next_batch(&mut self) -> Result<Vec<u8>, QueueBackupError> {
        let mut batch = SavedMessageBatch::new(self.clock);
        let mut image = Vec::new();
        for _ in 0..SavedMessageBatch::MESSAGES_MAX {
            let Some(extent) = self.messages.pop_if(|_| !batch.is_full()) else {
                break;
            };
            let at = extent.offset;
            image.resize(extent.len as usize, 0);
            (self.file.read_exact_at(&mut image, at)).map_err(StreamError::Io)?;
            if crc32c::crc32c(&image) != extent.checksum {
                let problem = "the file has changed since it was verified";
                return Err(StreamError::Damaged { at, problem }.into());
            }
            let pushed = batch.push(&image, |id| self.dedup_key_of(id));
            pushed.map_err(QueueBackupError::Record)?;
        }
        Ok(batch.into_bytes())
    }

    fn dedup_key_of(&self, id: MessageId) -> Option<u128> {
        let at = self.dedup_keys.binary_search_by_key(&id, |(id, _)| *id);
        self.dedup_keys.get(at.ok()?).map(|(_, key)| *key)
    }
}

fn find(file: &File, selection: Selection<'_>) -> Result<Option<SavedQueue>, QueueBackupError> {
    let mut finder = QueueFinder::new(selection.vhost, selection.queue);
    let mut reader = read_from_start(file)?;
    while let Some(record) = reader.next_record()? {
        if ClockAnchor::from_record(record).is_none()
            && let Some(queue) = finder.push(record).map_err(QueueBackupError::Record)?
        {
            return Ok(Some(queue));
        }
    }
    Ok(None)
}

fn read_from_start(mut file: &File) -> Result<StreamReader<BufReader<&File>>, StreamError> {
    file.rewind().map_err(StreamError::Io)?;
    open(BufReader::new(file))
}
