//! Lets the leases and settlements of fast queues share a flush (ADR-0021).
//!
//! No output waits for those records. Flushing after each acknowledgement would keep the sync
//! thread busy, and the next publish would wait for that flush before its own.

use std::time::{Duration, Instant};

use tanda_model::{ConnRequest, QueueRequest, Request, SubRequest, Take};

/// A delayed flush begins this long after the previous flush began.
pub(super) const INTERVAL: Duration = Duration::from_millis(2);
/// A larger backlog is flushed at once, so that the next publish still gets a small commit.
const BYTES_MAX: usize = 12 << 10;

/// Decides whether the next flush may wait.
#[derive(Debug)]
pub(super) struct FlushDelay {
    interval: Duration,
    /// `None` if the next flush must not wait.
    allowed_until: Option<Instant>,
    is_delaying: bool,
}

impl FlushDelay {
    pub(super) const fn new(interval: Duration) -> Self {
        Self {
            interval,
            allowed_until: None,
            is_delaying: false,
        }
    }

    /// Only the requests of a running consumer leave a flush waiting, and none whose reply tells
    /// the client that a message is gone.
    pub(super) fn on_request(&mut self, request: &Request) {
        let may_wait = if let Request::Queue(_, QueueRequest::Settle(batch)) = request {
            // Fila and Amaquet name the queue, and reply to each settlement.
            batch.items.iter().all(|it| it.queue.name().is_none())
        } else if let Request::Queue(_, QueueRequest::Get(spec)) = request {
            matches!(spec.take, Take::Leased { .. })
        } else {
            matches!(
                request,
                Request::Sub(_, SubRequest::Grant(_))
                    | Request::Conn(_, ConnRequest::Drained(_) | ConnRequest::Pool(..))
            )
        };
        if !may_wait {
            self.cancel();
        }
    }

    /// The next flush must not wait.
    pub(super) const fn cancel(&mut self) {
        self.allowed_until = None;
    }

    /// Whether the flush of `bytes` waits until [`Self::deadline`]. A flush without records writes
    /// a marker or frees segments, and never waits.
    pub(super) fn delays(&mut self, now: Instant, bytes: usize) -> bool {
        self.is_delaying =
            (1..=BYTES_MAX).contains(&bytes) && self.allowed_until.is_some_and(|at| now < at);
        self.is_delaying
    }

    pub(super) fn on_flush_begun(&mut self, now: Instant) {
        self.allowed_until = Some(now + self.interval);
    }

    /// When the delayed flush is due, if there is one.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.allowed_until.filter(|_| self.is_delaying)
    }
}

#[cfg(test)]
mod tests {
    use tanda_model::{
        ConnId, MessageId, QueueId, ReplyTo, SettleBatch, SettleItem, SettleQueue, Settlement, Span,
    };

    use super::*;

    #[test]
    fn a_settlement_that_gets_a_reply_is_not_delayed() {
        let held = SettleQueue::Held {
            queue: QueueId(1),
            holder: 1,
        };
        for (queue, is_delayed) in [(held, true), (SettleQueue::Name(Span::default()), false)] {
            let (mut delay, now) = (FlushDelay::new(INTERVAL), Instant::now());
            let items = vec![SettleItem {
                queue,
                id: MessageId(1),
                settlement: Settlement::Ack,
            }];
            let request = QueueRequest::Settle(SettleBatch {
                items,
                ..SettleBatch::default()
            });
            delay.on_flush_begun(now);
            delay.on_request(&Request::Queue(
                ReplyTo {
                    conn: ConnId(1),
                    token: 0,
                },
                request,
            ));
            assert_eq!(delay.delays(now, 1), is_delayed);
        }
    }

    #[test]
    fn further_records_do_not_extend_the_delay() {
        let (mut delay, start) = (FlushDelay::new(INTERVAL), Instant::now());
        delay.on_flush_begun(start);
        for (now, bytes) in [(start, 1), (start + INTERVAL / 2, BYTES_MAX)] {
            assert!(delay.delays(now, bytes));
            assert_eq!(delay.deadline(), Some(start + INTERVAL));
        }
        assert!(!delay.delays(start + INTERVAL, 1));
        assert_eq!(delay.deadline(), None);
    }

    #[test]
    fn an_empty_or_large_backlog_sets_no_timer() {
        let (mut delay, now) = (FlushDelay::new(INTERVAL), Instant::now());
        delay.on_flush_begun(now);
        for bytes in [0, BYTES_MAX + 1] {
            assert!(!delay.delays(now, bytes));
            assert_eq!(delay.deadline(), None);
        }
    }
}
