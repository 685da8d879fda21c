//! Schedules password hashing, so that the failing logins of one tenant do not delay the others.
//!
//! A check takes four permits in turn, and the waiters at each step are served in order:
//!
//! ```text
//!  user name and address ─► user name ─► class ─► thread
//! ```
//!
//! A connection has one login at a time, so the connection limits bound the waiters.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use tanda_model::{PasswordHash, User};
use tokio::{sync::Semaphore, task::spawn_blocking, time::sleep};

use super::{
    password_cache::{PasswordCache, PasswordCacheKey},
    tenant_of,
};
use crate::{
    credentials::password::{self, PasswordMatch},
    login::keyed_semaphore::KeyedSemaphore,
};

#[derive(Debug)]
pub(super) struct PasswordChecks {
    clients: KeyedSemaphore<(String, Option<IpAddr>)>,
    names: KeyedSemaphore<String>,
    classes: KeyedSemaphore<Class>,
    threads: Arc<Semaphore>,
    /// The permits of `threads`.
    threads_max: u32,
    /// The caches are separate, so that wrong passwords evict no correct one.
    right: PasswordCache,
    wrong: PasswordCache,
    /// The names that had a wrong password.
    failing: PasswordCache,
    /// The duration of the last hash.
    hash_micros: AtomicU64,
}

/// The checks of one class together get one turn on each thread.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Class {
    Tenant(String),
    Failing,
    UnknownUser,
    NewPassword,
}

/// A password to check.
pub(super) struct PasswordAttempt {
    pub(super) name: String,
    /// `None` if no user has the name.
    pub(super) user: Option<Arc<User>>,
    pub(super) password: Vec<u8>,
    pub(super) address: Option<IpAddr>,
}

pub(super) enum CheckOutcome {
    Wrong,
    /// `upgraded` replaces an outdated hash.
    Right {
        upgraded: Option<String>,
    },
}

impl PasswordChecks {
    pub(super) fn new(threads: usize) -> Arc<Self> {
        let cache = || PasswordCache::new(Instant::now());
        Arc::new(Self {
            clients: KeyedSemaphore::new(1),
            names: KeyedSemaphore::new(1),
            classes: KeyedSemaphore::new(threads),
            threads: Arc::new(Semaphore::new(threads)),
            threads_max: u32::try_from(threads).unwrap_or(u32::MAX),
            right: cache(),
            wrong: cache(),
            failing: cache(),
            hash_micros: AtomicU64::new(0),
        })
    }

    /// `None` if the check could not run.
    pub(super) async fn check(self: &Arc<Self>, attempt: PasswordAttempt) -> Option<CheckOutcome> {
        if let Some(outcome) = self.cached(&attempt) {
            return Some(self.without_hashing(outcome).await);
        }
        let client = self
            .clients
            .acquire((attempt.name.clone(), attempt.address))
            .await?;
        let name = self.names.acquire(attempt.name.clone()).await?;
        // The previous holder may have checked the same password.
        if let Some(outcome) = self.cached(&attempt) {
            drop((client, name));
            return Some(self.without_hashing(outcome).await);
        }
        let is_busy = self.threads.available_permits() == 0;
        if is_busy && attempt.user.is_none() {
            // The hash would only hide that the user is unknown, and a wait as long does that too.
            drop(self.threads.acquire().await);
            self.remember_wrong(&attempt);
            return Some(self.without_hashing(CheckOutcome::Wrong).await);
        }
        let class = match &attempt.user {
            None => Class::UnknownUser,
            Some(_) if self.is_failing(&attempt.name) => Class::Failing,
            Some(user) => Class::Tenant(tenant_of(user).to_owned()),
        };
        let weight = attempt.entry().hash.map_or(1, password::weight);
        let this = Arc::clone(self);
        let verify = move || {
            let _permits = (client, name);
            this.verify(&attempt)
        };
        self.run(class, weight, verify).await
    }

    /// Hashes a new password. `None` if it is too long.
    pub(super) async fn hash(&self, secret: Vec<u8>, salt: u128) -> Option<String> {
        self.run(Class::NewPassword, 1, move || {
            password::hash_with_salt(&secret, salt)
        })
        .await?
    }

    /// Whether a check for this name has to wait for others of the name, or for failing ones.
    pub(super) fn is_contended(&self, name: &str) -> bool {
        self.names.is_exhausted(&name.to_owned()) || self.is_failing(name)
    }

