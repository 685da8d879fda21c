//! The work that waits for background reads.
//!
//! Work asks for its data before it changes anything, and stops if the data is not there. It is
//! later started again and asks again, so a wake-up that comes too early or too often is harmless.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::ids::QueueIndex;
use tanda_model::{ConnId, Lsn, PageSlot, ReplyTo};

use crate::Journal;

/// The completed reads that are remembered to detect repetitions.
const RECENT_MAX: usize = 64;
/// A scan needs a page and a content together, and a large content can evict the page from the
/// cache every time. After this many fetches of one page, the scan reads it blocking.
const REPEATS_MAX: usize = 3;

/// Data that may have to come from the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Read {
    Page(PageSlot),
    /// An address and a length.
    Content(Lsn, u32),
}

impl Read {
    pub(crate) fn fetch(self, journal: &mut dyn Journal) -> bool {
        match self {
            Self::Page(slot) => journal.fetch_page(slot),
            Self::Content(at, len) => journal.fetch_content(at, len),
        }
    }

    pub(crate) fn prefetch(self, journal: &mut dyn Journal) {
        match self {
            Self::Page(slot) => journal.prefetch_page(slot),
            Self::Content(at, len) => journal.prefetch_content(at, len),
        }
    }
}

/// Work that waits for one read at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Waiter {
    /// The deliveries and timers of a queue, whose next message depends on the read.
    Queue(QueueIndex),
    /// Dropping messages over a length limit. Deliveries wait too, or they would take them.
    Overflow(QueueIndex),
    /// Making the messages of many pages ready. That takes long, so deliveries continue.
    Release(QueueIndex),
    DeadLetters(QueueIndex),
    /// Filling the wait lists of throttles, and loading their pages.
    WaitLists(QueueIndex),
    /// Measuring bodies for a new byte limit.
    Measure(QueueIndex),
    /// Loading the mixed page with this id for a merge.
    Merge(QueueIndex, u64),
    /// The operation with this connection and token.
    Operation(ConnId, u32),
}

impl Waiter {
    pub(crate) const fn operation(owner: ReplyTo) -> Self {
        Self::Operation(owner.conn, owner.token)
    }

    pub(crate) const fn queue(self) -> Option<QueueIndex> {
        match self {
            Self::Queue(index)
            | Self::Overflow(index)
            | Self::Release(index)
            | Self::DeadLetters(index)
            | Self::WaitLists(index)
            | Self::Measure(index)
            | Self::Merge(index, _) => Some(index),
            Self::Operation(..) => None,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Fetches {
    reads: BTreeMap<Waiter, Read>,
    /// In the order of their next checks.
    waiters: VecDeque<Waiter>,
    /// How many of `waiters`, from the front, may have completed.
    unchecked: usize,
    /// The pages that were last fetched for scans.
    recent: VecDeque<(Waiter, PageSlot)>,
}

impl Fetches {
    /// Whether `read` would not block. Otherwise `waiter` must stop until it is resumed.
    pub(crate) fn fetch(&mut self, journal: &mut dyn Journal, read: Read, waiter: Waiter) -> bool {
        let is_fetched = read.fetch(journal) || self.is_repeated(waiter, read);
        if !is_fetched {
            self.wait(waiter, read);
        }
        is_fetched
    }

    fn is_repeated(&self, waiter: Waiter, read: Read) -> bool {
        let Read::Page(slot) = read else {
            return false;
        };
        self.recent
            .iter()
            .filter(|it| **it == (waiter, slot))
            .count()
            >= REPEATS_MAX
    }

    /// Makes `waiter` wait for the same read as `other`. False if that waits for none.
    pub(crate) fn join(&mut self, other: Waiter, waiter: Waiter) -> bool {
        let Some(&read) = self.reads.get(&other) else {
            return false;
        };
        self.wait(waiter, read);
        // The read may have completed already.
        if self.has_work() {
            self.on_fetched();
        }
        true
    }

    fn wait(&mut self, waiter: Waiter, read: Read) {
        if !self.is_waiting(waiter) {
            self.reads.insert(waiter, read);
            self.waiters.push_back(waiter);
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.reads.is_empty()
    }

    #[inline]
    pub(crate) fn is_waiting(&self, waiter: Waiter) -> bool {
        self.reads.contains_key(&waiter)
    }

    pub(crate) fn is_merging(&self, index: QueueIndex) -> bool {
        let merges = Waiter::Merge(index, 0)..=Waiter::Merge(index, u64::MAX);
        self.reads.range(merges).next().is_some()
    }

    pub(crate) fn on_fetched(&mut self) {
        self.unchecked = self.reads.len();
    }

    pub(crate) const fn has_work(&self) -> bool {
        self.unchecked > 0
    }

    /// Takes the next waiter whose read has completed, within a budget of `checks`.
    pub(crate) fn take_completed(
        &mut self,
        journal: &mut dyn Journal,
        checks: &mut u32,
    ) -> Option<Waiter> {
        loop {
            *checks = checks.checked_sub(1)?;
            self.unchecked = self.unchecked.checked_sub(1)?;
            let waiter = self.waiters.pop_front()?;
            if self.reads.get(&waiter)?.fetch(journal) {
                if let (Waiter::Measure(_) | Waiter::Operation(..), Some(Read::Page(slot))) =
                    (waiter, self.reads.remove(&waiter))
                {
                    self.recent.push_front((waiter, slot));
                    self.recent.truncate(RECENT_MAX);
                }
                return Some(waiter);
            }
            self.waiters.push_back(waiter);
        }
    }
}
