//! An immutable table of API keys.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ahash::RandomState;
use serde::{Deserialize, Serialize};

use crate::{ApiKeyHash, CredentialError, Grant, Millis, Permission, VhostInfo};

/// Longer secrets are rejected without hashing.
const SECRET_BYTES_MAX: usize = 4096;

/// An API key's id, displayed as `k7`; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ApiKeyId(pub u64);

impl ApiKeyId {
    /// Parses exactly the [`fmt::Display`] form.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.strip_prefix('k')?;
        let is_plain = !digits.starts_with(['0', '+']);
        let id = digits.parse().ok().filter(|_| is_plain)?;
        Some(Self(id))
    }
}

impl fmt::Display for ApiKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "k{}", self.0)
    }
}

/// An API key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ApiKey {
    /// The id.
    pub id: ApiKeyId,
    /// The display name.
    pub name: Arc<str>,
    /// Creation time.
    pub created_at: Millis,
    /// Expiry time; `None` = never.
    pub expires_at: Option<Millis>,
    /// Grants every permission.
    pub is_superadmin: bool,
    /// Created from the configured bootstrap secret.
    pub is_bootstrap: bool,
    /// The permissions.
    pub grants: Arc<[Grant]>,
    /// The hash of the secret.
    pub hash: ApiKeyHash,
    /// The virtual host that the key is bound to; `None` for every superadmin key. It is not sent
    /// between nodes: a request names its virtual host, and carries a key only for the grants.
    #[serde(skip)]
    pub vhost: Option<VhostInfo>,
}

impl ApiKey {
    /// Whether the key has expired at `now`.
    #[must_use]
    pub fn is_expired(&self, now: Millis) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// Whether the key has `permission` on `queue`.
    #[must_use]
    pub fn may(&self, permission: Permission, queue: &str) -> bool {
        let covers = |grant: &Grant| grant.permission == permission && grant.covers(queue);
        self.is_superadmin || self.grants.iter().any(covers)
    }

    /// Whether the key has a permission on `queue` that lets it see the queue.
    #[must_use]
    pub fn may_touch(&self, queue: &str) -> bool {
        let covers = |grant: &Grant| grant.permission != Permission::Track && grant.covers(queue);
        self.is_superadmin || self.grants.iter().any(covers)
    }

    /// Whether the key has `admin` on `*`.
    #[must_use]
    pub fn may_administer_all(&self) -> bool {
        let is_all =
            |grant: &Grant| grant.permission == Permission::Admin && grant.covers_everything();
        self.is_superadmin || self.grants.iter().any(is_all)
    }

    /// The total length of the patterns in the key's grants.
    pub fn pattern_bytes(&self) -> usize {
        self.grants.iter().map(|grant| grant.pattern.len()).sum()
    }
}

/// An immutable version of all API keys; cheap to share.
#[derive(Clone, Debug)]
pub struct ApiKeyTable {
    by_id: BTreeMap<ApiKeyId, Arc<ApiKey>>,
    /// Indexed by a keyed hash of the secret's hash, so that lookup timing reveals nothing about
    /// the stored hashes.
    by_tag: BTreeMap<(u64, ApiKeyId), Arc<ApiKey>>,
    /// The keys that are bound to a virtual host.
    bound: BTreeSet<ApiKeyId>,
    hasher: RandomState,
    /// The hash of the latest bootstrap key, even if it was revoked.
    pub bootstrap: Option<ApiKeyHash>,
}

impl Default for ApiKeyTable {
    /// An empty table, which rejects every secret.
    fn default() -> Self {
        Self::new(RandomState::with_seeds(0, 0, 0, 0))
    }
}

impl ApiKeyTable {
    /// Creates an empty table.
    pub const fn new(hasher: RandomState) -> Self {
        Self {
            by_id: BTreeMap::new(),
            by_tag: BTreeMap::new(),
            bound: BTreeSet::new(),
            hasher,
            bootstrap: None,
        }
    }

    /// Finds the API key for a secret.
    ///
    /// # Errors
    /// `CredentialError` if the secret matches no key that is valid at `now`.
    pub fn authenticate(
        &self,
        secret: Option<&[u8]>,
        now: Millis,
    ) -> Result<&Arc<ApiKey>, CredentialError> {
        let secret = secret.filter(|secret| !secret.is_empty());
        let secret = secret.ok_or(CredentialError::Missing)?;
        if secret.len() > SECRET_BYTES_MAX {
            return Err(CredentialError::Unknown);
        }
        let hash = ApiKeyHash::of(secret);
        let tag = self.hasher.hash_one(hash.bytes());
        let found = self
            .by_tag
            .range((tag, ApiKeyId(0))..=(tag, ApiKeyId(u64::MAX)))
            .map(|(_, key)| key)
            .find(|key| key.hash.is_same(&hash))
            .ok_or(CredentialError::Unknown)?;
        if found.is_expired(now) {
            return Err(CredentialError::Expired { key: found.id });
        }
        Ok(found)
    }

    /// Finds an API key by id.
    #[must_use]
    pub fn find(&self, id: ApiKeyId) -> Option<&Arc<ApiKey>> {
        self.by_id.get(&id)
    }

    /// All API keys, in creation order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<ApiKey>> {
        self.by_id.values()
    }

    /// Number of keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether any key is bound to a virtual host.
    #[must_use]
    pub fn has_bound_keys(&self) -> bool {
        !self.bound.is_empty()
    }

    /// Whether a bootstrap key was ever created.
    #[must_use]
    pub const fn was_bootstrapped(&self) -> bool {
        self.bootstrap.is_some()
    }

    /// Whether there are no keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Whether any key has this hash.
    pub fn has_hash(&self, hash: &ApiKeyHash) -> bool {
        self.iter().any(|key| key.hash.is_same(hash))
    }

    /// The key with the next higher id.
    pub fn after(&self, id: ApiKeyId) -> Option<&Arc<ApiKey>> {
        let from = ApiKeyId(id.0.saturating_add(1));
        self.by_id.range(from..).next().map(|(_, key)| key)
    }

    /// Adds a key, or replaces the one with the same id and hash.
    pub fn insert(&mut self, key: Arc<ApiKey>) {
        let tag = self.hasher.hash_one(key.hash.bytes());
        self.by_tag.insert((tag, key.id), Arc::clone(&key));
        self.bound.extend(key.vhost.as_ref().map(|_| key.id));
        self.by_id.insert(key.id, key);
    }

    /// Removes a key and returns it.
    pub fn remove(&mut self, id: ApiKeyId) -> Option<Arc<ApiKey>> {
        let key = self.by_id.remove(&id)?;
        let tag = self.hasher.hash_one(key.hash.bytes());
        self.bound.remove(&id);
        self.by_tag.remove(&(tag, id));
        Some(key)
    }

    /// # Panics
    /// If the table's two indexes disagree.
    pub fn assert_invariants(&self) {
        assert_eq!(self.by_id.len(), self.by_tag.len(), "keys in both indices");
        for ((_, id), key) in &self.by_tag {
            let same = self
                .by_id
                .get(id)
                .is_some_and(|other| Arc::ptr_eq(other, key));
            assert!(same, "API key {id} differs between the indices");
        }
    }
}
