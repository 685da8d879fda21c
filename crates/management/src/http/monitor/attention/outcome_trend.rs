//! What successive ledgers show of a queue, which may be empty in every sample.

use std::{cmp::Reverse, sync::Arc};

use tanda_api::attention::AttentionSubject;
use tanda_model::{
    DepartureReason, GroupId, Ledger, Millis, PublishError,
    manage::{
        monitor::{Counter, QueueSample},
        outcomes::{Expectations, UnmatchedKey},
    },
    stats::meter::WINDOW_MS,
};

use super::condition::{Cause, Condition, Subject};
use crate::explain::losses::Loss;
use crate::explain::series::{RARE_THRESHOLDS, expects_failures, is_recent};

const MESSAGES_MIN: u64 = 3;
const LOST_PERCENT_MIN: u64 = 5;
/// Dead letters can be redriven, and some applications retry through them.
const DEAD_LETTERED_PERCENT_MIN: u64 = 25;
/// Once a share covers this many messages, each threshold halves their weight.
const SHARE_MESSAGES: u64 = 200;
/// A burst of this many losses stays listed, however much the queue completes afterwards.
const BURST_MESSAGES: u64 = 100;

/// Exists only for a queue that has had a loss, a failure or an unmatched key.
#[derive(Debug)]
pub(super) struct OutcomeTrend {
    pub(super) name: Arc<str>,
    pub(super) group: GroupId,
    pub(super) seen_at: Millis,
    /// The last sample with a new failure.
    pub(super) failed_at: Option<Millis>,
    /// The highest counts so far. A failover can lower them, and a move's copy has only a part.
    counts: Counts,
    failed: u64,
    has_had_consumer: bool,
    expectations: Expectations,
    refusal: Option<PublishError>,
    expects_failures: bool,
    unmatched: Option<(Millis, UnmatchedKey)>,
    /// The last sample with a new message that lacked the key.
    unmatched_at: Millis,
    episodes: Vec<Episode>,
}

#[derive(Debug, Default)]
struct Counts {
    completed: u64,
    /// In the order of [`Loss::ALL`].
    lost: [u64; Loss::ALL.len()],
}

/// A period in which one kind of loss has had a notable share of the outcomes.
#[derive(Debug)]
struct Episode {
    loss: Loss,
    count: u64,
    first_at: Millis,
    last_at: Millis,
    /// The time before the last loss; 0 once a message has been completed after it.
    gap_ms: u64,
    /// The weights of recent losses, and of all recent outcomes.
    share: (u64, u64),
    halved_at: Millis,
    /// The last loss that has left the share notable.
    notable_at: Option<Millis>,
}

impl OutcomeTrend {
    pub(super) fn is_needed(sample: &QueueSample) -> bool {
        sample.outcomes.as_ref().is_some_and(|it| {
            it.jobs.failed > 0
                || it.unmatched_key.is_some()
                || Loss::ALL.iter().any(|loss| loss.count(&it.ledger) > 0)
        })
    }

    /// For a queue whose ledger may describe the time before this node's first sample.
    pub(super) fn with_history(sample: &QueueSample) -> Self {
        Self {
            name: Arc::clone(&sample.name),
            group: sample.group,
            seen_at: Millis(0),
            failed_at: None,
            counts: Counts::of(&sample.outcomes().ledger),
            failed: 0,
            has_had_consumer: false,
            expectations: Expectations::default(),
            refusal: None,
            expects_failures: false,
            unmatched: None,
            unmatched_at: Millis(0),
            episodes: Vec::new(),
        }
    }

    /// For a single node that has just started. What its engine has expired is new, such as a
    /// backlog whose TTL ended while the node was down.
    pub(super) fn after_restart(sample: &QueueSample) -> Self {
        let mut this = Self::with_history(sample);
        let mut expired = sample.readings()[Counter::Expire].total;
        for (loss, known) in Loss::ALL.into_iter().zip(&mut this.counts.lost) {
            if matches!(loss, Loss::Expired | Loss::DeadLetteredExpired) {
                let new = expired.min(*known);
                (*known, expired) = (*known - new, expired - new);
            }
        }
        this
    }

    /// For a queue that had lost nothing in the last round.
    pub(super) fn with_first_losses(sample: &QueueSample) -> Self {
        let (mut this, readings) = (Self::with_history(sample), sample.readings());
        let rate = readings[Counter::Ack] + readings[Counter::DeliverNoAck];
        let recent = rate.rate_milli * WINDOW_MS / 1_000_000;
        this.counts = Counts {
            completed: this.counts.completed.saturating_sub(recent),
            ..Counts::default()
        };
        this
    }

    pub(super) fn record(&mut self, sample: &QueueSample, now: Millis, threshold_ms: u64) {
        let outcomes = sample.outcomes();
        let new = self.counts.advance(&Counts::of(&outcomes.ledger));
        if std::mem::replace(&mut self.failed, outcomes.jobs.failed) != self.failed
            && self.failed > 0
        {
            self.failed_at = Some(now);
        }
        (self.group, self.seen_at) = (sample.group, now);
        self.has_had_consumer |= sample.depths.consumers + self.counts.completed > 0;
        self.expects_failures = expects_failures(outcomes.expectations, outcomes.failures_in_row);
        self.expectations = outcomes.expectations;
        self.refusal = outcomes.refusal.or(self.refusal);
        let since = self.unmatched.as_ref().map_or(now, |it| it.0);
        if self.unmatched.as_ref().map(|it| &it.1) != outcomes.unmatched_key.as_ref() {
            self.unmatched_at = now;
        }
        self.unmatched = outcomes.unmatched_key.clone().map(|it| (since, it));

        let all = new.completed + new.lost.iter().sum::<u64>();
        for (loss, lost) in Loss::ALL.into_iter().zip(new.lost) {
            if lost > 0 && !self.episodes.iter().any(|it| it.loss == loss) {
                self.episodes.push(Episode::new(loss, now));
            }
            for it in self.episodes.iter_mut().filter(|it| it.loss == loss) {
                it.record(now, lost, new.completed, threshold_ms);
                it.share.1 += all;
                if lost > 0 && it.is_notable() {
                    it.notable_at = Some(now);
                }
            }
        }
        self.episodes.retain(|it| it.continues(now, threshold_ms));
    }

