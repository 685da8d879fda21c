//! Caches recently checked passwords, so that a thousand clients of one user reconnecting at once
//! do not need a thousand slow checks.
//!
//! The cache holds no passwords, only a digest of the password, user name and stored hash, with a
//! per-process salt. Changing the user's hash invalidates the entry.

use std::{
    collections::HashSet,
    mem,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use crate::host::random;

/// An entry lives at least this long after its last use, and at most twice as long.
const TTL: Duration = Duration::from_secs(60);
/// Maximum entries in each of the two generations.
const GENERATION_MAX: usize = 5_000;

type Fingerprint = [u8; 32];

/// What the outcome of a check depends on.
#[derive(Clone, Copy)]
pub(super) struct PasswordCacheKey<'a> {
    pub(super) name: &'a str,
    pub(super) hash: Option<&'a str>,
    pub(super) password: &'a [u8],
}

impl<'a> PasswordCacheKey<'a> {
    pub(super) const fn of_name(name: &'a str) -> Self {
        Self {
            name,
            hash: None,
            password: &[],
        }
    }
}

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

    fn fingerprint(&self, entry: PasswordCacheKey<'_>) -> Fingerprint {
        let hash = entry.hash.unwrap_or_default().as_bytes();
        let mut digest = Sha256::new();
        for part in self.salt {
            digest.update(part.to_be_bytes());
        }
        for part in [entry.name.as_bytes(), hash, entry.password] {
            digest.update((part.len() as u64).to_be_bytes());
            digest.update(part);
        }
        digest.finalize().into()
    }

    /// Whether the entry is cached, which extends its life.
    pub(super) fn has(&self, entry: PasswordCacheKey<'_>, now: Instant) -> bool {
        let fingerprint = self.fingerprint(entry);
        let mut state = self.state.lock();
        state.rotate(now);
        let is_old = state.old.remove(&fingerprint);
        if is_old {
            state.add(fingerprint, now);
        }
        is_old || state.young.contains(&fingerprint)
    }

    /// Like [`Self::has`], without extending the entry's life.
    pub(super) fn peek(&self, entry: PasswordCacheKey<'_>, now: Instant) -> bool {
        let fingerprint = self.fingerprint(entry);
        let mut state = self.state.lock();
        state.rotate(now);
        state.young.contains(&fingerprint) || state.old.contains(&fingerprint)
    }

    pub(super) fn add(&self, entry: PasswordCacheKey<'_>, now: Instant) {
        let fingerprint = self.fingerprint(entry);
        let mut state = self.state.lock();
        state.rotate(now);
        state.add(fingerprint, now);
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
    use super::*;

    fn anna<'a>(hash: &'a str, password: &'a [u8]) -> PasswordCacheKey<'a> {
        PasswordCacheKey {
            name: "anna",
            hash: Some(hash),
            password,
        }
    }

    #[test]
    fn an_entry_holds_for_one_name_hash_and_password_until_it_expires() {
        let start = Instant::now();
        let (password_cache, entry) = (PasswordCache::new(start), anna("$1", b"pw"));
        assert!(!password_cache.has(entry, start));
        password_cache.add(entry, start);
        assert!(password_cache.has(entry, start));
        assert!(!password_cache.has(anna("$1", b"pw2"), start));
        assert!(!password_cache.has(anna("$2", b"pw"), start));
        assert!(!password_cache.has(
            PasswordCacheKey {
                name: "berta",
                ..entry
            },
            start
        ));
        assert!(!password_cache.has(
            PasswordCacheKey {
                hash: None,
                ..entry
            },
            start
        ));
        // A used entry stays, and an unused one expires.
        let later = start + TTL + TTL / 2;
        assert!(password_cache.has(entry, later));
        assert!(password_cache.has(entry, later + TTL));
        assert!(!password_cache.has(entry, later + TTL * 4));
    }

    #[test]
    fn the_password_cache_is_bounded() {
        let start = Instant::now();
        let password_cache = PasswordCache::new(start);
        for n in 0..GENERATION_MAX * 3 {
            password_cache.add(anna("$1", n.to_string().as_bytes()), start);
        }
        let state = password_cache.state.lock();
        assert!(state.young.len() + state.old.len() <= GENERATION_MAX * 2);
    }
}
