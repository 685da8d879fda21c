//! When each target next asks a source which of its receipts are still needed.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{MessageId, Millis, QueueId};

/// The pause before a check. It doubles with each check that releases nothing.
const PAUSE_MS_MIN: u64 = 100;
const PAUSE_MS_MAX: u64 = 2_000;
const RUNNING_MAX: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct QueuePair {
    pub(crate) target: QueueId,
    pub(crate) source: QueueId,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    /// The check continues after this receipt.
    pub(crate) after: Option<MessageId>,
    /// When the source last sent a batch.
    pub(crate) received_at: Millis,
    /// `None` while a check runs.
    due: Option<Millis>,
    pause_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct ReceiptAgenda {
    pairs: BTreeMap<QueuePair, Progress>,
    due: BTreeSet<(Millis, QueuePair)>,
}

impl ReceiptAgenda {
    pub(crate) fn on_received(&mut self, pair: QueuePair, now: Millis) {
        let progress = self.pairs.entry(pair).or_insert(Progress {
            after: None,
            received_at: now,
            due: Some(Millis::NEVER),
            pause_ms: PAUSE_MS_MIN,
        });
        (progress.received_at, progress.pause_ms) = (now, PAUSE_MS_MIN);
        let soon = now.after_ms(PAUSE_MS_MIN);
        if let Some(later) = progress.due.filter(|due| *due > soon) {
            self.due.remove(&(later, pair));
            self.schedule(pair, soon);
        }
    }

    pub(crate) fn next_time(&self) -> Option<Millis> {
        let running = self.pairs.len() - self.due.len();
        let first = self.due.first().filter(|_| running < RUNNING_MAX);
        first.map(|(due, _)| *due)
    }

    /// Begins a check, which one of the next three methods must end.
    pub(crate) fn take_due(&mut self, now: Millis) -> Option<(QueuePair, Progress)> {
        self.next_time().filter(|due| *due <= now)?;
        let (_, pair) = self.due.pop_first()?;
        let progress = self.pairs.get_mut(&pair)?;
        progress.due = None;
        Some((pair, *progress))
    }

    /// `after` is set if the check did not cover the last receipt.
    pub(crate) fn on_checked(
        &mut self,
        pair: QueuePair,
        now: Millis,
        after: Option<MessageId>,
        released: usize,
    ) {
        let Some(progress) = self.pairs.get_mut(&pair) else {
            return;
        };
        progress.after = after;
        progress.pause_ms = match (released, after) {
            (0, _) => (progress.pause_ms * 2).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX),
            (_, None) => PAUSE_MS_MIN,
            (_, Some(_)) => 0,
        };
        let due = now.after_ms(progress.pause_ms);
        self.schedule(pair, due);
    }

    pub(crate) fn schedule(&mut self, pair: QueuePair, due: Millis) {
        if let Some(progress) = self.pairs.get_mut(&pair) {
            progress.due = Some(due);
            self.due.insert((due, pair));
        }
    }

    pub(crate) fn forget(&mut self, pair: QueuePair) {
        self.pairs.remove(&pair);
    }
}
