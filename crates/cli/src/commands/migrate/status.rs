//! Reports the progress, with an estimate of the remaining time.

use std::time::{Duration, Instant};

use tanda_text::{counted, durations, grouped};

use super::{migration::Progress, transfer::QueueProgress};
use crate::text::note;

const FIRST_INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Status {
    sampled_at: Instant,
    moved: u64,
    /// An unchanged line is not repeated.
    line: String,
}

impl Status {
    pub(super) fn new() -> Self {
        Self {
            sampled_at: Instant::now(),
            moved: 0,
            line: String::new(),
        }
    }

    pub(super) fn update(&mut self, progress: &Progress) {
        let elapsed = self.sampled_at.elapsed();
        if elapsed
            < if self.line.is_empty() {
                FIRST_INTERVAL
            } else {
                INTERVAL
            }
        {
            return;
        }
        let moved: u64 = progress.values().map(|it| it.moved.get()).sum();
        let (recent, elapsed_ms) = (moved - self.moved, elapsed.as_millis().try_into());
        let elapsed_ms: u64 = elapsed_ms.unwrap_or(u64::MAX);
        let mut line = format!("moved {}", counted(moved, "message"));
        let is_stopped = |it: &QueueProgress| it.error.get().is_some();
        let is_active = |it: &QueueProgress| !is_stopped(it) && !it.has_messages_to_drain();
        if let Some((count, queues)) =
            remaining(progress, |it| !it.is_waiting.get() && is_active(it))
        {
            line += &match count.saturating_mul(elapsed_ms).checked_div(recent) {
                Some(ms) => {
                    let (rate, time) = (grouped(recent * 1000 / elapsed_ms), durations::rough(ms));
                    format!("; {queues} to go, about {time} at {rate}/s")
                }
                None => format!("; {queues} to go, but none moved since the last report"),
            };
        }
        if let Some((_, queues)) = remaining(progress, |it| it.is_waiting.get() && is_active(it)) {
            line += &format!("; waiting for consumers to move: {queues}");
        }
        if let Some((_, queues)) = remaining(progress, QueueProgress::has_messages_to_drain) {
            line += &format!("; draining at the source: {queues}");
        }
        if let Some((_, queues)) = remaining(progress, is_stopped) {
            line += &format!("; stopped: {queues}");
        }
        if line != self.line {
            note(&line);
        }
        (self.sampled_at, self.moved, self.line) = (Instant::now(), moved, line);
    }
}

/// The messages that remain in some queues, and a text that names the longest of them.
fn remaining(
    progress: &Progress,
    is_selected: impl Fn(&QueueProgress) -> bool,
) -> Option<(u64, String)> {
    let selected = || {
        progress
            .iter()
            .filter(|(_, it)| is_selected(it) && it.at_source() > 0)
    };
    let (longest, _) = selected().max_by_key(|(_, it)| it.at_source())?;
    let count = selected().map(|(_, it)| it.at_source()).sum();
    let others = match selected().count() as u64 - 1 {
        0 => String::new(),
        others => format!(" and {}", counted(others, "other queue")),
    };
    Some((count, format!("{} of {longest}{others}", grouped(count))))
}
