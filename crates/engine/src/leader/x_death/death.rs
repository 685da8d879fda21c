//! Dead-letter history and cycle detection, independent of protocol encodings.
//!
//! A message dead-lettered to an exchange carries its history in headers, as RabbitMQ 4 writes it
//! (`mc:record_death`, `mc_amqpl:death_table`): `x-death` with one table per queue and reason,
//! newest first, plus `x-first-death-*` and `x-last-death-*`.

use crate::{DeadLetterReason, Millis};

/// Why a message was dead-lettered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// A consumer rejected the message.
    Rejected,
    /// The TTL expired.
    Expired,
    /// The queue was full.
    MaxLength,
    /// The message was requeued too often.
    DeliveryLimit,
}

impl Reason {
    /// The inverse of [`Self::public`].
    pub(crate) fn of_public(reason: DeadLetterReason) -> Self {
        let mut all = [Self::Expired, Self::MaxLength, Self::DeliveryLimit].into_iter();
        all.find(|it| it.public() == reason)
            .unwrap_or(Self::Rejected)
    }

    /// The value used in headers.
    pub(crate) const fn name(self) -> &'static str {
        self.public().name()
    }

    pub(crate) const fn public(self) -> DeadLetterReason {
        match self {
            Self::Rejected => DeadLetterReason::Rejected,
            Self::Expired => DeadLetterReason::Expired,
            Self::MaxLength => DeadLetterReason::MaxLength,
            Self::DeliveryLimit => DeadLetterReason::DeliveryLimit,
        }
    }

    /// The sentinel not-before time that encodes this reason in a record. No real time is this
    /// early.
    pub(crate) const fn marker(self) -> Millis {
        Millis(match self {
            Self::Rejected => 1,
            Self::Expired => 2,
            Self::MaxLength => 3,
            Self::DeliveryLimit => 4,
        })
    }

    /// Decodes a sentinel not-before time.
    pub(crate) fn of_marker(marker: Millis) -> Option<Self> {
        let all = [
            Self::Rejected,
            Self::Expired,
            Self::MaxLength,
            Self::DeliveryLimit,
        ];
        all.into_iter().find(|reason| reason.marker() == marker)
    }
}

/// Header names in the order exchange, queue, reason.
pub(super) const FIRST: [&str; 3] = [
    "x-first-death-exchange",
    "x-first-death-queue",
    "x-first-death-reason",
];
pub(super) const LAST: [&str; 3] = [
    "x-last-death-exchange",
    "x-last-death-queue",
    "x-last-death-reason",
];

pub(super) const DEATHS: &str = "x-death";

/// One table of `x-death`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Death {
    pub(crate) queue: String,
    pub(crate) reason: String,
    pub(crate) count: u64,
    /// The exchange the message had been published to at the first occurrence.
    pub(super) exchange: String,
    /// The routing key and the `CC` keys.
    pub(super) keys: Vec<String>,
    /// Unix time of the first occurrence, in seconds.
    pub(super) time_s: u64,
    /// The message's expiration at the first occurrence.
    pub(super) expiration_ms: Option<u64>,
}

/// A message's `x-death` entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    /// Newest first.
    pub(crate) deaths: Vec<Death>,
}

/// A dead-lettering to add to the history.
#[derive(Clone, Copy, Debug)]
pub(super) struct NewDeath<'a> {
    pub(super) queue: &'a str,
    pub(super) reason: Reason,
    pub(super) at: Millis,
    pub(super) exchange: &'a str,
    pub(super) keys: &'a [String],
    pub(super) expiration_ms: Option<u64>,
}

impl History {
    /// Adds an entry. A repeated queue and reason is counted and moved to the front.
    pub(super) fn record(&mut self, new: &NewDeath<'_>) {
        let reason = new.reason.name();
        let same = |it: &Death| it.queue == new.queue && it.reason == reason;
        let death = if let Some(known) = self.deaths.iter().position(same) {
            let mut known = self.deaths.remove(known);
            known.count = known.count.saturating_add(1);
            known
        } else {
            Death {
                queue: new.queue.to_owned(),
                reason: reason.to_owned(),
                count: 1,
                exchange: new.exchange.to_owned(),
                keys: new.keys.to_vec(),
                time_s: new.at.0 / 1000,
                expiration_ms: new.expiration_ms,
            }
        };
        self.deaths.insert(0, death);
    }

    /// Whether the message was dead-lettered from `queue`.
    pub(crate) fn has(&self, queue: &str) -> bool {
        self.deaths.iter().any(|it| it.queue == queue)
    }

    pub(crate) fn deaths_since_rejection(&self) -> usize {
        let rejected = Reason::Rejected.name();
        let deaths = self.deaths.iter();
        deaths.take_while(|it| it.reason != rejected).count()
    }

    /// Whether routing to `queue` forms a cycle: the message has been there and was not rejected
    /// since, so it would loop forever.
    pub(super) fn is_cycle(&self, queue: &str) -> bool {
        let Some(last) = self.deaths.iter().position(|it| it.queue == queue) else {
            return false;
        };
        let since = self.deaths.get(..=last).unwrap_or_default();
        let rejected = Reason::Rejected.name();
        since.iter().all(|it| it.reason != rejected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record_death(history: &mut History, queue: &str, reason: Reason) {
        history.record(&NewDeath {
            queue,
            reason,
            at: Millis(5_999),
            exchange: "",
            keys: &["k".to_owned()],
            expiration_ms: None,
        });
    }

    fn lines(history: &History) -> Vec<String> {
        let lines = history.deaths.iter();
        lines
            .map(|it| format!("{} {} {}", it.queue, it.reason, it.count))
            .collect()
    }

    #[test]
    fn deaths_are_counted_by_queue_and_reason_newest_first() {
        let mut history = History::default();
        record_death(&mut history, "a", Reason::Expired);
        record_death(&mut history, "b", Reason::Rejected);
        record_death(&mut history, "a", Reason::MaxLength);
        record_death(&mut history, "a", Reason::Expired);
        record_death(&mut history, "c", Reason::DeliveryLimit);
        let expected = [
            "c delivery_limit 1",
            "a expired 2",
            "a maxlen 1",
            "b rejected 1",
        ];
        assert_eq!(lines(&history), expected);
        assert_eq!(history.deaths[0].time_s, 5);
    }

    #[test]
    fn a_loop_is_a_cycle_only_without_a_rejection() {
        let mut history = History::default();
        assert!(!history.is_cycle("a"));
        record_death(&mut history, "a", Reason::Expired);
        assert!(history.is_cycle("a"));
        assert!(!history.is_cycle("b"));
        record_death(&mut history, "b", Reason::Rejected);
        // A loop that contains a rejection is driven by a client, so it is allowed.
        assert!(!history.is_cycle("a"));
        assert!(!history.is_cycle("b"));
        record_death(&mut history, "c", Reason::MaxLength);
        assert!(history.is_cycle("c"));
        assert!(!history.is_cycle("a"));
        record_death(&mut history, "a", Reason::Expired);
        // Only the most recent visit to `a` counts.
        assert!(history.is_cycle("a"));
        assert!(history.is_cycle("c"));
    }
}
