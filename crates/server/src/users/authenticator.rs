//! Authenticates peers.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Instant,
};

use tanda_engine::{ApiKeyTable, PasswordHash, User, UserId, admin_call::Rehash};
use tanda_session::login::{Authentication, Identity, Login, LoginError, Proof};
use tokio::sync::{Semaphore, mpsc, watch};

use super::{
    Authenticated, GUEST, GuestRules, Principals, Rules,
    attempts::Attempts,
    authenticated::Credential,
    identity::UserIdentity,
    password::{self, Verdict},
    password_cache::PasswordCache,
};
use crate::clock::Clock;

/// Maximum logins waiting for a password check; further ones are told to retry.
const WAITING_MAX: usize = 4_096;
/// Maximum users whose compiled permissions are cached; beyond it the cache is cleared.
const IDENTITIES_MAX: usize = 1_024;

#[derive(Debug)]
pub(crate) struct Authenticator {
    principals: watch::Receiver<Principals>,
    clock: Clock,
    rules: Rules,
    /// Unknown until the first user exists. Meanwhile no user can log in.
    guest_rules: OnceLock<GuestRules>,
    /// Limits concurrent password checks.
    running: Semaphore,
    /// Limits the logins that wait for a check.
    waiting: Semaphore,
    password_cache: PasswordCache,
    identities: Mutex<HashMap<UserId, Arc<UserIdentity>>>,
    /// Receives upgraded password hashes.
    rehash: mpsc::Sender<Rehash>,
    pub(crate) attempts: Attempts,
}