    /// One condition for each code, the largest loss first.
    pub(super) fn conditions(&self, threshold_ms: u64) -> Vec<Condition> {
        let is_listed =
            |it: &&Episode| it.is_listed(self.seen_at, threshold_ms) && !self.is_intended(it.loss);
        let mut episodes: Vec<_> = self.episodes.iter().filter(is_listed).collect();
        episodes.sort_unstable_by_key(|it| (it.loss.is_dead_lettered(), Reverse(it.count)));
        let mut all: Vec<Condition> = Vec::new();
        for it in episodes {
            let cause = Cause::Losing {
                loss: it.loss,
                refusal: self.refusal,
                count: it.count,
            };
            if all.iter().all(|other| other.cause.code() != cause.code()) {
                all.push(cause.since(it.first_at));
            }
        }
        all.extend(self.unmatched_key(threshold_ms));
        all
    }

    /// A delay queue, which has no consumer, forwards its messages as expired dead letters.
    fn is_intended(&self, loss: Loss) -> bool {
        let is_consumed = self
            .expectations
            .needs_consumer
            .unwrap_or(self.has_had_consumer);
        let is_expected = match matches!(loss, Loss::Rejected | Loss::DeadLetteredFailed) {
            true => self.expects_failures,
            false => self.expectations.expects_drops,
        };
        is_expected && loss.can_be_expected(self.refusal)
            || loss == Loss::DeadLetteredExpired && !is_consumed
    }

    fn unmatched_key(&self, threshold_ms: u64) -> Option<Condition> {
        let (since, found) = self.unmatched.as_ref()?;
        let subject = Subject {
            names: AttentionSubject {
                throttle: found.key.throttle().map(str::to_owned),
                ..AttentionSubject::default()
            },
            unmatched_key: Some(found.clone()),
            ..Subject::default()
        };
        let is_idle = self.unmatched_at.until(self.seen_at) > RARE_THRESHOLDS * threshold_ms;
        (since.until(self.seen_at) >= threshold_ms && !is_idle).then(|| Condition {
            subject: Some(Arc::new(subject)),
            ..Cause::UnmatchedKey.since(*since)
        })
    }
}

impl Counts {
    fn of(ledger: &Ledger) -> Self {
        Self {
            completed: ledger.departed(DepartureReason::Acknowledged)
                + ledger.departed(DepartureReason::DeliveredNoAck),
            lost: Loss::ALL.map(|it| it.count(ledger)),
        }
    }

    /// Raises the counts, and returns their increases.
    fn advance(&mut self, to: &Self) -> Self {
        let raise = |own: &mut u64, to: u64| {
            let increase = to.saturating_sub(*own);
            *own += increase;
            increase
        };
        let mut lost = to.lost;
        for (own, new) in self.lost.iter_mut().zip(&mut lost) {
            *new = raise(own, *new);
        }
        let completed = raise(&mut self.completed, to.completed);
        Self { completed, lost }
    }
}

impl Episode {
    const fn new(loss: Loss, now: Millis) -> Self {
        Self {
            loss,
            count: 0,
            first_at: now,
            last_at: now,
            gap_ms: 0,
            share: (0, 0),
            halved_at: now,
            notable_at: None,
        }
    }

    const fn record(&mut self, now: Millis, lost: u64, completed: u64, threshold_ms: u64) {
        if self.share.1 >= SHARE_MESSAGES && self.halved_at.until(now) >= threshold_ms {
            (self.share, self.halved_at) = ((self.share.0 / 2, self.share.1 / 2), now);
        }
        if lost > 0 {
            (self.gap_ms, self.last_at) = (self.last_at.until(now), now);
            self.count += lost;
            self.share.0 += lost;
        } else if completed > 0 {
            self.gap_ms = 0;
        }
    }

    const fn is_notable(&self) -> bool {
        let percent_min = match self.loss.is_dead_lettered() {
            true => DEAD_LETTERED_PERCENT_MIN,
            false => LOST_PERCENT_MIN,
        };
        100 * self.share.0 >= percent_min * self.share.1
    }

    /// An episode in which nothing succeeds has no time limit, so a nightly loss adds up.
    fn continues(&self, now: Millis, threshold_ms: u64) -> bool {
        let is_old = self.last_at.until(now) > RARE_THRESHOLDS * threshold_ms;
        let is_over = is_old && (self.share.0 < self.share.1 || self.count >= SHARE_MESSAGES);
        let is_recent_burst = self.count >= BURST_MESSAGES
            && (self.notable_at).is_some_and(|it| is_recent(it.until(now), 0, threshold_ms));
        self.is_notable() && !is_over || is_recent_burst
    }

    fn is_listed(&self, now: Millis, threshold_ms: u64) -> bool {
        // A publisher learns of a refusal and can try again, so a short series does no harm.
        let lasted_until = if self.loss == Loss::Refused {
            self.last_at
        } else {
            now
        };
        self.count >= MESSAGES_MIN
            && self.first_at.until(lasted_until) >= threshold_ms
            && is_recent(self.last_at.until(now), self.gap_ms, threshold_ms)
    }
}
