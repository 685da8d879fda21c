//! Reads and changes one table of the runtime configuration.

use tanda_model::{AdminReply, ConfigChange, ConfigRequest, ConfigScope, RuntimeConfigError};

use super::Decision;
use crate::leader::store::QueueStore;
use crate::record::catalog::CatalogRecord;
use crate::state::runtime_config::entry_bytes;

/// Users of virtual hosts write the tables other than the default one, and every group holds a copy
/// of them.
const VHOST_BYTES_MAX: usize = 2 << 20;
const TOTAL_BYTES_MAX: usize = 64 << 20;

#[derive(derive_more::Constructor)]
pub(crate) struct ConfigAdmin<'a> {
    store: &'a QueueStore,
    scope: ConfigScope,
}

impl ConfigAdmin<'_> {
    pub(super) fn decide(&self, request: ConfigRequest) -> Decision<AdminReply> {
        let scope = self.scope;
        let entries = &self.store.state().runtime_config.table(scope).entries;
        let change = |key, value| {
            let record = CatalogRecord::Config(ConfigChange { scope, key, value });
            Decision::new([record], AdminReply::ConfigSet(Ok(())))
        };
        Decision::unchanged(match request {
            ConfigRequest::Set { key, value } => match self.check(&key, &value) {
                Ok(()) => return change(key, Some(value)),
                Err(error) => AdminReply::ConfigSet(Err(error)),
            },
            ConfigRequest::Unset { key } if entries.contains_key(&key) => return change(key, None),
            ConfigRequest::Unset { .. } => AdminReply::ConfigSet(Ok(())),
            ConfigRequest::Get { key } => AdminReply::Config(entries.get(&key).cloned()),
            ConfigRequest::List { prefix } => {
                let from = entries.range(prefix.clone()..);
                let found = from.take_while(|(key, _)| key.starts_with(&prefix));
                AdminReply::ConfigList(found.map(|it| (it.0.clone(), it.1.clone())).collect())
            }
        })
    }

    fn check(&self, key: &str, value: &str) -> Result<(), RuntimeConfigError> {
        let (len, max) = (key.len(), self.store.config().limits.config_key_bytes_max);
        if key.is_empty() || len > max {
            return Err(RuntimeConfigError::BadKey { len, max });
        }
        if self.store.space().is_full {
            return Err(RuntimeConfigError::Storage);
        }
        let config = &self.store.state().runtime_config;
        let table = config.table(self.scope);
        let old = table.entries.get(key);
        let max = self.store.config().limits.config_entries_max;
        if table.entries.len() >= max && old.is_none() {
            return Err(RuntimeConfigError::TooMany { max });
        }
        let growth =
            entry_bytes(key, value).saturating_sub(old.map_or(0, |it| entry_bytes(key, it)));
        let owner = match self.scope {
            ConfigScope::Default => {
                (self.store.topology()).find_vhost(&self.store.config().fila_vhost)
            }
            ConfigScope::Vhost(vhost) => Some(vhost),
        };
        if growth > 0 && owner.is_some_and(|it| self.store.lasting(it).check_settings().is_err()) {
            let (max, total_max) = (table.bytes, config.memory_bytes().max(TOTAL_BYTES_MAX));
            return Err(RuntimeConfigError::TooManyBytes { max, total_max });
        }
        let ConfigScope::Vhost(vhost) = self.scope else {
            return Ok(());
        };
        if self.store.topology().vhost_name(vhost).is_none() {
            return Err(RuntimeConfigError::VhostNotFound);
        }
        let total = config.memory_bytes() - config.table(ConfigScope::Default).bytes;
        let (max, total_max) = (VHOST_BYTES_MAX, TOTAL_BYTES_MAX);
        if growth > 0 && (table.bytes + growth > max || total + growth > total_max) {
            return Err(RuntimeConfigError::TooManyBytes { max, total_max });
        }
        Ok(())
    }
}
