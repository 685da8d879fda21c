//! Caches recently verified passwords, so that a thousand clients of one user reconnecting at once
//! do not need a thousand slow checks.
//!
//! The cache holds no passwords, only a digest of the password, user name and stored hash, with a
//! per-process salt. Changing the user's hash invalidates the entry.

use std::{
    collections::HashSet,
    mem,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use sha2::{Digest, Sha256};
use tanda_engine::User;

use crate::random;

/// An entry lives at least this long after its last use, and at most twice as long.
const TTL: Duration = Duration::from_secs(60);
/// Maximum entries in each of the two generations.
const GENERATION_MAX: usize = 5_000;

type Fingerprint = [u8; 32];

#[derive(Debug)]
pub(super) struct PasswordCache {
    salt: [u128; 2],
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    young: HashSet<Fingerprint>,
    old: HashSet<Fingerprint>,
    rotated_at: Instant,
}

impl PasswordCache {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            salt: [random::u128(), random::u128()],
            state: Mutex::new(State {
                young: HashSet::new(),
                old: HashSet::new(),
                rotated_at: now,
            }),
        }
    }

    fn fingerprint(&self, user: &User, password: &[u8]) -> Option<Fingerprint> {
        let hash = user.password.as_ref()?.reveal().as_bytes();
        let mut digest = Sha256::new();
        for part in self.salt {
            digest.update(part.to_be_bytes());
        }
        for part in [user.name.as_bytes(), hash, password] {
            digest.update((part.len() as u64).to_be_bytes());
            digest.update(part);
        }
        Some(digest.finalize().into())
    }

    /// Whether this password was recently verified for the user.
    pub(super) fn has(&self, user: &User, password: &[u8], now: Instant) -> bool {
        let Some(fingerprint) = self.fingerprint(user, password) else {
            return false;
        };
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.rotate(now);
        let is_old = state.old.remove(&fingerprint);
        if is_old {
            state.add(fingerprint, now);
        }
        is_old || state.young.contains(&fingerprint)
    }

    /// Records a verified password.
    pub(super) fn add(&self, user: &User, password: &[u8], now: Instant) {
        if let Some(fingerprint) = self.fingerprint(user, password) {
            let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
            state.rotate(now);
            state.add(fingerprint, now);
        }
    }
}

impl State {
    fn rotate(&mut self, now: Instant) {
        let since = now.duration_since(self.rotated_at);
        if since >= TTL {
            self.old = mem::take(&mut self.young);
            if since >= TTL * 2 {
                self.old.clear();
            }
            self.rotated_at = now;
        }
    }

    fn add(&mut self, fingerprint: Fingerprint, now: Instant) {
        if self.young.len() >= GENERATION_MAX {
            self.old = mem::take(&mut self.young);
            self.rotated_at = now;
        }
        self.young.insert(fingerprint);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tanda_engine::{PasswordHash, UserId};

    use super::*;

    fn user(hash: &str) -> User {
        User {
            id: UserId(1),
            name: "anna".into(),
            password: Some(PasswordHash::new(hash)),
            password_version: 1,
            tags: [].into(),
            permissions: BTreeMap::new(),
            topics: BTreeMap::new(),
        }
    }

    #[test]
    fn cache_entries_expire_and_depend_on_the_stored_hash() {
        let start = Instant::now();
        let password_cache = PasswordCache::new(start);
        let anna = user("$1");
        assert!(!password_cache.has(&anna, b"pw", start));
        password_cache.add(&anna, b"pw", start);
        assert!(password_cache.has(&anna, b"pw", start));
        assert!(!password_cache.has(&anna, b"pw2", start));
        assert!(!password_cache.has(&user("$2"), b"pw", start));
        let nobody = User {
            password: None,
            ..user("")
        };
        password_cache.add(&nobody, b"pw", start);
        assert!(!password_cache.has(&nobody, b"pw", start));
        // A used entry stays, and an unused one expires.
        let later = start + TTL + TTL / 2;
        assert!(password_cache.has(&anna, b"pw", later));
        assert!(password_cache.has(&anna, b"pw", later + TTL));
        assert!(!password_cache.has(&anna, b"pw", later + TTL * 4));
    }

    #[test]
    fn the_password_cache_is_bounded() {
        let start = Instant::now();
        let password_cache = PasswordCache::new(start);
        for n in 0..GENERATION_MAX * 3 {
            password_cache.add(&user("$1"), n.to_string().as_bytes(), start);
        }
        let state = password_cache.state.lock().unwrap();
        assert!(state.young.len() + state.old.len() <= GENERATION_MAX * 2);
    }
}
