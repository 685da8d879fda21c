//! Sets and lists runtime configuration.

use super::Decision;
use crate::leader::context::Space;
use crate::record::catalog::CatalogRecord;
use crate::state::settings::Settings;
use crate::{Limits, RuntimeConfigError};

pub(crate) struct ConfigAdmin<'a> {
    pub(super) settings: &'a Settings,
    pub(super) limits: &'a Limits,
    pub(super) space: Space,
}

impl ConfigAdmin<'_> {
    pub(crate) fn set(&self, key: String, value: String) -> Result<Decision, RuntimeConfigError> {
        let limits = self.limits;
        let (len, max) = (key.len(), limits.config_key_bytes_max);
        if key.is_empty() || len > max {
            return Err(RuntimeConfigError::BadKey { len, max });
        }
        if self.space.is_full {
            return Err(RuntimeConfigError::Storage);
        }
        let max = limits.config_entries_max;
        if self.settings.runtime().len() >= max && !self.settings.runtime().contains_key(&key) {
            return Err(RuntimeConfigError::TooMany { max });
        }
        Ok(Decision::new([CatalogRecord::Config { key, value }], ()))
    }

    pub(crate) fn list(&self, prefix: String) -> Vec<(String, String)> {
        let from = self.settings.runtime().range(prefix.clone()..);
        from.take_while(|(key, _)| key.starts_with(&prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }
}
