//! Background reads that complete only when the engine has nothing else to do.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::{Lsn, PageSlot};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Data {
    Page(PageSlot),
    Content(Lsn),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReadMode {
    #[default]
    Immediate,
    Late,
    /// Also panics if a step reads what it has not fetched.
    LateOnly,
}

impl ReadMode {
    /// This mode for every third seed.
    pub(crate) const fn for_seed(self, seed: u64) -> Self {
        if seed % 3 == 1 { self } else { Self::Immediate }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LateReads {
    pub(crate) mode: ReadMode,
    /// No read completes while this is set.
    pub(crate) is_paused: bool,
    /// Hints start no read, so that every path has to wait.
    pub(crate) hinted: BTreeSet<Data>,
    /// Each completed read evicts all others.
    pub(crate) caches_one: bool,
    completed: usize,
    /// The pages and contents that the engine has read.
    pub(crate) count: usize,
    /// The end of the log when the running step began.
    pub(super) step_start: Option<Lsn>,
    /// A node has read these for their deliveries or scripts.
    pub(super) delivered: BTreeSet<Data>,
    pub(super) cached: BTreeSet<Data>,
    started: VecDeque<Data>,
}

impl LateReads {
    pub(super) fn fetch(&mut self, data: Data) -> bool {
        let is_fetched = self.mode == ReadMode::Immediate || self.cached.contains(&data);
        if !is_fetched && !self.started.contains(&data) {
            self.started.push_back(data);
        }
        is_fetched
    }

    pub(super) fn on_read(&mut self, data: Data) {
        self.count += usize::from(self.step_start.is_some());
        assert!(!self.blocks(data), "reading {data:?} blocks the shard");
    }

    pub(super) fn blocks(&self, data: Data) -> bool {
        let (ReadMode::LateOnly, Some(start)) = (self.mode, self.step_start) else {
            return false;
        };
        let is_new = matches!(data, Data::Content(at) if at >= start);
        !(is_new || self.cached.contains(&data) || self.delivered.contains(&data))
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.started.is_empty()
    }

    /// Completes the oldest and the newest read in turn. After the last, it empties the cache and
    /// returns false.
    pub(crate) fn complete_one(&mut self) -> bool {
        let next = match self.completed % 2 {
            _ if self.is_paused => return false,
            0 => self.started.pop_front(),
            _ => self.started.pop_back(),
        };
        let Some(data) = next else {
            self.cached.clear();
            return false;
        };
        if self.caches_one {
            self.cached.clear();
        }
        self.cached.insert(data);
        self.completed += 1;
        true
    }
}
