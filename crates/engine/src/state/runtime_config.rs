//! The runtime configuration of all virtual hosts.

use core::ops::Bound::{Excluded, Unbounded};
use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::{ConfigChange, ConfigScope, VhostId};

/// Identifies an entry.
pub(crate) type ConfigKey = (ConfigScope, String);

#[derive(Debug, Default)]
pub(crate) struct RuntimeConfig {
    tables: BTreeMap<ConfigScope, ConfigTable>,
    /// Stands in for the tables that do not exist.
    empty: ConfigTable,
    bytes: usize,
}

#[derive(Debug, Default)]
pub(crate) struct ConfigTable {
    /// Shared with the script runs that are in flight.
    pub(crate) entries: Arc<BTreeMap<String, String>>,
    pub(crate) bytes: usize,
}

impl RuntimeConfig {
    pub(crate) fn table(&self, scope: ConfigScope) -> &ConfigTable {
        self.tables.get(&scope).unwrap_or(&self.empty)
    }

    pub(crate) fn value(&self, scope: ConfigScope, key: &str) -> Option<&String> {
        self.table(scope).entries.get(key)
    }

    /// The keys that follow `after`, or all, in order.
    pub(crate) fn keys(&self, after: Option<&ConfigKey>) -> impl Iterator<Item = ConfigKey> {
        let first = after.map_or(ConfigScope::Default, |it| it.0);
        self.tables.range(first..).flat_map(move |(scope, table)| {
            let after = after.filter(|it| it.0 == *scope);
            let from = after.map_or(Unbounded, |it| Excluded(&it.1));
            let entries = table.entries.range::<String, _>((from, Unbounded));
            entries.map(|(key, _)| (*scope, key.clone()))
        })
    }

    /// The change that gives a copy of this entry its present state.
    pub(crate) fn change_of(&self, (scope, key): ConfigKey) -> ConfigChange {
        let value = self.value(scope, &key).cloned();
        ConfigChange { scope, key, value }
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn apply(&mut self, ConfigChange { scope, key, value }: ConfigChange) {
        let table = self.tables.entry(scope).or_default();
        let entries = Arc::make_mut(&mut table.entries);
        let removed = entries.remove(&key).map_or(0, |it| entry_bytes(&key, &it));
        let added = value.as_ref().map_or(0, |it| entry_bytes(&key, it));
        entries.extend(value.map(|it| (key, it)));
        table.bytes = table.bytes + added - removed;
        self.bytes = self.bytes + added - removed;
    }

    pub(super) fn retain_vhosts(&mut self, exists: impl Fn(VhostId) -> bool) {
        self.tables.retain(|scope, _| match scope {
            ConfigScope::Default => true,
            ConfigScope::Vhost(vhost) => exists(*vhost),
        });
        self.bytes = self.tables.values().map(|it| it.bytes).sum();
    }

    pub(super) fn assert_invariants(&self, exists: impl Fn(VhostId) -> bool) {
        for (scope, table) in &self.tables {
            let is_orphaned = matches!(scope, ConfigScope::Vhost(it) if !exists(*it));
            assert!(!is_orphaned, "the configuration of {scope:?} outlives it");
            let bytes = table.entries.iter().map(|it| entry_bytes(it.0, it.1));
            assert_eq!(bytes.sum::<usize>(), table.bytes, "memory of {scope:?}");
        }
    }
}

/// The approximate memory of an entry.
pub(crate) const fn entry_bytes(key: &str, value: &str) -> usize {
    128 + key.len() + value.len()
}