impl Authenticator {
    pub(crate) fn new(
        principals: watch::Receiver<Principals>,
        clock: Clock,
        rules: Rules,
        rehash: mpsc::Sender<Rehash>,
    ) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            principals,
            clock,
            rules,
            guest_rules: OnceLock::new(),
            // Leave half of the cores for messaging during a burst of logins.
            running: Semaphore::new((cores / 2).max(1)),
            waiting: Semaphore::new(WAITING_MAX),
            password_cache: PasswordCache::new(Instant::now()),
            identities: Mutex::default(),
            rehash,
            attempts: Attempts::default(),
        }
    }

    /// Sets the rules for guest, unless they are set.
    pub(crate) fn init_guest_rules(&self, rules: impl FnOnce() -> GuestRules) {
        self.guest_rules.get_or_init(rules);
    }

    /// Whether clients need credentials now. In a cluster it can turn on while the node runs.
    pub(crate) fn authentication(&self) -> Authentication {
        let when = self.rules.requires_credentials;
        if when.applies(&self.principals.borrow().keys) {
            Authentication::On
        } else {
            Authentication::Off
        }
    }

    /// Whether guest may log in with the default password.
    pub(super) fn allows_default_password(&self, keys: &ApiKeyTable) -> bool {
        let rules = self.guest_rules.get();
        rules.is_some_and(|rules| !rules.refuses_default_password.applies(keys))
    }

    /// The current users and keys.
    pub(crate) fn newest(&self) -> Principals {
        self.principals.borrow().clone()
    }

    /// Authenticates a login. This is deliberately slow, so do not await it where it would block
    /// other work.
    pub(crate) async fn admit(
        &self,
        login: &Login,
        peer: Option<SocketAddr>,
    ) -> Result<Authenticated, LoginError> {
        let admitted = match &login.proof {
            Proof::Password { user, password } => self.by_password(user, password.reveal()).await?,
            Proof::Certificate { name } => {
                let newest = self.newest();
                let user = newest.users.find(name).ok_or(LoginError::Refused)?;
                Authenticated {
                    identity: self.identity_of(user),
                    credential: Credential::Certificate(Arc::clone(user)),
                }
            }
            Proof::Token(token) => self.by_key(token.reveal()).ok_or(LoginError::Refused)?,
        };
        if let Some(user) = admitted.user() {
            self.check_loopback(user, peer)?;
        }
        Ok(admitted)
    }

    fn check_loopback(&self, user: &User, peer: Option<SocketAddr>) -> Result<(), LoginError> {
        let is_loopback = peer.is_some_and(|peer| peer.ip().to_canonical().is_loopback());
        let rules = self.guest_rules.get().ok_or(LoginError::Overloaded)?;
        let mut bound = rules.loopback_users.iter();
        if !is_loopback && bound.any(|name| **name == *user.name) {
            return Err(LoginError::LoopbackOnly);
        }
        Ok(())
    }

    fn by_key(&self, secret: &[u8]) -> Option<Authenticated> {
        let newest = self.newest();
        let found = newest
            .keys
            .authenticate(Some(secret), self.clock.wall_now());
        found.ok().map(|key| Authenticated::by_key(key, self))
    }

    /// The virtual host in which API key grants apply.
    pub(crate) fn grants_vhost(&self) -> Arc<str> {
        Arc::clone(&self.rules.grants_vhost)
    }

    async fn by_password(&self, name: &str, secret: &[u8]) -> Result<Authenticated, LoginError> {
        // Keys are random and cannot be guessed, so they need no slow hash.
        if let Some(admitted) = self.by_key(secret) {
            return Ok(admitted);
        }
        let user = self.check(name, secret).await?;
        let is_default = name == GUEST && secret == GUEST.as_bytes();
        if is_default && !self.allows_default_password(&self.newest().keys) {
            return Err(LoginError::Refused);
        }
        Ok(Authenticated {
            identity: self.identity_of(&user),
            credential: Credential::Password { user, is_default },
        })
    }

    /// Returns the user if the password is correct.
    async fn check(&self, name: &str, secret: &[u8]) -> Result<Arc<User>, LoginError> {
        if let Some(user) = self.known(name, secret) {
            return Ok(user);
        }
        let overloaded = |_closed| LoginError::Overloaded;
        let waiting = self
            .waiting
            .try_acquire()
            .map_err(|_full| LoginError::Overloaded)?;
        let running = self.running.acquire().await.map_err(overloaded)?;
        drop(waiting);
        // A concurrent login of the same user may have filled the cache.
        if let Some(user) = self.known(name, secret) {
            return Ok(user);
        }
        let user = self.newest().users.find(name).cloned();
        let stored = user.as_ref().and_then(|user| user.password.clone());
        let (against, password) = (stored.clone(), secret.to_vec());
        let checked = tokio::task::spawn_blocking(move || {
            let against = against.as_ref().map(PasswordHash::reveal);
            let verdict = password::verify(against, &password);
            let upgraded = (verdict == Verdict::RightButOutdated).then(|| {
                let old = against.unwrap_or_default();
                password::upgrade_hash(&password, old)
            });
            (verdict, upgraded.flatten())
        });
        let (verdict, upgraded) = checked.await.map_err(|_panic| LoginError::Overloaded)?;
        drop(running);
        let (Some(stored), Some(_)) = (stored, user) else {
            return Err(LoginError::Refused);
        };
        // The user may have been changed or deleted during the check.
        let user = self.newest().users.find(name).cloned();
        let user = user.filter(|user| user.password.as_ref() == Some(&stored));
        let user = user.filter(|_| verdict != Verdict::Wrong);
        let user = user.ok_or(LoginError::Refused)?;
        self.password_cache.add(&user, secret, Instant::now());
        if let Some(upgraded) = upgraded {
            self.rehash(&user, stored, &upgraded);
        }
        Ok(user)
    }

    /// Returns the user if this password was verified recently.
    fn known(&self, name: &str, secret: &[u8]) -> Option<Arc<User>> {
        let user = self.newest().users.find(name).cloned()?;
        let is_known = self.password_cache.has(&user, secret, Instant::now());
        is_known.then_some(user)
    }

    /// Upgrades an outdated hash, which is only possible at login, when the password is known.
    fn rehash(&self, user: &User, from: PasswordHash, to: &str) {
        let request = Rehash {
            user: user.name.to_string(),
            from,
            to: PasswordHash::new(to),
        };
        if self.rehash.try_send(request).is_err() {
            tracing::debug!(user = %user.name, "cannot upgrade a password hash; keeping it");
        }
    }

    pub(crate) async fn is_right(&self, name: &str, secret: &[u8]) -> bool {
        self.check(name, secret).await.is_ok()
    }

    /// Whether the user's stored hash is `hash`, or an upgrade of it.
    pub(crate) fn is_rehash_of(user: &User, hash: &PasswordHash) -> bool {
        let stored = user.password.as_ref();
        stored.is_some_and(|stored| password::is_rehash_of(stored.reveal(), hash.reveal()))
    }

    /// Hashes a new password. `None` if it is too long, or too many checks are waiting.
    pub(crate) async fn hash(&self, secret: Vec<u8>) -> Option<PasswordHash> {
        let waiting = self.waiting.try_acquire().ok()?;
        let running = self.running.acquire().await.ok()?;
        drop(waiting);
        let hashed = tokio::task::spawn_blocking(move || password::hash(&secret));
        let hash = hashed.await.ok()??;
        drop(running);
        Some(PasswordHash::new(&hash))
    }

    /// A user's compiled permissions, shared by all of that user's connections.
    pub(crate) fn identity_of(&self, user: &Arc<User>) -> Arc<dyn Identity> {
        let mut identities = self
            .identities
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = identities.get(&user.id)
            && Arc::ptr_eq(known.user(), user)
        {
            return Arc::clone(known) as Arc<dyn Identity>;
        }
        if identities.len() >= IDENTITIES_MAX {
            identities.clear();
        }
        let made = Arc::new(UserIdentity::new(user));
        identities.insert(user.id, Arc::clone(&made));
        made
    }
}

#[cfg(test)]
mod tests;
