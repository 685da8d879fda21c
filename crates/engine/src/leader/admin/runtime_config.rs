//! The table of runtime configuration.

use std::sync::Arc;

use crate::leader::Cx;
use crate::record::{Kind, begin, put_long, put_short};
use crate::{Engine, QueueId, RuntimeConfigError};

/// Memory of an entry beside its texts.
const ENTRY_BYTES: usize = 128;

impl Engine {
    pub(crate) fn set_config(
        &mut self,
        cx: &mut Cx<'_>,
        key: String,
        value: String,
    ) -> Result<(), RuntimeConfigError> {
        let limits = &self.config.limits;
        let (len, max) = (key.len(), limits.config_key_bytes_max);
        if key.is_empty() || len > max {
            return Err(RuntimeConfigError::BadKey { len, max });
        }
        if self.storage_full {
            return Err(RuntimeConfigError::Storage);
        }
        let max = limits.config_entries_max;
        if self.runtime.len() >= max && !self.runtime.contains_key(&key) {
            return Err(RuntimeConfigError::TooMany { max });
        }
        self.write_config(cx, key, value);
        Ok(())
    }

    pub(crate) fn write_config(&mut self, cx: &mut Cx<'_>, key: String, value: String) {
        begin(&mut self.record, Kind::Config, QueueId(0), cx.now);
        put_short(&mut self.record, key.as_bytes());
        put_long(&mut self.record, value.as_bytes());
        cx.journal.append(&self.record);
        self.put_config(key, value);
    }

    /// Replicated: sets a value.
    pub(crate) fn put_config(&mut self, key: String, value: String) {
        let entry_bytes = ENTRY_BYTES + key.len();
        self.runtime_bytes += entry_bytes + value.len();
        if let Some(old) = Arc::make_mut(&mut self.runtime).insert(key, value) {
            self.runtime_bytes -= entry_bytes + old.len();
        }
    }

    pub(crate) fn list_config(&self, prefix: String) -> Vec<(String, String)> {
        let from = self.runtime.range(prefix.clone()..);
        from.take_while(|(key, _)| key.starts_with(&prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }
}
