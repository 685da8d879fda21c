//! Handles requests that create, revoke and authorize API keys.

use crate::state::api_keys::record::encode_api_key;
use std::sync::Arc;

use crate::leader::Cx;
use crate::state::api_keys::record::{encode_acl, encode_revoked};
use crate::{
    AclOf, ApiKey, ApiKeyHash, ApiKeyId, ApiKeyInfo, ApiKeyNotFound, ApiKeyTable, Bootstrapped,
    CreateApiKeyError, Engine, Grant, NewApiKey, SetAclError,
};

const NAME_BYTES_MAX: usize = 255;

const BOOTSTRAP_NAME: &str = "bootstrap";

impl Engine {
    /// Returns the API key table if it changed since the last call. Use it only once the journal is
    /// durable up to its current end.
    #[must_use]
    pub fn take_api_keys(&mut self) -> Option<Arc<ApiKeyTable>> {
        core::mem::take(&mut self.state.api_keys.is_changed)
            .then(|| Arc::new(self.state.api_keys.table.clone()))
    }

    pub(crate) fn create_api_key(
        &mut self,
        cx: &mut Cx<'_>,
        new: &NewApiKey,
    ) -> Result<ApiKeyInfo, CreateApiKeyError> {
        check_name(&new.name)?;
        self.check_api_key_capacity()?;
        self.check_secret(&new.hash)?;
        Ok(self.add_api_key(cx, new, Origin::Requested))
    }

    pub(crate) fn list_api_keys(&self) -> Vec<ApiKeyInfo> {
        let api_keys = self.state.api_keys.table.iter();
        api_keys.map(|key| ApiKeyInfo::from(&**key)).collect()
    }

    fn check_api_key_capacity(&self) -> Result<(), CreateApiKeyError> {
        if self.space.is_full {
            return Err(CreateApiKeyError::Storage);
        }
        let max = self.config.limits.api_keys_max;
        if self.state.api_keys.table.len() >= max as usize {
            return Err(CreateApiKeyError::TooMany { max });
        }
        Ok(())
    }

    fn check_secret(&self, hash: &ApiKeyHash) -> Result<(), CreateApiKeyError> {
        if self.state.api_keys.table.has_hash(hash) {
            return Err(CreateApiKeyError::SecretInUse);
        }
        Ok(())
    }

    fn add_api_key(&mut self, cx: &mut Cx<'_>, new: &NewApiKey, origin: Origin) -> ApiKeyInfo {
        let key = ApiKey {
            id: ApiKeyId(self.state.api_keys.next_id),
            name: new.name.as_str().into(),
            created_at: cx.now,
            // The record encodes "never" as 0.
            expires_at: new.expires_at.map(|at| at.max(crate::Millis(1))),
            is_superadmin: new.is_superadmin,
            is_bootstrap: origin == Origin::Configured,
            grants: [].into(),
            hash: new.hash,
        };
        encode_api_key(&mut self.record, cx.now, &key);
        cx.journal.append(&self.record);
        let info = ApiKeyInfo::from(&key);
        self.state.api_keys.insert(key);
        info
    }

    /// Creates the bootstrap key if its secret is new, replacing the previous one. A revoked
    /// bootstrap key stays revoked.
    pub(crate) fn bootstrap(
        &mut self,
        cx: &mut Cx<'_>,
        hash: ApiKeyHash,
    ) -> Result<Bootstrapped, CreateApiKeyError> {
        let was_before = self
            .state
            .api_keys
            .table
            .bootstrap
            .is_some_and(|last| last.is_same(&hash));
        if was_before {
            let is_revoked = !self.state.api_keys.table.has_hash(&hash);
            return Ok(Bootstrapped::Known { is_revoked });
        }
        let earlier = self
            .state
            .api_keys
            .table
            .iter()
            .find(|key| key.is_bootstrap);
        let earlier = earlier.map(|key| key.id);
        if earlier.is_none() {
            self.check_api_key_capacity()?;
        }
        self.check_secret(&hash)?;
        let new = NewApiKey {
            name: BOOTSTRAP_NAME.to_owned(),
            expires_at: None,
            is_superadmin: true,
            hash,
        };
        let key = self.add_api_key(cx, &new, Origin::Configured);
        if let Some(id) = earlier {
            self.remove_api_key(cx, id);
        }
        Ok(Bootstrapped::Made {
            key,
            replaced: earlier,
        })
    }

    pub(crate) fn revoke_api_key(
        &mut self,
        cx: &mut Cx<'_>,
        id: &str,
    ) -> Result<ApiKeyInfo, ApiKeyNotFound> {
        let key = self.api_key_by_id(id).ok_or(ApiKeyNotFound)?;
        let info = ApiKeyInfo::from(&**key);
        self.remove_api_key(cx, info.id);
        Ok(info)
    }

    fn remove_api_key(&mut self, cx: &mut Cx<'_>, id: ApiKeyId) {
        encode_revoked(&mut self.record, cx.now, id);
        cx.journal.append(&self.record);
        self.state.api_keys.remove(id);
    }

    pub(crate) fn set_acl(
        &mut self,
        cx: &mut Cx<'_>,
        id: &str,
        grants: Vec<Grant>,
    ) -> Result<ApiKeyInfo, SetAclError> {
        let key = self.api_key_by_id(id).ok_or(SetAclError::NotFound)?;
        let (info, had) = (ApiKeyInfo::from(&**key), key.pattern_bytes());
        let limits = &self.config.limits;
        let max = limits.permissions_max;
        if grants.len() > max {
            return Err(SetAclError::TooMany { max });
        }
        let max = limits.pattern_bytes_max;
        let lengths = grants.iter().map(|grant| grant.pattern.len());
        if let Some(len) = lengths.clone().find(|len| *len == 0 || *len > max) {
            return Err(SetAclError::BadPattern { len, max });
        }
        let max = limits.pattern_total_bytes_max;
        if self.state.api_keys.pattern_bytes - had + lengths.sum::<usize>() > max {
            return Err(SetAclError::TooManyBytes { max });
        }
        encode_acl(&mut self.record, cx.now, info.id, &grants);
        cx.journal.append(&self.record);
        self.state.api_keys.set_grants(info.id, grants);
        Ok(info)
    }

    pub(crate) fn acl(&self, id: &str) -> Result<AclOf, ApiKeyNotFound> {
        let key = self.api_key_by_id(id).ok_or(ApiKeyNotFound)?;
        Ok(AclOf {
            key: ApiKeyInfo::from(&**key),
            grants: Arc::clone(&key.grants),
        })
    }

    fn api_key_by_id(&self, id: &str) -> Option<&Arc<ApiKey>> {
        self.state.api_keys.table.find(ApiKeyId::parse(id)?)
    }
}

/// How an API key was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Requested,
    Configured,
}

fn check_name(name: &str) -> Result<(), CreateApiKeyError> {
    let len = name.len();
    let bad = name.chars().find(|c| c.is_control());
    let problem = if len > NAME_BYTES_MAX {
        format!("an API key name may have at most {NAME_BYTES_MAX} bytes, but this one has {len}")
    } else if let Some(bad) = bad {
        format!("an API key name must not contain control characters, but this one has {bad:?}")
    } else {
        return Ok(());
    };
    Err(CreateApiKeyError::BadName { problem })
}
