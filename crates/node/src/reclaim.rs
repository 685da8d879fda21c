//! Schedules reclaim, which keeps a few old messages from pinning disk space and files (ADR 38).
//!
//! After a survey of the files, reclaim starts one task: a round that copies the live contents of
//! sparse or small files to cold files, or a move of pages to the start of the page file. The space
//! returns once a snapshot has the new locations.

pub(crate) mod copier;
mod round;
pub(crate) mod survey;

use std::collections::BTreeMap;

use tanda_engine::{SegmentUse, SurvivorCursor};
use tanda_model::{Lsn, Millis, PageSlot};
use tanda_wal::{Disk, Log};

use self::copier::{CopyOutcome, CopyWork};
use self::round::{Round, SLICE, Step};
use self::survey::{FileUse, Pinned, Survey};
use crate::log_journal::LogJournal;
use crate::machine::Machine;
use crate::maintenance::is_retained;
use crate::{NodeConfig, ReclaimThresholds};

/// Interval between surveys.
const SURVEY_MS: u64 = 1_000;
/// Delay after a round that has moved messages.
const NEXT_ROUND_MS: u64 = 10;
/// Delay after a failed copy.
const RETRY_MS: u64 = 5_000;
/// Content bytes per round.
const ROUND_BYTES_MAX: u64 = 64 << 20;
/// Reclaim is behind if it could free this many segments, and half of the kept ones, for this long.
const BEHIND_SEGMENTS: u64 = 8;
const BEHIND_MS: u64 = 60_000;

/// The rate limit and thresholds for copying.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rates {
    bytes_per_second: u64,
    thresholds: ReclaimThresholds,
    /// Publishers are blocked or refused below this much free space.
    free_bytes_min: u64,
}

impl Rates {
    pub(crate) fn of(config: &NodeConfig) -> Self {
        Self {
            bytes_per_second: config.reclaim_bytes_per_second,
            thresholds: config.reclaim,
            free_bytes_min: config.disk_alarm_bytes.max(config.log.keep_free_bytes),
        }
    }
}

/// The disk space as of the last survey.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Space {
    pub(crate) pinned: Pinned,
    /// Bytes of all segments that no message needs.
    pub(crate) dead_bytes: u64,
    /// The part that rounds and their snapshots will free.
    pending_bytes: u64,
    /// Free space above the alarm.
    headroom_bytes: u64,
    /// The alarm is near, so reclaim has no thresholds and no rate limit.
    pub(crate) is_urgent: bool,
    behind_since: Option<Millis>,
}

impl Space {
    pub(crate) fn is_behind(&self, now: Millis) -> bool {
        self.behind_since
            .is_some_and(|since| since.until(now) >= BEHIND_MS)
    }
}

/// The state of reclaim.
pub(crate) struct Reclaim<D: Disk> {
    rates: Rates,
    task: Option<Task<D>>,
    /// The job that waits for the background thread.
    pub(crate) job: Option<CopyWork<D>>,
    /// The times of the task's last job and of its next step.
    job_at: Millis,
    step_at: Millis,
    survey_at: Millis,
    /// No task begins before this time.
    retry_at: Millis,
    /// The end of the log when the free space was last measured.
    measured_end: Lsn,
    /// The windows of finished rounds, each with the newest snapshot begun by then. A later
    /// snapshot must be published before they are freed.
    blocked: BTreeMap<u64, u64>,
    pub(crate) space: Space,
    /// Messages and bytes copied since startup.
    pub(crate) copied: SegmentUse,
    failures: u64,
    last_error: Option<String>,
}

enum Task<D: Disk> {
    /// The round writes the cold windows from `first_target` on.
    Round { round: Round<D>, first_target: u64 },
    /// Moves the pages in this slot and above.
    MovePages(PageSlot, SurvivorCursor),
}

impl<D: Disk> Reclaim<D> {
    pub(crate) fn new(now: Millis, rates: Rates) -> Self {
        Self {
            rates,
            task: None,
            job: None,
            job_at: now,
            step_at: now,
            survey_at: now.after_ms(SURVEY_MS),
            retry_at: now,
            measured_end: Lsn::ZERO,
            blocked: BTreeMap::new(),
            space: Space::default(),
            copied: SegmentUse::default(),
            failures: 0,
            last_error: None,
        }
    }

