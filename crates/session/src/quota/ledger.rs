//! The limits of all subjects, and their use of connections, channels and the publish rate.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tanda_model::{
    LimitReached, Millis, QuotaExceeded, QuotaTable, Resource, SharedLimit, Subject, Usage,
    UsageByVhost,
};

use super::bucket::Bucket;

/// Shared by all connections. They lock it to open or close a connection or channel, and to
/// publish under a rate limit.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Counts the changes of the limits, so that a connection notices one without the lock.
    version: AtomicU64,
    vhost_count: AtomicUsize,
    state: Mutex<LedgerState>,
}

/// The part of a batch that the publish rate admits.
#[derive(Debug, PartialEq, Eq)]
pub struct Allowance {
    /// The number of admitted messages.
    pub count: u64,
    /// Why the others are refused, if there are any.
    pub refusal: Option<RateRefusal>,
}

/// A refusal because of the publish rate.
#[derive(Debug, PartialEq, Eq)]
pub struct RateRefusal {
    /// The limit.
    pub error: QuotaExceeded,
    /// When a retry can succeed.
    pub retry_after_ms: u64,
}

/// Why a connection or channel cannot open.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AdmissionError {
    pub(crate) subject: Subject,
    cause: Cause,
}

#[derive(Debug, PartialEq, Eq)]
enum Cause {
    Quota(QuotaExceeded),
    Connections { reached: LimitReached, max: usize },
}

impl core::fmt::Display for AdmissionError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match &self.cause {
            Cause::Quota(error) => error.fmt(f),
            Cause::Connections { reached, max } => {
                f.write_str(&reached.describe("connection", max))
            }
        }
    }
}

/// What a connection holds of a subject's quota.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    pub(super) connections: u64,
    pub(super) channels: u64,
}

impl Share {
    pub(super) const CHANNEL: Self = Self {
        connections: 0,
        channels: 1,
    };

    /// The virtual host among the subjects, if this share is a connection.
    fn connected_vhost(self, subjects: &[Subject]) -> Option<&Arc<str>> {
        subjects.iter().find_map(|it| match it {
            Subject::Vhost(name) => (self.connections > 0).then_some(name),
            Subject::User(_) | Subject::Key(_) => None,
        })
    }
}

#[derive(Debug, Default)]
struct LedgerState {
    table: Arc<QuotaTable>,
    /// Only of subjects that have a connection or a quota.
    accounts: BTreeMap<Subject, Account>,
    connections: UsageByVhost<Arc<str>>,
    connections_max: Option<usize>,
}

#[derive(Debug, Default)]
struct Account {
    connections: Usage,
    channels: Usage,
    bucket: Bucket,
    /// Includes the pauses of publishers.
    rate_refusals: u64,
    /// The requests that the rate has failed.
    failed_publishes: u64,
}

