//! The dead letters of deleted queues, until their targets have them.
//!
//! No log holds them any more, so they are lost if this engine ends first.

use std::collections::VecDeque;

use super::departures::fates;
use crate::api::call::{Fate, Letter, ReturnKind};
use crate::{DeadLetterProblem, DeadLetterReport, DeadLetterReports, Millis};

const RETRY_MS: u64 = 200;
/// Longer than an election, a move, and the hold of a backup.
const GIVE_UP_MS: u64 = 90_000;
/// The memory of all batches that wait for a retry.
const BYTES_MAX: usize = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct Orphans {
    /// By the time of their next try.
    waiting: VecDeque<(Millis, OrphanBatch)>,
    /// The memory of the batches that have failed once, also while they are in flight.
    bytes: usize,
}

/// Some dead letters of one deleted queue.
#[derive(Debug)]
pub(super) struct OrphanBatch {
    pub(super) letters: Vec<Letter>,
    /// The report of one dropped letter.
    dropped: DeadLetterReport,
    give_up_at: Millis,
    counted_bytes: usize,
}

impl OrphanBatch {
    pub(super) const fn new(now: Millis, letters: Vec<Letter>, dropped: DeadLetterReport) -> Self {
        Self {
            letters,
            dropped,
            give_up_at: now.after_ms(GIVE_UP_MS),
            counted_bytes: 0,
        }
    }
}

impl Orphans {
    /// Keeps the letters whose fate is unknown, and reports those that are dropped.
    pub(super) fn on_result(
        &mut self,
        now: Millis,
        mut batch: OrphanBatch,
        result: Option<ReturnKind>,
        reports: &mut DeadLetterReports,
    ) {
        self.bytes -= core::mem::take(&mut batch.counted_bytes);
        let letters = core::mem::take(&mut batch.letters);
        for (letter, fate) in letters.into_iter().zip(fates(result)) {
            let bytes = size_of::<Letter>() + letter.message.content.len();
            let problem = match fate {
                Fate::Stored => continue,
                Fate::Unknown if now < batch.give_up_at && self.bytes < BYTES_MAX => {
                    self.bytes += bytes;
                    batch.counted_bytes += bytes;
                    batch.letters.push(letter);
                    continue;
                }
                Fate::Unknown => DeadLetterProblem::QueueDeleted,
                Fate::Failed(problem) => problem,
            };
            let dropped = batch.dropped.clone();
            reports.add(
                letter.message.source,
                DeadLetterReport { problem, ..dropped },
            );
        }
        if !batch.letters.is_empty() {
            self.waiting.push_back((now.after_ms(RETRY_MS), batch));
        }
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn take_due(&mut self, now: Millis) -> Option<OrphanBatch> {
        Some(self.waiting.pop_front_if(|it| it.0 <= now)?.1)
    }

    pub(super) fn next_time(&self) -> Option<Millis> {
        Some(self.waiting.front()?.0)
    }
}
