//! Connects [`crate::reclaim`] to the log, the pages and the snapshots.

use tanda_model::Millis;
use tanda_wal::{Disk, ReadError};

use crate::Store;
use crate::log_journal::LogJournal;
use crate::machine::Machine;
use crate::reclaim::copier::CopyOutcome;
use crate::reclaim::survey::{FileUse, Survey};

impl<D: Disk> Store<D> {
    /// Surveys the files if that is due, and tells the snapshots what they could free.
    pub(crate) fn survey(&mut self, state: &impl Machine) -> Option<Survey> {
        let retained = self.oldest_entry_window();
        let survey = self.reclaim.survey(self.now, &self.log, state, retained);
        self.reclaim
            .watch_disk(self.now, &self.log, self.snapshots.is_disk_short);
        let benefit = &mut self.snapshots.benefit;
        benefit.is_urgent = self.reclaim.space.is_urgent;
        benefit.memory_bytes = state.memory_bytes();
        benefit.state_bytes = state.state_bytes();
        benefit.awaits_reclaim = !self.reclaim.is_idle();
        if let Some(survey) = &survey {
            benefit.freed_bytes = survey.emptied_bytes() + self.pages.releasable_bytes();
        }
        survey
    }

    /// Begins the task that a new survey calls for, and takes the next step. The `obsolete` files
    /// of a compaction yield to those that free more space only near the disk alarm.
    pub(crate) fn advance_reclaim(
        &mut self,
        state: &mut impl Machine,
        survey: Option<&Survey>,
        obsolete: &[FileUse],
    ) {
        // During a backup, copies would only take more space.
        if let Some(survey) = survey.filter(|_| self.reclaim.is_idle() && !self.backup.keeps_all())
        {
            // A new cold file takes the space of a whole segment.
            if !self.is_full() || self.log.free_bytes() >= self.log.segment_bytes() {
                let files = self.reclaim.choose(survey);
                if obsolete.is_empty() || self.reclaim.space.is_urgent {
                    self.reclaim.begin_round(self.now, &mut self.log, &files);
                }
                self.reclaim.begin_round(self.now, &mut self.log, obsolete);
            }
            if let Some(from) = self.pages.take_move() {
                self.reclaim.begin_page_move(from);
            }
        }
        let mut journal = LogJournal {
            log: &mut self.log,
            refused: &mut self.failed,
            entries: None,
            pages: &mut self.pages,
            fetcher: &mut self.fetcher,
            delivery_journal: &mut self.delivery_journal,
        };
        self.reclaim.step(self.now, state, &mut journal);
    }

    pub(crate) fn on_copied(&mut self, state: &impl Machine, outcome: CopyOutcome<D>) {
        if let Some(error @ ReadError::Corrupt(_)) = &outcome.unreadable {
            self.damage.get_or_insert_with(|| error.to_string());
        }
        let begun = self.snapshots.sequence();
        self.reclaim
            .on_outcome(self.now, &mut self.log, state, begun, outcome);
        if self.reclaim.is_idle() {
            // The messages of the new files may have been settled meanwhile.
            self.sweep_soon();
        }
    }

    /// When the next step or survey of reclaim is due.
    pub(crate) fn reclaim_deadline(&self) -> Option<Millis> {
        let has_closed_files = self.log.segment_files().nth(1).is_some();
        self.reclaim.next_deadline(
            has_closed_files || self.pages.is_sparse() || self.compaction.is_running(),
        )
    }

    /// The oldest segment that is kept although recovery does not replay it.
    pub(crate) fn oldest_kept(&self) -> Option<u64> {
        let mut files = self.log.segment_files();
        let file = files.find(|file| !file.is_replayed && !file.is_cold)?;
        Some(file.index)
    }
}