    pub(crate) fn failures(&self) -> (u64, Option<&str>) {
        (self.failures, self.last_error.as_deref())
    }

    pub(crate) const fn is_idle(&self) -> bool {
        self.task.is_none()
    }

    /// Whether a segment must wait for a snapshot, or for the round that reads or writes it.
    pub(crate) fn is_blocked(&self, window: u64) -> bool {
        self.blocked.contains_key(&window)
            || matches!(&self.task, Some(Task::Round { round, first_target })
                if window >= *first_target || round.sources.contains(&window))
    }

    /// Unblocks the segments whose moves the published snapshot contains.
    pub(crate) fn on_published(&mut self, now: Millis, sequence: u64) {
        self.blocked.retain(|_, begun| *begun >= sequence);
        self.on_files_changed(now);
    }

    /// Urgent reclaim does not wait for the next survey.
    pub(crate) fn on_files_changed(&mut self, now: Millis) {
        if self.space.is_urgent {
            self.survey_by(now);
        }
    }

    pub(crate) fn survey_by(&mut self, at: Millis) {
        self.survey_at = self.survey_at.min(at);
    }

    /// The time of the next step or survey.
    pub(crate) fn next_deadline(&self, wants_survey: bool) -> Option<Millis> {
        let has_step = self.task.as_ref().is_some_and(|task| match task {
            Task::Round { round, .. } => !round.awaits_job(),
            Task::MovePages(..) => true,
        });
        let survey = (wants_survey || self.space.dead_bytes > 0).then_some(self.survey_at);
        let step = has_step.then_some(self.step_at);
        survey.into_iter().chain(step).min()
    }

    /// Surveys the files if that is due. `retained` is the first window that other members need.
    pub(crate) fn survey(
        &mut self,
        now: Millis,
        log: &Log<D>,
        state: &impl Machine,
        retained: Option<u64>,
    ) -> Option<Survey> {
        if now < self.survey_at {
            return None;
        }
        self.survey_at = now.after_ms(SURVEY_MS);
        let newest = log.segment_files().filter(|it| !it.is_cold).last();
        let closed = log.segment_files().filter(|it| Some(*it) != newest);
        let files = closed.map(|file| {
            let mut needed = SegmentUse::default();
            for it in (file.index..file.index + file.windows).map(|it| state.segment_use(it)) {
                needed.messages += it.messages;
                needed.bytes += it.bytes;
            }
            FileUse {
                file,
                needed,
                is_kept: !file.is_replayed && !is_retained(&file, retained),
                awaits_snapshot: self.blocked.contains_key(&file.index),
            }
        });
        let space = &mut self.space;
        let survey = Survey {
            files: files.collect(),
            thresholds: self.rates.thresholds,
            segment_bytes: log.segment_bytes(),
            is_space_scarce: space.headroom_bytes
                < space.pinned.file_bytes - space.pinned.live_bytes,
        };
        let gain = survey.gain_bytes();
        space.pinned = survey.pinned();
        space.dead_bytes = survey.dead_bytes();
        space.pending_bytes = gain + survey.emptied_bytes();
        let is_much =
            gain >= BEHIND_SEGMENTS * log.segment_bytes() && gain >= space.pinned.file_bytes / 2;
        space.behind_since = is_much.then(|| space.behind_since.unwrap_or(now));
        self.measured_end = Lsn::ZERO;
        Some(survey)
    }

    /// Measures the free space after each survey and each segment, because a small volume can fill
    /// between two surveys.
    pub(crate) fn watch_disk(&mut self, now: Millis, log: &Log<D>, is_disk_short: bool) {
        if log.segment_of(self.measured_end) == log.segment_of(log.end()) {
            return;
        }
        self.measured_end = log.end();
        let space = &mut self.space;
        space.headroom_bytes = log.free_bytes().saturating_sub(self.rates.free_bytes_min);
        // The log grows by about as much again before two snapshots and a round have freed it.
        let replayed = log.end().0.saturating_sub(log.claimed_start().0);
        space.is_urgent =
            is_disk_short || space.headroom_bytes / 2 < space.pending_bytes + replayed;
        if space.is_urgent {
            self.step_at = self.step_at.min(now);
        }
    }

