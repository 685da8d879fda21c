//! The meta group's decision when a copy has come close enough to pause its queue.

use tanda_model::copy::{ChunkId, CopyChunk, CopyProgress};

use crate::EngineConfig;

/// The budget of a chunk for each message of a page: 1 MiB by default.
const BUDGET_PER_PAGE_MESSAGE: u64 = 2 << 10;
/// Chunks grow to this multiple while the backlog does not shrink.
const SCALE_MAX: u64 = 8;
/// A copy does not converge if its backlog has not shrunk in this many chunks.
const STALLS_MAX: u64 = 64;
/// The largest backlog that is then copied during the pause.
const PAUSED_BACKLOG_MAX: u64 = 64 << 20;
/// How often a copy may begin, because its source has dropped changes.
const STARTS_MAX: u32 = 4;

/// What follows a chunk that the target has stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextStep {
    Copy,
    Pause,
    /// The queue changes faster than it can be copied.
    Fail,
}

#[derive(Debug)]
pub(crate) struct Pace {
    pub(crate) last: Option<ChunkId>,
    pub(crate) progress: CopyProgress,
    /// The last chunk has completed the copy.
    pub(crate) is_complete: bool,
    base_budget: u64,
    scale: u64,
    /// The smallest backlog so far, and the chunks since.
    lowest: u64,
    stalls: u64,
    starts: u32,
}

impl Pace {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        Self {
            last: None,
            progress: CopyProgress::default(),
            is_complete: false,
            base_budget: u64::from(config.page_messages.max(1)) * BUDGET_PER_PAGE_MESSAGE,
            scale: 1,
            lowest: u64::MAX,
            stalls: 0,
            starts: 0,
        }
    }

    pub(crate) const fn budget(&self) -> u64 {
        self.base_budget * self.scale
    }

    pub(crate) fn on_chunk(&mut self, chunk: &CopyChunk) {
        let (before, backlog) = (self.progress.backlog, chunk.progress.backlog);
        let is_first = chunk.id.sequence == 0;
        self.starts += u32::from(is_first);
        let has_shrunk = self.lowest.saturating_sub(backlog) >= self.base_budget / 2;
        if is_first || before == 0 || has_shrunk {
            (self.lowest, self.stalls) = (backlog, 0);
        } else {
            self.stalls += 1;
            self.scale = (self.scale + 1).min(SCALE_MAX);
        }
        (self.last, self.progress) = (Some(chunk.id), chunk.progress);
        self.is_complete = chunk.graces.is_some();
    }

    pub(crate) const fn next_step(&self) -> NextStep {
        match self.progress.backlog {
            0 => NextStep::Pause,
            _ if self.stalls < STALLS_MAX && self.starts <= STARTS_MAX => NextStep::Copy,
            1..=PAUSED_BACKLOG_MAX => NextStep::Pause,
            _ => NextStep::Fail,
        }
    }
}
