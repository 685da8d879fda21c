//! API keys and their permissions.
//!
//! Sessions authorize requests with an immutable copy of the [`ApiKeyTable`]. The engine sees only
//! hashes; the server generates the secrets.

use std::sync::Arc;

use ahash::RandomState;
use tanda_model::{ApiKey, ApiKeyId, ApiKeyTable, VhostInfo};

use crate::record::api_keys::ApiKeyRecord;

/// The catalog of API keys.
#[derive(Debug)]
pub(crate) struct ApiKeys {
    table: ApiKeyTable,
    /// Ids are never reused.
    next_id: u64,
    /// Starts at 1 and grows with each change.
    version: u64,
    /// Bytes of all patterns.
    pattern_bytes: usize,
}

impl ApiKeys {
    pub(super) fn new(hasher: &RandomState) -> Self {
        Self {
            table: ApiKeyTable::new(hasher.clone()),
            next_id: 1,
            version: 1,
            pattern_bytes: 0,
        }
    }

    pub(crate) const fn table(&self) -> &ApiKeyTable {
        &self.table
    }

    pub(crate) const fn next_id(&self) -> ApiKeyId {
        ApiKeyId(self.next_id)
    }

    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    pub(crate) const fn pattern_bytes(&self) -> usize {
        self.pattern_bytes
    }

    /// The keys that are bound to a selected virtual host.
    pub(crate) fn bound_to(
        &self,
        select: impl Fn(&VhostInfo) -> bool,
    ) -> impl Iterator<Item = ApiKeyId> {
        let keys = self.table.iter();
        keys.filter_map(move |key| select(key.vhost.as_ref()?).then_some(key.id))
    }

    /// Ignores unknown keys: a snapshot can be newer than the records that follow it.
    pub(super) fn apply(&mut self, record: ApiKeyRecord) {
        self.version += 1;
        match record {
            ApiKeyRecord::Created(key) => {
                if key.is_bootstrap {
                    self.table.bootstrap = Some(key.hash);
                }
                self.insert(key);
            }
            ApiKeyRecord::Revoked(id) => self.remove(id),
            ApiKeyRecord::Counters { next_id, bootstrap } => {
                self.next_id = self.next_id.max(next_id);
                self.table.bootstrap = bootstrap;
            }
            ApiKeyRecord::Acl(id, grants) => {
                if let Some(key) = self.table.find(id) {
                    self.insert(Arc::new(ApiKey {
                        grants,
                        ..ApiKey::clone(key)
                    }));
                }
            }
        }
    }

    fn insert(&mut self, key: Arc<ApiKey>) {
        self.remove(key.id);
        self.pattern_bytes += key.pattern_bytes();
        self.table.insert(key);
    }

    fn remove(&mut self, id: ApiKeyId) {
        self.next_id = self.next_id.max(id.0.saturating_add(1));
        if let Some(key) = self.table.remove(id) {
            self.pattern_bytes -= key.pattern_bytes();
        }
    }

    pub(super) const fn counters(&self) -> ApiKeyRecord {
        ApiKeyRecord::Counters {
            next_id: self.next_id,
            bootstrap: self.table.bootstrap,
        }
    }

    /// Emits the records of the key that follows `after`. Returns its id, or `None` when done.
    pub(super) fn snapshot(
        &self,
        after: ApiKeyId,
        mut emit: impl FnMut(ApiKeyRecord),
    ) -> Option<ApiKeyId> {
        let key = self.table.after(after)?;
        emit(ApiKeyRecord::Created(Arc::clone(key)));
        if !key.grants.is_empty() {
            emit(ApiKeyRecord::Acl(key.id, Arc::clone(&key.grants)));
        }
        Some(key.id)
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        const KEY: usize = 512;
        self.table.len() * KEY + self.pattern_bytes * 2
    }

    pub(crate) fn assert_invariants(&self) {
        self.table.assert_invariants();
        let api_keys = self.table.iter();
        let bytes: usize = api_keys.map(|key| key.pattern_bytes()).sum();
        assert_eq!(bytes, self.pattern_bytes, "bytes of patterns");
        let last = self.table.iter().next_back();
        let highest = last.map_or(0, |key| key.id.0);
        let next = self.next_id;
        assert!(
            highest < next,
            "API key {highest} exists, but the next id is {next}"
        );
    }
}

#[cfg(test)]
mod tests;