    async fn run<T: Send + 'static>(
        &self,
        class: Class,
        weight: u32,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let class = self.classes.acquire(class).await?;
        let thread = Arc::clone(&self.threads).acquire_many_owned(weight.min(self.threads_max));
        let thread = thread.await.ok()?;
        let running = spawn_blocking(move || {
            // The work continues if the client disconnects, so it owns the permits.
            let _permits = (class, thread);
            work()
        });
        running.await.ok()
    }

    fn verify(&self, attempt: &PasswordAttempt) -> CheckOutcome {
        let (entry, started) = (attempt.entry(), Instant::now());
        let verdict = password::verify(entry.hash, entry.password);
        let micros = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.hash_micros.store(micros, Ordering::Relaxed);
        if verdict == PasswordMatch::Wrong {
            self.remember_wrong(attempt);
            return CheckOutcome::Wrong;
        }
        self.right.add(entry, Instant::now());
        let outdated = entry
            .hash
            .filter(|_| verdict == PasswordMatch::RightButOutdated);
        CheckOutcome::Right {
            upgraded: outdated.and_then(|old| password::upgrade_hash(entry.password, old)),
        }
    }

    fn cached(&self, attempt: &PasswordAttempt) -> Option<CheckOutcome> {
        let (entry, now) = (attempt.entry(), Instant::now());
        if self.right.has(entry, now) {
            return Some(CheckOutcome::Right { upgraded: None });
        }
        self.wrong.has(entry, now).then_some(CheckOutcome::Wrong)
    }

    /// Delays a refusal as long as a hash would, which also paces clients that retry at once.
    async fn without_hashing(&self, outcome: CheckOutcome) -> CheckOutcome {
        if matches!(outcome, CheckOutcome::Wrong) {
            sleep(Duration::from_micros(
                self.hash_micros.load(Ordering::Relaxed),
            ))
            .await;
        }
        outcome
    }

    fn remember_wrong(&self, attempt: &PasswordAttempt) {
        self.wrong.add(attempt.entry(), Instant::now());
        if attempt.user.is_some() {
            self.failing
                .add(PasswordCacheKey::of_name(&attempt.name), Instant::now());
        }
    }

    fn is_failing(&self, name: &str) -> bool {
        self.failing
            .peek(PasswordCacheKey::of_name(name), Instant::now())
    }
}

impl PasswordAttempt {
    fn entry(&self) -> PasswordCacheKey<'_> {
        let hash = self.user.as_ref().and_then(|it| it.password.as_ref());
        PasswordCacheKey {
            name: &self.name,
            hash: hash.map(PasswordHash::reveal),
            password: &self.password,
        }
    }
}

#[cfg(test)]
mod tests {
    use tanda_model::{UserId, VhostPermissions};
    use tokio::task::{JoinSet, yield_now};

    use super::*;

    const FLOOD: usize = 50;

    /// The stored hash is malformed, so the check fails at once.
    fn attempt(name: &str, vhost: &str, password: usize) -> PasswordAttempt {
        let permissions = VhostPermissions {
            configure: "".into(),
            write: "".into(),
            read: "".into(),
        };
        let user = User {
            id: UserId(1),
            name: name.into(),
            password: Some(PasswordHash::new("$")),
            password_version: 1,
            tags: [].into(),
            permissions: [(vhost.into(), permissions)].into(),
            topics: [].into(),
        };
        PasswordAttempt {
            name: name.to_owned(),
            user: Some(Arc::new(user)),
            password: password.to_string().into(),
            address: None,
        }
    }

    /// Queues the flood and then `last`, and counts the flood's checks up to the turn of `last`.
    async fn first_round(
        checks: &Arc<PasswordChecks>,
        flood: impl Fn(usize) -> PasswordAttempt,
        last: impl Fn() -> PasswordAttempt,
    ) -> usize {
        let (thread, mut tasks) = (checks.threads.acquire().await, JoinSet::new());
        for attempt in (0..FLOOD).map(&flood).chain([last()]) {
            let checks = Arc::clone(checks);
            tasks.spawn(async move { checks.check(attempt).await });
            yield_now().await;
        }
        drop(thread);
        loop {
            // No check runs while the test holds the only thread.
            let _thread = checks.threads.acquire().await;
            if checks.cached(&last()).is_some() {
                return (0..FLOOD).filter_map(|n| checks.cached(&flood(n))).count();
            }
            yield_now().await;
        }
    }

    #[tokio::test]
    async fn users_addresses_and_virtual_hosts_take_turns() {
        let one_user = |n| attempt("noisy", "a", n);
        let other_user = || attempt("quiet", "a", 0);
        assert!(first_round(&PasswordChecks::new(1), one_user, other_user).await <= 3);
        let other_address = || PasswordAttempt {
            address: Some([127, 0, 0, 2].into()),
            ..one_user(FLOOD)
        };
        assert!(first_round(&PasswordChecks::new(1), one_user, other_address).await <= 3);
        let many_users = |n: usize| attempt(&n.to_string(), "b", 0);
        assert!(first_round(&PasswordChecks::new(1), many_users, other_user).await <= 3);
    }

    #[tokio::test]
    async fn failing_users_of_all_virtual_hosts_share_one_turn() {
        let checks = PasswordChecks::new(1);
        let own_vhost = |n: usize, password| attempt(&n.to_string(), &n.to_string(), password);
        for n in 0..FLOOD {
            checks.check(own_vhost(n, 0)).await;
        }
        assert_eq!(
            first_round(&checks, |n| own_vhost(n, 1), || attempt("quiet", "a", 0)).await,
            1
        );
    }

    #[tokio::test]
    async fn repeated_wrong_passwords_and_waiting_unknown_users_are_not_hashed() {
        let checks = PasswordChecks::new(1);
        checks.check(attempt("stale", "a", 0)).await;
        let thread = checks.threads.acquire().await;
        checks.hash_micros.store(0, Ordering::Relaxed);
        assert!(matches!(
            checks.check(attempt("stale", "a", 0)).await,
            Some(CheckOutcome::Wrong)
        ));
        let unknown = PasswordAttempt {
            user: None,
            ..attempt("unknown", "a", 0)
        };
        let (outcome, ()) = tokio::join!(checks.check(unknown), async { drop(thread) });
        assert!(matches!(outcome, Some(CheckOutcome::Wrong)));
        assert_eq!(checks.hash_micros.load(Ordering::Relaxed), 0);
    }
}
