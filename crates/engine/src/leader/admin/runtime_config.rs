//! The table of runtime configuration.

use crate::leader::Cx;
use crate::record::catalog::CatalogRecord;
use crate::{Engine, RuntimeConfigError};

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
        if self.space.is_full {
            return Err(RuntimeConfigError::Storage);
        }
        let max = limits.config_entries_max;
        if self.state.settings.runtime().len() >= max
            && !self.state.settings.runtime().contains_key(&key)
        {
            return Err(RuntimeConfigError::TooMany { max });
        }
        self.commit(cx, CatalogRecord::Config { key, value });
        Ok(())
    }

    pub(crate) fn list_config(&self, prefix: String) -> Vec<(String, String)> {
        let from = self.state.settings.runtime().range(prefix.clone()..);
        from.take_while(|(key, _)| key.starts_with(&prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }
}
