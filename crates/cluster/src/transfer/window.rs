//! The parts of a snapshot that the receiver has not acknowledged, and when to send each.

use std::collections::VecDeque;

use bytes::Bytes;
use tanda_model::Millis;

use super::{WINDOW_BYTES, WINDOW_PARTS};
use crate::network::packet::PartHead;

/// A part counts as lost after this time, and a further millisecond for each
/// [`RESEND_BYTES_PER_MS`].
const RESEND_MS: u64 = 500;
const RESEND_BYTES_PER_MS: u64 = 2 << 10;
/// The most by which a slow link extends that time.
const BACKOFF_MS_MAX: u64 = 4_000;
/// A part that is sent this much too late does not delay the next one.
const LATE_MS: u64 = 10;

pub(super) struct Part {
    pub(super) head: PartHead,
    pub(super) records: Vec<Bytes>,
}

pub(super) struct SendWindow {
    bytes_per_second: u64,
    /// The first has the number `acknowledged`.
    parts: VecDeque<Part>,
    acknowledged: u64,
    /// The first `in_flight` parts were sent, and do not count as lost.
    in_flight: usize,
    /// Grows with each acknowledgement, and restarts at 1 after a loss, so that repetitions do not
    /// fill a slow link.
    in_flight_max: usize,
    /// The earliest time at which the rate limit allows another part.
    send_at: Millis,
    /// When the wait for the next acknowledgement began, and when it last restarted for a resend.
    waiting: Option<(Millis, Millis)>,
    backoff_ms: u64,
}

impl Part {
    fn bytes(&self) -> u64 {
        self.records.iter().map(|it| it.len() as u64).sum()
    }
}

impl SendWindow {
    pub(super) const fn new(now: Millis, bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second,
            parts: VecDeque::new(),
            acknowledged: 0,
            in_flight: 0,
            in_flight_max: 2,
            send_at: now,
            waiting: None,
            backoff_ms: 0,
        }
    }

    /// Whether to read another part. One is read ahead of the link.
    pub(super) fn has_room(&self) -> bool {
        self.parts.len() == self.in_flight
            && self.parts.iter().map(Part::bytes).sum::<u64>() < WINDOW_BYTES
    }

    pub(super) fn push(&mut self, part: Part) {
        self.parts.push_back(part);
    }

    /// Whether only the snapshot's last part remains, and was sent. No receiver acknowledges it.
    pub(super) fn is_finished(&self) -> bool {
        self.in_flight == 1 && self.parts.front().is_some_and(|it| it.head.is_last)
    }

    /// The receiver has installed all parts before `number`.
    pub(super) fn on_fetch(&mut self, now: Millis, number: u64) {
        let count = number.checked_sub(self.acknowledged);
        let count = count.and_then(|it| usize::try_from(it).ok());
        let Some(count) = count.filter(|it| *it <= self.parts.len()) else {
            return;
        };
        let (since, resent_at) = self.waiting.unwrap_or((now, now));
        let backoff_ms = BACKOFF_MS_MAX.min(since.until(now).saturating_mul(2));
        if count > 0 {
            self.parts.drain(..count);
            self.in_flight = self.in_flight.saturating_sub(count);
            self.in_flight_max = WINDOW_PARTS.min(self.in_flight_max + count);
            self.waiting = (self.in_flight > 0).then_some((now, now));
            (self.acknowledged, self.backoff_ms) = (number, backoff_ms);
        } else if let Some(first) = self.parts.front().filter(|_| self.in_flight > 0) {
            let timeout_ms = RESEND_MS + first.bytes() / RESEND_BYTES_PER_MS + self.backoff_ms;
            if resent_at.after_ms(timeout_ms) <= now {
                // A link loses packets when its connection breaks, so the later parts are lost too.
                (self.in_flight, self.in_flight_max, self.backoff_ms) = (0, 1, backoff_ms);
            }
        }
    }

    /// When the next part may be sent; `None` while there is none, or the window is full.
    pub(super) fn next_deadline(&self) -> Option<Millis> {
        (self.in_flight < self.in_flight_max.min(self.parts.len())).then_some(self.send_at)
    }

    /// The next part with its number, if one is due.
    pub(super) fn take(&mut self, now: Millis) -> Option<(u64, &Part)> {
        let due_at = self.next_deadline().filter(|at| *at <= now)?;
        let part = self.parts.get(self.in_flight)?;
        let began = due_at.max(Millis(now.0.saturating_sub(LATE_MS)));
        self.send_at = began.after_ms((part.bytes() * 1000).div_ceil(self.bytes_per_second.max(1)));
        if self.in_flight == 0 {
            self.waiting = Some((self.waiting.map_or(now, |it| it.0), now));
        }
        let number = self.acknowledged + self.in_flight as u64;
        self.in_flight += 1;
        Some((number, part))
    }
}
