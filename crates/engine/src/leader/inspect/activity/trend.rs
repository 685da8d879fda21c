//! How a queue's depths changed recently, and for how long its consumers were saturated.
//!
//! The windows are those of [`tanda_model::Meter`].

use tanda_model::Millis;
use tanda_model::stats::meter::WINDOW_MS;

use crate::leader::queue::Queue;

/// The state of a queue between two changes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Level {
    /// All, ready and unacknowledged messages. They wrap, because only their changes matter.
    depths: [u32; 3],
    /// Messages are ready, and no consumer can take one.
    is_saturated: bool,
}

impl Level {
    #[inline]
    #[expect(clippy::cast_possible_truncation, reason = "the depths wrap")]
    pub(crate) fn of(queue: &Queue) -> Self {
        let ready = queue.ready();
        Self {
            depths: [queue.messages(), ready, queue.in_flight()].map(|it| it as u32),
            is_saturated: ready > 0 && (queue.consumers.live().is_empty() || !queue.can_deliver()),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Trend {
    level: Level,
    /// When `level` was set.
    since: Millis,
    window_end: Millis,
    window: Window,
    window_before: Window,
}

#[derive(Clone, Copy, Debug)]
struct Window {
    /// The depths at its start.
    depths: [u32; 3],
    saturated_ms: u32,
}

impl Trend {
    pub(super) fn new(now: Millis, level: Level) -> Self {
        let window = Window {
            depths: level.depths,
            saturated_ms: 0,
        };
        Self {
            level,
            since: now,
            window_end: window_start(now).after_ms(WINDOW_MS),
            window,
            window_before: window,
        }
    }

    #[inline]
    pub(super) fn set(&mut self, now: Millis, level: Level) {
        if now >= self.window_end {
            self.advance(window_start(now));
        }
        self.window.saturated_ms += self.saturated_ms(self.since, now);
        (self.level, self.since) = (level, now);
    }

    /// The change per second of each depth, and the share of time that was not saturated.
    pub(crate) fn read(mut self, now: Millis, level: Level) -> ([f64; 3], f64) {
        self.set(now, level);
        let span_ms = (WINDOW_MS + now.0 % WINDOW_MS) as f64;
        let mut rates = [0.0; 3];
        let changes = level.depths.into_iter().zip(self.window_before.depths);
        for (rate, (depth, before)) in rates.iter_mut().zip(changes) {
            *rate = f64::from(depth.wrapping_sub(before).cast_signed()) * 1000.0 / span_ms;
        }
        let saturated_ms = self.window_before.saturated_ms + self.window.saturated_ms;
        (rates, (1.0 - f64::from(saturated_ms) / span_ms).max(0.0))
    }

    fn advance(&mut self, start: Millis) {
        let unchanged = Window {
            depths: self.level.depths,
            saturated_ms: 0,
        };
        let is_next = start == self.window_end;
        self.window_before = if is_next { self.window } else { unchanged };
        let from = self.since.max(Millis(start.0.saturating_sub(WINDOW_MS)));
        self.window_before.saturated_ms += self.saturated_ms(from, start);
        (self.window, self.since) = (unchanged, start);
        self.window_end = start.after_ms(WINDOW_MS);
    }

    fn saturated_ms(&self, from: Millis, to: Millis) -> u32 {
        if self.level.is_saturated {
            from.until(to).try_into().unwrap_or(0)
        } else {
            0
        }
    }
}

const fn window_start(now: Millis) -> Millis {
    Millis(now.0 - now.0 % WINDOW_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn level(depth: u32, is_saturated: bool) -> Level {
        Level {
            depths: [depth, depth, 0],
            is_saturated,
        }
    }

    #[test]
    fn a_change_counts_for_two_windows_and_saturation_for_as_long_as_it_lasts() {
        let mut trend = Trend::new(Millis(10_000), level(100, false));
        trend.set(Millis(13_000), level(20, true));
        let read = |at| trend.read(Millis(at), level(20, true));
        assert_eq!(read(18_000), ([-10.0, -10.0, 0.0], 0.375));
        for at in [20_000, 24_999, 1_000_000] {
            assert_eq!(read(at), ([0.0; 3], 0.0), "at {at}");
        }
    }
}
