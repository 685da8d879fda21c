//! One round of reclaim, which empties some files.
//!
//! For each batch of their live messages, the round searches the queues, copies the contents in log
//! order, and relocates the messages in the order of the search, which rewrites each page once.

use std::collections::BTreeSet;

use tanda_engine::{Moved, SegmentUse, Survivor, SurvivorCursor};
use tanda_wal::{ColdWriter, Disk};

use super::copier::{Copier, CopyWork, Target};
use super::survey::FileUse;
use crate::log_journal::LogJournal;
use crate::machine::Machine;

/// Bounds the memory of a batch to about 10 MiB.
pub(super) const BATCH_MESSAGES: usize = 1 << 16;
/// Messages or lanes per step.
pub(super) const SLICE: u32 = 128;
/// The search may exceed a batch by the messages of one step.
const BATCH_EXCESS: usize = 2048;

pub(super) struct Round<D: Disk> {
    /// The windows of the files to empty.
    pub(super) sources: BTreeSet<u64>,
    /// Their live messages at the start.
    messages: u64,
    /// `None` once the search has ended.
    cursor: Option<SurvivorCursor>,
    /// `None` while a job has the target.
    stage: Option<Stage<D>>,
}

enum Stage<D: Disk> {
    Search(Box<Target<D>>, Vec<Survivor>),
    Copy(Box<Copier<D>>),
    Relocate(Box<Target<D>>, std::vec::IntoIter<Moved>),
}

/// What a step has left for its caller.
pub(super) enum Step<D: Disk> {
    Continue,
    /// The next step needs a page that is being fetched.
    Fetching,
    Job(CopyWork<D>),
}

impl<D: Disk> Round<D> {
    pub(super) fn new(files: &[FileUse], writer: ColdWriter<D>) -> Self {
        let mut round = Self {
            sources: files.iter().flat_map(FileUse::windows).collect(),
            messages: files.iter().map(|it| it.needed.messages).sum(),
            cursor: Some(SurvivorCursor::default()),
            stage: None,
        };
        round.begin_batch(Box::new(Target::new(writer)));
        round
    }

    fn begin_batch(&mut self, target: Box<Target<D>>) {
        let messages = usize::try_from(self.messages).unwrap_or(usize::MAX);
        let found = Vec::with_capacity(messages.min(BATCH_MESSAGES + BATCH_EXCESS));
        self.stage = Some(Stage::Search(target, found));
    }

    pub(super) const fn awaits_job(&self) -> bool {
        self.stage.is_none()
    }

    /// Takes one bounded step, and adds the relocated messages to `copied`.
    pub(super) fn step(
        &mut self,
        state: &mut impl Machine,
        journal: &mut LogJournal<'_, D>,
        copied: &mut SegmentUse,
    ) -> Step<D> {
        match self.stage.take() {
            None => {}
            Some(Stage::Search(target, mut found)) => {
                let has_room = found.len() < BATCH_MESSAGES;
                let Some(cursor) = self.cursor.as_mut().filter(|_| has_room) else {
                    let copier = Copier::new(target, journal.log.reader(), found);
                    return Step::Job(CopyWork::Piece(Box::new(copier)));
                };
                let mut relocator = state.relocator(journal);
                if relocator.survivors_slice(&self.sources, cursor, SLICE, &mut found) {
                    self.end_search();
                }
                self.stage = Some(Stage::Search(target, found));
                if self.cursor.is_some_and(|it| it.is_fetching()) {
                    return Step::Fetching;
                }
            }
            Some(Stage::Copy(copier)) => return Step::Job(CopyWork::Piece(copier)),
            Some(Stage::Relocate(target, moves)) if moves.as_slice().is_empty() => {
                if self.cursor.is_none() {
                    return Step::Job(CopyWork::Close(target));
                }
                self.begin_batch(target);
            }
            Some(Stage::Relocate(target, mut moves)) => {
                let mut relocator = state.relocator(journal);
                let count = relocator.relocate_slice(moves.as_slice(), SLICE as usize);
                for moved in moves.by_ref().take(count) {
                    copied.messages += 1;
                    copied.bytes += u64::from(moved.survivor.len);
                }
                self.stage = Some(Stage::Relocate(target, moves));
                if count == 0 {
                    return Step::Fetching;
                }
            }
        }
        Step::Continue
    }

    pub(super) fn on_copied(&mut self, copier: Box<Copier<D>>) {
        self.stage = Some(if copier.is_done() {
            Stage::Relocate(copier.target, copier.moves.into_iter())
        } else {
            Stage::Copy(copier)
        });
    }

    /// Makes the present batch the last one.
    pub(super) const fn end_search(&mut self) {
        self.cursor = None;
    }

    /// Whether any message has left the files.
    pub(super) fn has_progressed(&self, state: &impl Machine) -> bool {
        let uses = self.sources.iter().map(|it| state.segment_use(*it));
        uses.map(|it| it.messages).sum::<u64>() < self.messages
    }
}