    /// The live bytes that the next round may copy. They take their space twice until a snapshot.
    pub(crate) fn round_bytes(&self, survey: &Survey) -> u64 {
        let bytes = self.space.headroom_bytes.max(survey.segment_bytes) / 2;
        bytes.min(ROUND_BYTES_MAX)
    }

    /// The sparse or small files that the next round should empty.
    pub(crate) fn choose(&self, survey: &Survey) -> Vec<FileUse> {
        let gain = survey.gain_bytes();
        let is_urgent = self.space.is_urgent && gain >= survey.segment_bytes / 2;
        if is_urgent || gain > 0 && survey.has_enough_dead() {
            survey.emptiest(self.round_bytes(survey))
        } else {
            survey.mergeable(self.round_bytes(survey))
        }
    }

    /// Begins a round, unless another task runs or the last one has just failed.
    pub(crate) fn begin_round(&mut self, now: Millis, log: &mut Log<D>, files: &[FileUse]) {
        if self.is_idle()
            && self.retry_at <= now
            && !files.is_empty()
            && let Some(writer) = log.cold_writer()
        {
            self.task = Some(Task::Round {
                round: Round::new(files, writer),
                first_target: log.next_cold_window(),
            });
        }
    }

    /// Begins to move the pages in slot `from` and above, unless another task runs.
    pub(crate) fn begin_page_move(&mut self, from: PageSlot) {
        self.task
            .get_or_insert_with(|| Task::MovePages(from, SurvivorCursor::default()));
    }

    /// Takes the task's next step if it is due.
    pub(crate) fn step(
        &mut self,
        now: Millis,
        state: &mut impl Machine,
        journal: &mut LogJournal<'_, D>,
    ) {
        match self.task.as_mut().filter(|_| self.step_at <= now) {
            None => {}
            Some(Task::Round { round, .. }) => match round.step(state, journal, &mut self.copied) {
                Step::Continue => {}
                Step::Fetching => self.step_at = now.after_ms(1),
                Step::Job(job) => {
                    self.job = Some(job);
                    self.job_at = now;
                }
            },
            Some(Task::MovePages(from, cursor)) => {
                if state
                    .relocator(journal)
                    .move_next_page(*from, cursor, SLICE)
                {
                    self.task = None;
                } else if cursor.is_fetching() {
                    self.step_at = now.after_ms(1);
                }
            }
        }
    }

    /// Applies the outcome of a job. `begun` is the newest snapshot that has begun.
    pub(crate) fn on_outcome(
        &mut self,
        now: Millis,
        log: &mut Log<D>,
        state: &impl Machine,
        begun: u64,
        outcome: CopyOutcome<D>,
    ) {
        let Some(Task::Round { round, .. }) = &mut self.task else {
            return;
        };
        let mut error = outcome.unreadable.map(|it| it.to_string());
        match outcome.written {
            Ok(written) => log.add_cold(written),
            Err(cause) => {
                error = Some(cause.to_string());
                round.end_search();
            }
        }
        if error.is_some() {
            self.failures += 1;
            self.last_error = error;
            self.retry_at = now.after_ms(RETRY_MS);
        }
        if let Some(copier) = outcome.copier {
            if !self.space.is_urgent {
                let pace_ms = outcome.cost * 1000 / self.rates.bytes_per_second.max(1);
                self.step_at = self.job_at.after_ms(pace_ms);
            }
            return round.on_copied(copier);
        }
        // After a failed close, only a new writer tells the log that it may free the last file.
        drop(log.cold_writer());
        self.blocked
            .extend(round.sources.iter().map(|window| (*window, begun)));
        if round.has_progressed(state) {
            self.survey_by(now.after_ms(NEXT_ROUND_MS));
        }
        self.task = None;
    }
}
