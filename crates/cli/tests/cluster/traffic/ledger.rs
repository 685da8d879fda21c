//! Numbers and paces the messages of one flow, and accounts for each with two bits.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

const BATCHES_PER_SECOND: u32 = 5;
/// Publishers wait while this many seconds of messages have not arrived, so that a backlog does not
/// look like a leak.
const BACKLOG_SECONDS: usize = 10;
pub(super) const BODY_BYTES: usize = 100;

pub(super) struct Ledger {
    /// Messages per second.
    rate: usize,
    began: Instant,
    next_batch_at: Instant,
    sent: usize,
    confirmed: Bitmap,
    received: Bitmap,
    pub(super) counts: Counts,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) confirmed: usize,
    /// Messages that were confirmed and have not been received.
    pub(crate) missing: usize,
    pub(crate) redelivered: usize,
}

#[derive(Default)]
struct Bitmap(Vec<u64>);

pub(super) fn body(number: usize) -> Vec<u8> {
    let mut body = vec![b' '; BODY_BYTES];
    let digits = number.to_string();
    body[..digits.len()].copy_from_slice(digits.as_bytes());
    body
}

impl Ledger {
    pub(super) fn new(rate: usize) -> Self {
        Self {
            rate,
            began: Instant::now(),
            next_batch_at: Instant::now(),
            sent: 0,
            confirmed: Bitmap::default(),
            received: Bitmap::default(),
            counts: Counts::default(),
        }
    }

    /// The numbers of the next batch, and the time to wait before sending it. Batches are larger
    /// while the flow catches up after a fault, and empty while its backlog is too long.
    pub(super) fn next_batch(&mut self) -> (Range<usize>, Duration) {
        let now = Instant::now();
        let wait = self.next_batch_at.saturating_duration_since(now);
        self.next_batch_at = now + wait + Duration::from_secs(1) / BATCHES_PER_SECOND;
        let due = self.rate * usize::try_from(self.began.elapsed().as_secs()).unwrap();
        let factor = if self.counts.confirmed < due { 3 } else { 1 };
        let first = self.sent;
        if self.counts.missing < BACKLOG_SECONDS * self.rate {
            self.sent += factor * self.rate.div_ceil(BATCHES_PER_SECOND as usize);
        }
        for bitmap in [&mut self.confirmed, &mut self.received] {
            bitmap.0.resize(self.sent.div_ceil(64), 0);
        }
        (first..self.sent, wait)
    }

    pub(super) fn on_confirmed(&mut self, number: usize) {
        if self.confirmed.insert(number) {
            self.counts.confirmed += 1;
            self.counts.missing += usize::from(!self.received.contains(number));
        }
    }

    pub(super) fn on_received(&mut self, bytes: &[u8]) {
        let digits = str::from_utf8(bytes).unwrap().split_once(' ').unwrap().0;
        let number = digits.parse().unwrap();
        let was_sent = number < self.sent && bytes == body(number);
        assert!(was_sent, "no client sent {}", bytes.escape_ascii());
        if self.received.insert(number) {
            self.counts.missing -= usize::from(self.confirmed.contains(number));
        } else {
            self.counts.redelivered += 1;
        }
    }

    pub(super) fn missing(&self) -> impl Iterator<Item = usize> {
        (0..self.sent)
            .filter(|it| self.confirmed.contains(*it) && !self.received.contains(*it))
            .take(self.counts.missing)
    }
}

impl Bitmap {
    fn contains(&self, number: usize) -> bool {
        self.0[number / 64] & (1 << (number % 64)) != 0
    }

    /// Returns whether the number is new.
    fn insert(&mut self, number: usize) -> bool {
        let is_new = !self.contains(number);
        self.0[number / 64] |= 1 << (number % 64);
        is_new
    }
}

#[test]
fn neither_a_redelivery_nor_an_unconfirmed_message_hides_a_loss() {
    let mut ledger = Ledger::new(1000);
    ledger.next_batch();
    ledger.on_received(&body(1));
    for number in [1, 2, 65] {
        ledger.on_confirmed(number);
    }
    for number in [2, 2, 3] {
        ledger.on_received(&body(number));
    }
    assert_eq!(ledger.missing().collect::<Vec<_>>(), [65]);
    assert_eq!((ledger.counts.missing, ledger.counts.redelivered), (1, 1));
}
