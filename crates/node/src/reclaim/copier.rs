//! The background jobs of a round, which copy contents to cold files.

use bytes::Bytes;
use tanda_engine::{Moved, Survivor};
use tanda_model::Lsn;
use tanda_wal::{ColdError, ColdWriter, ColdWritten, Disk, LogReader, ReadError};

/// The cost at which a job ends, in bytes copied.
const PIECE_COST: u64 = 1 << 20;
/// Reading this many dead bytes costs as much as copying one byte.
const SKIPPED_PER_COST: u64 = 8;
/// A gap of up to this size is cheaper to read than to skip with another read.
const GAP_BYTES_MAX: u64 = 32 << 10;
const READ_BYTES_MAX: u64 = 256 << 10;
/// The copies that a round remembers for its later batches, which take 32 bytes each.
const KNOWN_MAX: usize = 1 << 18;

pub(crate) enum CopyWork<D: Disk> {
    Piece(Box<Copier<D>>),
    /// Truncates the round's last cold file, and allows it to be freed.
    Close(Box<Target<D>>),
}

pub(crate) struct CopyOutcome<D: Disk> {
    /// `None` after a close.
    pub(crate) copier: Option<Box<Copier<D>>>,
    pub(crate) written: Result<ColdWritten<D>, ColdError>,
    /// The error of a content that was skipped. It must not keep the other files from being freed.
    pub(crate) unreadable: Option<ReadError>,
    /// The job's work for the rate limit, in bytes copied.
    pub(crate) cost: u64,
}

impl<D: Disk> CopyWork<D> {
    pub(crate) fn run(self) -> CopyOutcome<D> {
        match self {
            Self::Piece(mut copier) => {
                let piece = copier.read_piece();
                CopyOutcome {
                    written: copier.write(&piece),
                    copier: Some(copier),
                    unreadable: piece.unreadable,
                    cost: piece.cost,
                }
            }
            Self::Close(target) => CopyOutcome {
                copier: None,
                written: target.writer.finish(),
                unreadable: None,
                cost: 0,
            },
        }
    }
}

/// The cold files of a round.
pub(crate) struct Target<D: Disk> {
    writer: ColdWriter<D>,
    /// The contents that have a copy, in log order. Other queues may share them.
    known: Vec<Content>,
}

impl<D: Disk> Target<D> {
    pub(super) const fn new(writer: ColdWriter<D>) -> Self {
        Self {
            writer,
            known: Vec::new(),
        }
    }

    fn move_of(&self, survivor: Survivor) -> Option<Moved> {
        let key = (survivor.at, survivor.len);
        let index = self.known.binary_search_by_key(&key, |it| (it.at, it.len));
        let new_at = self.known.get(index.ok()?)?.copy?;
        Some(Moved { survivor, new_at })
    }
}

/// Copies a batch of survivors in log order, so that it reads each file at most once, whatever
/// their queues and pages. A content that several of them share is copied once.
pub(crate) struct Copier<D: Disk> {
    pub(super) target: Box<Target<D>>,
    reader: LogReader<D>,
    /// In scan order. The last job turns them into `moves`.
    survivors: Vec<Survivor>,
    /// The distinct contents without a copy, in log order, from the first job on.
    contents: Vec<Content>,
    /// The number of `contents` that were read.
    next: usize,
    /// The survivors that have durable copies, in scan order.
    pub(super) moves: Vec<Moved>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Content {
    at: Lsn,
    len: u32,
    copy: Option<Lsn>,
}

/// The contents that one job has read.
#[derive(Default)]
struct Piece {
    indices: Vec<usize>,
    bytes: Vec<Bytes>,
    unreadable: Option<ReadError>,
    cost: u64,
}

impl Content {
    const fn of(survivor: &Survivor) -> Self {
        Self {
            at: survivor.at,
            len: survivor.len,
            copy: None,
        }
    }

    fn end(&self) -> u64 {
        self.at.0 + u64::from(self.len)
    }
}

impl<D: Disk> Copier<D> {
    pub(super) const fn new(
        target: Box<Target<D>>,
        reader: LogReader<D>,
        survivors: Vec<Survivor>,
    ) -> Self {
        Self {
            target,
            reader,
            survivors,
            contents: Vec::new(),
            next: 0,
            moves: Vec::new(),
        }
    }

    pub(super) const fn is_done(&self) -> bool {
        self.survivors.is_empty()
    }

    fn read_piece(&mut self) -> Piece {
        if self.contents.is_empty() {
            let is_new = |it: &&Survivor| self.target.move_of(**it).is_none();
            self.contents = self
                .survivors
                .iter()
                .filter(is_new)
                .map(Content::of)
                .collect();
            self.contents.sort_unstable();
            self.contents.dedup();
        }
        let mut piece = Piece::default();
        while piece.cost < PIECE_COST {
            let near = first_read(self.contents.get(self.next..).unwrap_or_default());
            let Some((first, last)) = near.first().zip(near.last()) else {
                break;
            };
            let mut skipped = GAP_BYTES_MAX + last.end() - first.at.0;
            for it in near {
                match self.reader.read_ahead_to(it.at, it.len, Lsn(last.end())) {
                    Ok(bytes) => {
                        piece.indices.push(self.next);
                        piece.bytes.push(bytes);
                    }
                    Err(error) => piece.unreadable = Some(error),
                }
                self.next += 1;
                piece.cost += u64::from(it.len);
                skipped = skipped.saturating_sub(it.len.into());
            }
            piece.cost += skipped / SKIPPED_PER_COST;
        }
        piece
    }

    /// An error ends the batch, but keeps the copies of earlier pieces.
    fn write(&mut self, piece: &Piece) -> Result<ColdWritten<D>, ColdError> {
        let writer = &mut self.target.writer;
        let written = writer.append(&piece.bytes).and_then(|positions| {
            let written = writer.sync()?;
            for (index, at) in piece.indices.iter().zip(positions) {
                if let Some(content) = self.contents.get_mut(*index) {
                    content.copy = Some(at);
                }
            }
            Ok(written)
        });
        if written.is_err() || self.next == self.contents.len() {
            self.end_batch();
        }
        written
    }

    fn end_batch(&mut self) {
        let target = &mut *self.target;
        self.contents.retain(|it| it.copy.is_some());
        target.known.reserve_exact(self.contents.len());
        target.known.append(&mut self.contents);
        target.known.sort_unstable();
        let survivors = core::mem::take(&mut self.survivors).into_iter();
        self.moves = survivors.filter_map(|it| target.move_of(it)).collect();
        target.known.truncate(KNOWN_MAX);
    }
}

/// The first of `contents`, and those that are near enough for the same read.
fn first_read(contents: &[Content]) -> &[Content] {
    let start = contents.first().map_or(0, |it| it.at.0);
    let mut reads = contents
        .chunk_by(|a, b| b.at.0 <= a.end() + GAP_BYTES_MAX && b.end() <= start + READ_BYTES_MAX);
    reads.next().unwrap_or_default()
}
