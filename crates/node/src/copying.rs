//! Executes the copying steps that [`crate::reclaim`] schedules.

use tanda_engine::{SegmentUse, Survivor};
use tanda_wal::{Disk, ReadError};

use crate::Store;
use crate::background::CopyError;
use crate::background::{CopyOutcome, CopyWork};
use crate::log_journal::LogJournal;
use crate::machine::Machine;
use crate::maintenance::is_retained;
use crate::reclaim::{KeptSegment, ReclaimStep};

/// Messages or lanes scanned per slice.
const SLICE: u32 = 128;

impl<D: Disk> Store<D> {
    /// Runs the next step of copying reclaim.
    pub(crate) fn advance_reclaim(&mut self, state: &mut impl Machine) {
        if self.copy.is_some() {
            return;
        }
        let (now, is_full) = (self.now, self.is_full());
        match self.reclaim.next(now) {
            ReclaimStep::Nothing => {}
            // A new cold file takes the space of a whole segment.
            ReclaimStep::Choose if is_full && !self.log.disk_has(self.log.segment_bytes()) => {}
            ReclaimStep::Choose => {
                let kept = self.kept_segments(state);
                self.reclaim.choose(kept, self.snapshots.is_disk_short);
            }
            ReclaimStep::Search(segments, cursor, found) => {
                let mut journal = LogJournal {
                    log: &mut self.log,
                    refused: &mut None,
                    entries: None,
                    pages: &mut self.pages,
                    fetcher: &mut self.fetcher,
                    delivery_journal: &mut self.delivery_journal,
                };
                let list = found.list();
                if state
                    .relocator(&mut journal)
                    .survivors_slice(segments, cursor, SLICE, list)
                {
                    self.reclaim.on_searched(self.log.reader());
                } else if cursor.is_fetching() {
                    self.reclaim.wait_for_page(now);
                }
            }
            ReclaimStep::Copy(found) => {
                let piece = found.take_piece();
                state.relocator(&mut self.journal()).fetch_pages(&piece);
                self.copy_piece(piece);
            }
        }
    }

    fn kept_segments(&self, state: &impl Machine) -> Vec<KeptSegment> {
        let (files, retained) = (self.log.segment_files(), self.oldest_entry_window());
        let kept = files.filter(|file| !file.is_replayed && !is_retained(file, retained));
        kept.map(|file| {
            let windows = file.index..file.index + file.windows;
            let uses = windows.clone().map(|window| state.segment_use(window));
            let needed = uses.fold(SegmentUse::default(), |sum, it| SegmentUse {
                messages: sum.messages + it.messages,
                bytes: sum.bytes + it.bytes,
            });
            KeptSegment {
                windows,
                file_bytes: file.bytes,
                needed,
            }
        })
        .collect()
    }

    /// Queues the next piece for the background thread. An empty piece ends the round, whose
    /// segments then wait for a snapshot.
    fn copy_piece(&mut self, piece: Vec<Survivor>) {
        if piece.is_empty() {
            let begun = self.snapshots.sequence();
            if self.reclaim.end_round(begun) {
                self.snapshots.want();
            }
            self.close_copies();
            return;
        }
        let range = |survivor: &Survivor| (survivor.at, survivor.len);
        let contents = piece.iter().map(range).collect();
        let log = &mut self.log;
        let tools = self
            .reclaim
            .begin_piece(self.now, piece, || log.cold_writer());
        self.copy = tools.map(|(writer, reader)| CopyWork {
            writer,
            reader: Some(reader),
            contents,
        });
    }

    /// Closes the cold file of the finished round.
    fn close_copies(&mut self) {
        self.copy = self.reclaim.take_writer().map(|writer| CopyWork {
            writer,
            reader: None,
            contents: Vec::new(),
        });
    }

    pub(crate) fn on_copied(&mut self, state: &mut impl Machine, outcome: CopyOutcome<D>) {
        let begun = self.snapshots.sequence();
        let was_closing = self.reclaim.on_closed();
        let (positions, written) = match outcome.result {
            Ok(copied) => copied,
            Err(error) => {
                if matches!(error, CopyError::Read(ReadError::Corrupt(_))) {
                    self.damage.get_or_insert_with(|| error.to_string());
                }
                self.reclaim
                    .on_failed(self.now, begun, outcome.writer, error.to_string());
                self.close_copies();
                return;
            }
        };
        self.log.add_cold(written);
        if was_closing {
            // The file's messages may have been settled meanwhile.
            self.sweep_soon();
            return;
        }
        let moved = self
            .reclaim
            .on_copied(outcome.writer, outcome.reader, positions);
        let new = moved.iter().map(|it| self.log.segment_of(it.new_at).0);
        // If all copied messages were settled or moved meanwhile, the engine never reports these
        // windows as empty.
        let end = self.state_end();
        for window in new {
            self.emptied.insert(window, end);
        }
        self.sweep_once_durable.get_or_insert(end);
        state.relocator(&mut self.journal()).relocate(&moved);
    }

    /// When the next step of reclaim is due.
    pub(crate) fn reclaim_deadline(&self) -> Option<tanda_model::Millis> {
        if self.copy.is_some() {
            return None;
        }
        let has_kept = self.log.claimed_start() > tanda_wal::Lsn(0)
            && self.log.segment_files().any(|file| !file.is_replayed);
        has_kept.then(|| self.reclaim.next_deadline()).flatten()
    }

    /// The oldest segment that is kept although recovery does not replay it.
    pub(crate) fn oldest_kept(&self) -> Option<u64> {
        let mut files = self.log.segment_files();
        let file = files.find(|file| !file.is_replayed && !file.is_cold)?;
        Some(file.index)
    }
}
