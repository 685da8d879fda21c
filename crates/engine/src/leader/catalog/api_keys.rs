//! Handles requests that create, revoke and authorize API keys.

use std::sync::Arc;

use tanda_model::{
    AclOf, ApiKey, ApiKeyHash, ApiKeyId, ApiKeyInfo, ApiKeyNotFound, Bootstrapped,
    CreateApiKeyError, Grant, Millis, NewApiKey, Removal, SetAclError, VhostId, VhostInfo,
};

use super::{Decision, administrators};
use crate::leader::store::QueueStore;
use crate::record::api_keys::ApiKeyRecord;

const NAME_BYTES_MAX: usize = 255;

const BOOTSTRAP_NAME: &str = "bootstrap";

pub(crate) struct ApiKeyAdmin<'a>(pub(crate) &'a QueueStore);

impl ApiKeyAdmin<'_> {
    pub(crate) fn create(
        &self,
        now: Millis,
        new: &NewApiKey,
        vhost: Option<String>,
    ) -> Result<Decision<ApiKeyInfo>, CreateApiKeyError> {
        check_name(&new.name)?;
        self.check_capacity()?;
        let mut key = self.new_key(now, new)?;
        key.vhost = vhost.map(|it| self.check_vhost(new, it)).transpose()?;
        let info = ApiKeyInfo::from(&key);
        Ok(Decision::new([ApiKeyRecord::Created(key.into())], info))
    }

    /// Creates the bootstrap key if its secret is new, replacing the previous one. A revoked
    /// bootstrap key stays revoked.
    pub(crate) fn bootstrap(
        &self,
        now: Millis,
        hash: ApiKeyHash,
    ) -> Result<Decision<Bootstrapped>, CreateApiKeyError> {
        let table = self.0.api_keys().table();
        if table.bootstrap.is_some_and(|last| last.is_same(&hash)) {
            let is_revoked = !table.has_hash(&hash);
            return Ok(Decision::unchanged(Bootstrapped::Known { is_revoked }));
        }
        let replaced = table.iter().find(|key| key.is_bootstrap).map(|key| key.id);
        if replaced.is_none() {
            self.check_capacity()?;
        }
        let new = NewApiKey {
            name: BOOTSTRAP_NAME.to_owned(),
            expires_at: None,
            is_superadmin: true,
            hash,
        };
        let mut key = self.new_key(now, &new)?;
        key.is_bootstrap = true;
        let reply = Bootstrapped::Made {
            key: ApiKeyInfo::from(&key),
            replaced,
        };
        let mut records = vec![ApiKeyRecord::Created(key.into())];
        records.extend(replaced.map(ApiKeyRecord::Revoked));
        Ok(Decision::new(records, reply))
    }

    pub(crate) fn revoke(&self, now: Millis, id: &str) -> Decision<Removal<ApiKeyInfo>> {
        let Some(key) = self.find(id) else {
            return Decision::unchanged(Removal::NotFound);
        };
        if administrators(self.0, now).is_some_and(|it| it.depend_on_key(key.id)) {
            return Decision::unchanged(Removal::LastAdministrator);
        }
        Decision::new([ApiKeyRecord::Revoked(key.id)], Removal::Done(key.into()))
    }

    /// Revokes the keys of a virtual host, so that they never apply to a later one of its name.
    pub(super) fn revoke_bound(&self, vhost: VhostId) -> Decision {
        let keys = self.0.api_keys().bound_to(|it| it.id == vhost);
        Decision::new(keys.map(ApiKeyRecord::Revoked), ())
    }

    pub(crate) fn set_acl(
        &self,
        id: &str,
        grants: Vec<Grant>,
    ) -> Result<Decision<ApiKeyInfo>, SetAclError> {
        let key = self.find(id).ok_or(SetAclError::NotFound)?;
        let max = self.0.config().limits.permissions_max;
        if grants.len() > max {
            return Err(SetAclError::TooMany { max });
        }
        let max = self.0.config().limits.pattern_bytes_max;
        let lengths = grants.iter().map(|grant| grant.pattern.len());
        if let Some(len) = lengths.clone().find(|len| *len == 0 || *len > max) {
            return Err(SetAclError::BadPattern { len, max });
        }
        let max = self.0.config().limits.pattern_total_bytes_max;
        if self.0.api_keys().pattern_bytes() - key.pattern_bytes() + lengths.sum::<usize>() > max {
            return Err(SetAclError::TooManyBytes { max });
        }
        let record = ApiKeyRecord::Acl(key.id, grants.into());
        Ok(Decision::new([record], key.into()))
    }

    pub(crate) fn acl(&self, id: &str) -> Result<AclOf, ApiKeyNotFound> {
        let key = self.find(id).ok_or(ApiKeyNotFound)?;
        Ok(AclOf {
            key: key.into(),
            grants: Arc::clone(&key.grants),
        })
    }

    pub(crate) fn list(&self) -> Vec<ApiKeyInfo> {
        let keys = self.0.api_keys().table().iter();
        keys.map(|key| ApiKeyInfo::from(&**key)).collect()
    }

    fn find(&self, id: &str) -> Option<&ApiKey> {
        self.0
            .api_keys()
            .table()
            .find(ApiKeyId::parse(id)?)
            .map(|key| &**key)
    }

    fn check_vhost(&self, new: &NewApiKey, name: String) -> Result<VhostInfo, CreateApiKeyError> {
        let problem = match self.0.topology().find_vhost(&name) {
            _ if new.is_superadmin => format!(
                "a superadmin key cannot be bound to the virtual host {name:?}; grant produce, \
                 consume and admin on * instead"
            ),
            Some(id) => return Ok(VhostInfo { id, name }),
            None => format!("there is no virtual host {name:?}; create it first"),
        };
        Err(CreateApiKeyError::BadVhost { problem })
    }

    fn check_capacity(&self) -> Result<(), CreateApiKeyError> {
        if self.0.space().is_full {
            return Err(CreateApiKeyError::Storage);
        }
        let max = self.0.config().limits.api_keys_max;
        if self.0.api_keys().table().len() >= max as usize {
            return Err(CreateApiKeyError::TooMany { max });
        }
        Ok(())
    }

    fn new_key(&self, now: Millis, new: &NewApiKey) -> Result<ApiKey, CreateApiKeyError> {
        if self.0.api_keys().table().has_hash(&new.hash) {
            return Err(CreateApiKeyError::SecretInUse);
        }
        Ok(ApiKey {
            id: self.0.api_keys().next_id(),
            name: new.name.as_str().into(),
            created_at: now,
            // The record encodes "never" as 0.
            expires_at: new.expires_at.map(|at| at.max(Millis(1))),
            is_superadmin: new.is_superadmin,
            is_bootstrap: false,
            grants: [].into(),
            hash: new.hash,
            vhost: None,
        })
    }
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
