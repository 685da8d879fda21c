//! Compaction, which erases finished messages and schedules from all files of a store (ADR 38).
//!
//! It uses the ordinary rounds and snapshots, and stores no state. A crash therefore only ends it.

use tanda_engine::snapshot_record;
use tanda_model::{Lsn, Millis};
use tanda_wal::{Disk, DiskError, ObsoleteFiles, Renewal};

use crate::machine::Machine;
use crate::pages::Erased;
use crate::reclaim::survey::{FileUse, Survey, first_round};
use crate::{Entries, Store};

/// Interval between surveys during a compaction.
const SURVEY_MS: u64 = 100;

/// What a compaction is doing. A node reports the lowest stage of its groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CompactionStage {
    /// A backup or a snapshot for another node still reads the old files.
    AwaitingBackup,
    /// A queue is moving to or from this group.
    AwaitingMove,
    /// Other members still need entries in the old files.
    AwaitingPeers,
    /// The store is catching up, or beginning a new segment.
    Starting,
    /// The live contents are being copied out of the old files.
    Copying,
    /// The unused parts of the pages and snapshots are being overwritten.
    Erasing,
    /// No file holds what had gone at the start.
    Done,
}

/// The progress of a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionProgress {
    /// What the compaction is doing.
    pub stage: CompactionStage,
    /// Live bytes that are still to be copied.
    pub remaining_bytes: u64,
}

impl From<CompactionStage> for CompactionProgress {
    fn from(stage: CompactionStage) -> Self {
        Self {
            stage,
            remaining_bytes: 0,
        }
    }
}

/// The progress of a compaction, or why it has failed.
pub type CompactionStatus = Result<CompactionProgress, String>;

/// The newest compaction of a store.
#[derive(Default)]
pub(crate) struct Compaction {
    /// `None` unless it is running.
    step: Option<Step>,
    status: Option<CompactionStatus>,
    /// The counts of [`Compactor::failures`] at the start.
    failures: [u64; 3],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    AwaitMoves,
    /// The records before this position, and the running round, must not reach a new file.
    AwaitWrites(Lsn),
    Renew,
    /// A snapshot at or after this position ends the replay of obsolete files.
    Copy(Lsn),
    /// The next slot is erased at this time.
    ErasePages(Millis),
    /// A snapshot after this one syncs the erased slots.
    EraseSnapshots(u64),
    /// The job that removes the last files is due.
    Remove,
    Removing,
}

impl Compaction {
    pub(crate) const fn is_running(&self) -> bool {
        self.step.is_some()
    }

    pub(crate) const fn next_deadline(&self) -> Option<Millis> {
        if let Some(Step::ErasePages(at)) = self.step {
            Some(at)
        } else {
            None
        }
    }
}

/// Runs the compaction of a [`Store`].
pub struct Compactor<'a, D: Disk>(pub(crate) &'a mut Store<D>);