impl Ledger {
    /// Replaces the limits. They apply to the next request of every connection.
    pub fn set_table(&self, table: Arc<QuotaTable>) {
        let mut state = self.lock();
        let accounts = &mut state.accounts;
        accounts.retain(|subject, it| it.connections.used > 0 || table.contains_key(subject));
        state.table = table;
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Sets the limit on connections that the virtual hosts share.
    pub fn set_connections_max(&self, max: usize) {
        self.lock().connections_max = Some(max);
    }

    /// Sets the number of virtual hosts.
    pub fn set_vhost_count(&self, count: usize) {
        // A needless store would take the cache line from every publisher.
        if self.vhost_count() != count {
            self.vhost_count.store(count, Ordering::Relaxed);
        }
    }

    /// The number of virtual hosts.
    #[must_use]
    pub fn vhost_count(&self) -> usize {
        self.vhost_count.load(Ordering::Relaxed)
    }

    /// The current limits.
    #[must_use]
    pub fn table(&self) -> Arc<QuotaTable> {
        Arc::clone(&self.lock().table)
    }

    /// A subject's use of a resource. `None` for the resources that the engine counts, and for a
    /// publish rate without a limit, which is not measured.
    #[must_use]
    pub fn usage(&self, subject: &Subject, resource: Resource, now: Millis) -> Option<Usage> {
        let mut state = self.lock();
        let account = state.accounts.get(subject);
        match resource {
            Resource::Connections => Some(account.map(|it| it.connections).unwrap_or_default()),
            Resource::Channels => Some(account.map(|it| it.channels).unwrap_or_default()),
            Resource::Queues | Resource::StoredBytes => None,
            Resource::PublishRate => state.paced(subject, now).map(|it| Usage {
                used: it.bucket.recent(),
                refusals: it.rate_refusals,
            }),
        }
    }

    /// For each subject that has a publish rate, the number of requests that it has failed.
    #[must_use]
    pub fn failed_publishes(&self) -> Vec<(Subject, u64)> {
        let state = self.lock();
        let accounts = state.accounts.iter().filter(|(subject, it)| {
            it.failed_publishes > 0 && state.max(subject, Resource::PublishRate).is_some()
        });
        accounts
            .map(|(subject, it)| (subject.clone(), it.failed_publishes))
            .collect()
    }

    /// Admits at most `wanted` messages of a publisher that retries the others.
    #[must_use]
    pub fn take(&self, subjects: &[Subject], now: Millis, wanted: u64) -> Allowance {
        let mut state = self.lock();
        let (mut count, mut strictest) = (wanted, None);
        for subject in subjects {
            if let Some(account) = state.paced(subject, now)
                && account.bucket.available() < count
            {
                (count, strictest) = (account.bucket.available(), Some(subject));
            }
        }
        for subject in subjects.iter().filter(|_| count > 0) {
            if let Some(account) = state.paced(subject, now) {
                account.bucket.take(count);
            }
        }
        let refusal = strictest.and_then(|it| Some(state.paced(it, now)?.refuse_rate(it)));
        Allowance { count, refusal }
    }

    /// Reserves between one and `wanted` messages for a publisher that can be paused. Returns
    /// their number, and when they may be published.
    ///
    /// # Errors
    /// A rate is zero.
    pub(super) fn reserve(
        &self,
        subjects: &[Subject],
        now: Millis,
        wanted: u64,
    ) -> Result<(u64, Millis), QuotaExceeded> {
        let mut state = self.lock();
        let (mut count, mut ready_at) = (wanted, now);
        for subject in subjects {
            match state.paced(subject, now) {
                Some(it) if it.bucket.rate() == 0 => return Err(it.refuse_rate(subject).error),
                Some(it) => count = count.min(it.bucket.turn()),
                None => {}
            }
        }
        for subject in subjects {
            if let Some(account) = state.paced(subject, now) {
                // Another thread may have passed a later time, which is no reason to wait.
                let at = account.bucket.reserve(count);
                if account.bucket.is_in_debt() {
                    account.rate_refusals += 1;
                    ready_at = ready_at.max(at);
                }
            }
        }
        Ok((count, ready_at))
    }

    /// Adds a share to all subjects, or to none.
    ///
    /// # Errors
    /// The first limit that it would exceed.
    pub(super) fn acquire(&self, subjects: &[Subject], share: Share) -> Result<(), AdmissionError> {
        let mut state = self.lock();
        for subject in subjects {
            state.check(subject, Resource::Connections, share.connections)?;
            state.check(subject, Resource::Channels, share.channels)?;
        }
        if let Some(vhost) = share.connected_vhost(subjects) {
            if let Some(max) = state.connections_max {
                let limit = SharedLimit {
                    max,
                    vhosts: self.vhost_count(),
                };
                let checked = limit.check(&state.connections, vhost, 1);
                checked.map_err(|reached| AdmissionError {
                    subject: Subject::Vhost(Arc::clone(vhost)),
                    cause: Cause::Connections { reached, max },
                })?;
            }
            state.connections.add(Arc::clone(vhost), 1);
        }
        for subject in subjects {
            let account = state.accounts.entry(subject.clone()).or_default();
            account.connections.used += share.connections;
            account.channels.used += share.channels;
        }
        Ok(())
    }

    pub(super) fn release(&self, subjects: &[Subject], share: Share) {
        let mut state = self.lock();
        if let Some(vhost) = share.connected_vhost(subjects) {
            state.connections.remove(vhost, 1);
        }
        for subject in subjects {
            if let Some(account) = state.accounts.get_mut(subject) {
                account.connections.used -= share.connections;
                account.channels.used -= share.channels;
                if account.connections.used == 0 && !state.table.contains_key(subject) {
                    state.accounts.remove(subject);
                }
            }
        }
    }

    pub(super) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    pub(super) fn limits_rate(&self, subjects: &[Subject]) -> bool {
        let state = self.lock();
        let rate = |subject| state.max(subject, Resource::PublishRate);
        subjects.iter().any(|subject| rate(subject).is_some())
    }

    fn lock(&self) -> MutexGuard<'_, LedgerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LedgerState {
    fn max(&self, subject: &Subject, resource: Resource) -> Option<u64> {
        self.table.get(subject)?.max(resource)
    }

    fn check(
        &mut self,
        subject: &Subject,
        resource: Resource,
        more: u64,
    ) -> Result<(), AdmissionError> {
        let Some(limit) = self.max(subject, resource).filter(|_| more > 0) else {
            return Ok(());
        };
        let account = self.accounts.entry(subject.clone()).or_default();
        let usage = match resource == Resource::Channels {
            true => &mut account.channels,
            false => &mut account.connections,
        };
        if usage.used + more <= limit {
            return Ok(());
        }
        usage.refusals += 1;
        let cause = Cause::Quota(QuotaExceeded {
            subject: subject.clone(),
            resource,
            limit,
            used: usage.used,
        });
        let subject = subject.clone();
        Err(AdmissionError { subject, cause })
    }

    /// The account of a subject with a rate limit, its bucket refilled.
    fn paced(&mut self, subject: &Subject, now: Millis) -> Option<&mut Account> {
        let rate = self.max(subject, Resource::PublishRate)?;
        let account = self.accounts.entry(subject.clone()).or_default();
        account.bucket.refill(now, rate);
        Some(account)
    }
}

impl Account {
    fn refuse_rate(&mut self, subject: &Subject) -> RateRefusal {
        self.rate_refusals += 1;
        self.failed_publishes += 1;
        RateRefusal {
            error: QuotaExceeded {
                subject: subject.clone(),
                resource: Resource::PublishRate,
                limit: self.bucket.rate(),
                used: self.bucket.recent(),
            },
            retry_after_ms: self.bucket.retry_after_ms(),
        }
    }
}
