//! The meta group's decision when a copy has come close enough to pause its queue.

use tanda_model::cluster::copy::{ChunkId, CopyChunk, CopyProgress};
use tanda_model::{EngineConfig, Millis};

/// The budget of a chunk for each message of a page: 1 MiB by default.
const BUDGET_PER_PAGE_MESSAGE: u64 = 2 << 10;
/// Chunks grow to this multiple while the backlog does not shrink.
const SCALE_MAX: u64 = 8;
/// A copy does not converge if this many chunks since its smallest backlog have not shrunk it.
const STALLS_MAX: u64 = 64;
/// The largest backlog that is then copied during the pause.
const PAUSED_BACKLOG_MAX: u64 = 64 << 20;
/// How long a copy that has caught up waits for its source to be able to freeze the queue.
const BUSY_MS: u64 = 60_000;
/// How often a copy may begin, because its source has dropped changes.
const STARTS_MAX: u32 = 4;

/// What follows the chunks that the source has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextStep {
    Copy,
    /// The target has caught up, but the source is busy.
    Wait,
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
    /// The source has frozen the queue.
    pub(crate) is_frozen: bool,
    /// A chunk since the last request has left nothing to send.
    has_caught_up: bool,
    base_budget: u64,
    pub(crate) scale: u64,
    /// The smallest backlog so far, and the chunks since.
    lowest: u64,
    stalls: u64,
    starts: u32,
    /// When the copy first waited for its source, and whether it waits now.
    busy_since: Option<Millis>,
    waits: bool,
}

impl Pace {
    pub(crate) fn new(config: &EngineConfig) -> Self {
        Self {
            last: None,
            progress: CopyProgress::default(),
            is_complete: false,
            is_frozen: false,
            has_caught_up: false,
            base_budget: u64::from(config.page_messages.max(1)) * BUDGET_PER_PAGE_MESSAGE,
            scale: 1,
            lowest: u64::MAX,
            stalls: 0,
            starts: 0,
            busy_since: None,
            waits: false,
        }
    }

    pub(crate) const fn budget(&self) -> u64 {
        self.base_budget * self.scale
    }

    pub(crate) const fn on_request(&mut self) {
        self.has_caught_up = false;
    }

    pub(crate) fn on_chunk(&mut self, chunk: &CopyChunk) {
        let (before, backlog) = (self.progress.backlog, chunk.progress.backlog);
        let is_first = chunk.id.sequence == 0;
        self.starts += u32::from(is_first);
        let is_below = |other: u64| other.saturating_sub(backlog) >= self.base_budget / 2;
        if is_first || before == 0 || is_below(self.lowest) {
            (self.lowest, self.stalls) = (backlog, 0);
        } else if !is_below(before) {
            self.stalls += 1;
            self.scale = (self.scale + 1).min(SCALE_MAX);
        }
        // A large chunk delays the other queues of both groups.
        if before.saturating_sub(backlog) >= self.base_budget * 3 / 2 {
            self.scale = (self.scale - 1).max(1);
        }
        // Otherwise the changes during the rest of the window could put off the pause forever.
        self.has_caught_up = backlog == 0 || self.has_caught_up && !is_first;
        self.waits = self.has_caught_up
            && chunk.is_busy
            && self
                .busy_since
                .get_or_insert(chunk.read_at)
                .until(chunk.read_at)
                < BUSY_MS;
        (self.last, self.progress) = (Some(chunk.id), chunk.progress);
        self.is_frozen = chunk.dedup_window_ms.is_none();
        self.is_complete = chunk.graces.is_some();
    }

    pub(crate) const fn next_step(&self) -> NextStep {
        match self.progress.backlog {
            _ if self.waits => NextStep::Wait,
            _ if self.has_caught_up => NextStep::Pause,
            _ if self.stalls < STALLS_MAX && self.starts <= STARTS_MAX => NextStep::Copy,
            0..=PAUSED_BACKLOG_MAX => NextStep::Pause,
            _ => NextStep::Fail,
        }
    }
}
