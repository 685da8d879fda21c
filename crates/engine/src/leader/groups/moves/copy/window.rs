//! Limits the chunks of a move that are in flight.
//!
//! Chunks share their links with the requests of other queues and with heartbeats. As in TCP Vegas,
//! the window therefore grows only while the chunks' round trips show that few of them wait.

use std::collections::VecDeque;

use tanda_model::Millis;

/// The most that all moves have in flight, in chunks of the smallest budget.
pub(crate) const WINDOW_MAX: u64 = 16;
/// The window grows while fewer chunks than the first number wait, and shrinks above the second.
const WAITING_MIN: u64 = 2;
const WAITING_MAX: u64 = 3;
/// On a slow link, the window also shrinks if a chunk waits for longer.
const WAIT_MS_MAX: u64 = 250;

#[derive(Debug)]
pub(crate) struct Window {
    size: u64,
    /// The requests whose chunks the target has not stored, oldest first.
    in_flight: VecDeque<SentRequest>,
    /// The shortest round trip so far.
    shortest_ms: u64,
}

#[derive(Debug)]
struct SentRequest {
    sent_at: Millis,
    /// The budget, in multiples of the smallest.
    scale: u64,
}

impl Window {
    pub(crate) const fn new() -> Self {
        Self {
            size: 2,
            in_flight: VecDeque::new(),
            shortest_ms: u64::MAX,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Whether another request fits into the window and into `size_max`. A single one always does.
    pub(crate) fn has_room(&self, scale: u64, size_max: u64) -> bool {
        let used: u64 = self.in_flight.iter().map(|it| it.scale).sum();
        used == 0 || used + scale <= self.size.min(size_max)
    }

    pub(crate) fn on_request(&mut self, sent_at: Millis, scale: u64) {
        self.in_flight.push_back(SentRequest { sent_at, scale });
    }

    pub(crate) fn on_refused(&mut self) {
        self.in_flight.pop_back();
    }

    pub(crate) fn on_stored(&mut self, now: Millis) {
        let Some(request) = self.in_flight.pop_front() else {
            return;
        };
        let round_trip_ms = request.sent_at.until(now).max(1);
        self.shortest_ms = self.shortest_ms.min(round_trip_ms);
        let wait_ms = round_trip_ms - self.shortest_ms;
        let waiting = self.size * wait_ms / round_trip_ms;
        if waiting > WAITING_MAX || wait_ms > WAIT_MS_MAX {
            self.size = (self.size - 1).max(1);
        } else if waiting < WAITING_MIN {
            self.size = (self.size + 1).min(WINDOW_MAX);
        }
    }
}
