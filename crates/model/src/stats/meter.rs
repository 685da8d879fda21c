//! A counter that also knows its recent rate.

use core::ops::{Add, AddAssign};

use serde::{Deserialize, Serialize};

use crate::Millis;

/// A rate covers the current window and the one before it.
pub const WINDOW_MS: u64 = 5000;

/// Counts events. It needs no timer and no earlier reading: its rate is the average over the last
/// 5 to 10 seconds, whenever it is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meter {
    total: u64,
    /// The end of the window of the newest event.
    window_end: Millis,
    in_window: u32,
    in_window_before: u32,
}

/// The value of a [`Meter`] at one time. Readings can be summed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// Events since startup.
    pub total: u64,
    /// Events per 1,000 seconds.
    pub rate_milli: u64,
}

impl Meter {
    /// Counts `count` events.
    #[inline]
    pub fn add(&mut self, now: Millis, count: u64) {
        if now >= self.window_end {
            self.advance(now);
        }
        self.total += count;
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        self.in_window = self.in_window.saturating_add(count);
    }

    /// The total and the rate at `now`.
    #[must_use]
    pub fn read(&self, now: Millis) -> Reading {
        if self.total == 0 {
            return Reading::ZERO;
        }
        let mut meter = *self;
        meter.add(now, 0);
        let recent = u64::from(meter.in_window) + u64::from(meter.in_window_before);
        Reading {
            total: self.total,
            rate_milli: recent * 1_000_000 / (WINDOW_MS + now.0 % WINDOW_MS),
        }
    }

    /// Events since startup.
    #[must_use]
    pub const fn total(&self) -> u64 {
        self.total
    }

    const fn advance(&mut self, now: Millis) {
        let is_next = self.window_end.until(now) < WINDOW_MS;
        self.in_window_before = if is_next { self.in_window } else { 0 };
        self.in_window = 0;
        self.window_end = Millis(now.0 - now.0 % WINDOW_MS).after_ms(WINDOW_MS);
    }
}

impl Reading {
    /// No events.
    pub const ZERO: Self = Self {
        total: 0,
        rate_milli: 0,
    };

    /// Events per second.
    #[must_use]
    pub fn rate(self) -> f64 {
        self.rate_milli as f64 / 1000.0
    }
}

impl Add for Reading {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            total: self.total + other.total,
            rate_milli: self.rate_milli + other.rate_milli,
        }
    }
}

impl AddAssign for Reading {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}

impl From<Reading> for (u64, f64) {
    fn from(reading: Reading) -> Self {
        (reading.total, reading.rate())
    }
}