impl<D: Disk> Compactor<'_, D> {
    /// Begins to erase what the state no longer holds. A running compaction starts again.
    pub fn begin(&mut self) {
        self.0.log.end_renewal();
        self.0.compaction = Compaction {
            step: Some(Step::AwaitMoves),
            status: Some(Ok(CompactionStage::Starting.into())),
            failures: self.failures().map(|(count, _)| count),
        };
        self.0.reclaim.survey_by(self.0.now);
    }

    /// The status of the newest compaction; `None` if none has begun since the store was opened.
    #[must_use]
    pub fn status(&self) -> Option<CompactionStatus> {
        match self.0.failed().filter(|_| self.0.compaction.is_running()) {
            Some(cause) => Some(Err(format!("the log has failed: {cause}"))),
            None => self.0.compaction.status.clone(),
        }
    }

    /// Takes the steps that are due. Returns the files that the next round should empty.
    pub(crate) fn run(
        &mut self,
        state: &mut impl Machine,
        survey: Option<&Survey>,
    ) -> Vec<FileUse> {
        let Some(step) = self.0.compaction.step else {
            return Vec::new();
        };
        if let Some(problem) = self.problem() {
            self.end(Err(problem));
            return Vec::new();
        }
        let now = self.0.now;
        self.0.reclaim.survey_by(now.after_ms(SURVEY_MS));
        let mut files = Vec::new();
        let next = match (step, survey) {
            (Step::ErasePages(at), _) if at <= now => self.erase_page(),
            (Step::Renew, _) => self.enter_new_segment(),
            (Step::AwaitMoves, Some(_)) => self.await_moves(state),
            (Step::AwaitWrites(end), Some(_)) => self.await_writes(end),
            (Step::Copy(cut), Some(survey)) => self.copy(cut, survey, &mut files),
            (Step::EraseSnapshots(after), Some(_)) => self.erase_snapshots(after),
            _ => None,
        };
        let step = next.unwrap_or(step);
        self.0.compaction.step = Some(step);
        if let Some(survey) = survey {
            self.0.compaction.status = Some(Ok(self.progress(step, survey)));
        }
        files
    }

    fn await_moves(&mut self, state: &mut impl Machine) -> Option<Step> {
        let is_exact = self.0.entries().is_none_or(Entries::is_stable)
            && !state.relocator(&mut self.0.journal()).has_unserved_copy();
        is_exact.then(|| Step::AwaitWrites(self.0.end()))
    }

    fn await_writes(&mut self, end: Lsn) -> Option<Step> {
        (self.0.durable() >= end && self.0.reclaim.is_idle()).then(|| {
            self.0.log.begin_renewal();
            self.0.pages.begin_erasing();
            self.0.snapshots.begin_erasing();
            Step::Renew
        })
    }

    /// A snapshot can only be at the position of a record, so this appends one without an effect.
    fn enter_new_segment(&mut self) -> Option<Step> {
        matches!(self.0.log.renewal(), Renewal::Begun).then(|| {
            let sequence = self.0.published_snapshot().map_or(0, |it| it.sequence);
            let appended = self
                .0
                .log
                .append_uncached(&snapshot_record(Millis(0), sequence));
            self.0.on_appended(appended);
            Step::Copy(self.0.end())
        })
    }

    fn copy(&mut self, cut: Lsn, survey: &Survey, files: &mut Vec<FileUse>) -> Option<Step> {
        if self.0.log.obsolete_files().is_some() && self.0.reclaim.is_idle() {
            return Some(Step::ErasePages(self.0.now.after_ms(1)));
        }
        if self.0.published_snapshot().is_none_or(|it| it.at < cut) {
            if self.0.state_end() >= cut {
                self.want_snapshot();
            }
            return None;
        }
        let has_emptied = obsolete(survey).any(FileUse::is_emptied);
        // Copies take their space twice until a snapshot.
        let must_wait = has_emptied && self.0.reclaim.space.is_urgent;
        if !must_wait {
            let occupied = survey.occupied().filter(|it| it.file.is_obsolete);
            *files = first_round(occupied, self.0.reclaim.round_bytes(survey));
        }
        if has_emptied && files.is_empty() && self.0.reclaim.is_idle() {
            self.want_snapshot();
        }
        None
    }

    /// The rounds have rewritten every older page, unless all its contents were still unflushed.
    fn erase_page(&mut self) -> Option<Step> {
        Some(match self.0.pages.erase_next() {
            Erased::Slot => Step::ErasePages(self.0.now.after_ms(1)),
            Erased::AwaitsSnapshot => {
                self.want_snapshot();
                Step::ErasePages(self.0.now.after_ms(SURVEY_MS))
            }
            Erased::InUse(slot) => {
                self.0.reclaim.begin_page_move(slot);
                Step::ErasePages(self.0.now.after_ms(SURVEY_MS))
            }
            Erased::All => Step::EraseSnapshots(self.0.snapshots.sequence()),
        })
    }

    fn erase_snapshots(&mut self, after: u64) -> Option<Step> {
        let are_pages_synced = self
            .0
            .published_snapshot()
            .is_some_and(|it| it.sequence > after);
        if are_pages_synced && !self.0.snapshots.is_erasing() {
            return Some(Step::Remove);
        }
        self.want_snapshot();
        None
    }

    pub(crate) fn take_job(&mut self) -> Option<ObsoleteFiles<D>> {
        let step = self.0.compaction.step.as_mut();
        let step = step.filter(|it| **it == Step::Remove)?;
        self.0
            .log
            .obsolete_files()
            .inspect(|_| *step = Step::Removing)
    }

    pub(crate) fn on_removed(&mut self, removed: Result<bool, DiskError>) {
        match removed {
            _ if self.0.compaction.step != Some(Step::Removing) => {}
            Ok(true) => self.end(Ok(CompactionStage::Done.into())),
            // That step repeats the job after the next survey.
            Ok(false) => self.0.compaction.step = Some(Step::EraseSnapshots(0)),
            Err(error) => self.end(Err(format!("an old file cannot be removed: {error}"))),
        }
    }

    const fn want_snapshot(&mut self) {
        if !self.0.snapshots.is_taking() {
            self.0.snapshots.want();
        }
    }

    fn end(&mut self, status: CompactionStatus) {
        self.0.log.end_renewal();
        self.0.compaction.step = None;
        self.0.compaction.status = Some(status);
    }

    fn progress(&self, step: Step, survey: &Survey) -> CompactionProgress {
        let is_retained = |it: &FileUse| !it.is_kept && !it.file.is_replayed;
        let stage = match step {
            _ if self.0.backup.keeps_all() => CompactionStage::AwaitingBackup,
            Step::AwaitMoves => CompactionStage::AwaitingMove,
            Step::AwaitWrites(_) | Step::Renew => CompactionStage::Starting,
            Step::Copy(_) if obsolete(survey).any(is_retained) => CompactionStage::AwaitingPeers,
            Step::Copy(_) => CompactionStage::Copying,
            Step::ErasePages(_) | Step::EraseSnapshots(_) | Step::Remove | Step::Removing => {
                CompactionStage::Erasing
            }
        };
        CompactionProgress {
            stage,
            remaining_bytes: obsolete(survey).map(FileUse::live_bytes).sum(),
        }
    }

    /// Why the compaction must end. On a full disk, the log needs to reuse its files.
    fn problem(&self) -> Option<String> {
        if let Renewal::Failed(error) = self.0.log.renewal() {
            return Some(format!("a new segment cannot be created: {error}"));
        }
        let mut failures = self.failures().into_iter().zip(self.0.compaction.failures);
        let new = failures.find_map(|((count, error), before)| error.filter(|_| count > before));
        let error = new.or_else(|| self.0.snapshots.permanent_error());
        let error = error.map(str::to_owned);
        self.0.storage_problem().or(error)
    }

    fn failures(&self) -> [(u64, Option<&str>); 3] {
        [
            self.0.reclaim.failures(),
            self.0.snapshots.failures(),
            self.0.pages.errors(),
        ]
    }
}

fn obsolete(survey: &Survey) -> impl Iterator<Item = &FileUse> {
    survey.files.iter().filter(|it| it.file.is_obsolete)
}
