//! API key tables for tests.

use std::sync::Arc;

use tanda_model::{ApiKey, ApiKeyHash, ApiKeyId, ApiKeyTable, Grant, Millis, Permission};

use crate::test_replies::START;

#[derive(Default)]
pub(crate) struct Keys {
    table: ApiKeyTable,
    created: u64,
}

impl Keys {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Creates a key whose secret is its name, and returns its id.
    pub(crate) fn create(&mut self, name: &str, expires_at: Option<Millis>) -> String {
        self.created += 1;
        let id = ApiKeyId(self.created);
        self.table.insert(Arc::new(ApiKey {
            id,
            name: name.into(),
            created_at: START,
            expires_at,
            is_superadmin: name == "root",
            is_bootstrap: false,
            vhost: None,
            grants: Arc::default(),
            hash: ApiKeyHash::of(name.as_bytes()),
        }));
        id.to_string()
    }

    pub(crate) fn set_acl(&mut self, id: &str, grants: &[(Permission, &str)]) {
        let grant = |(permission, pattern): &(Permission, &str)| Grant {
            permission: *permission,
            pattern: (*pattern).into(),
        };
        let grants = grants.iter().map(grant).collect();
        let key = ApiKey::clone(self.table.find(ApiKeyId::parse(id).unwrap()).unwrap());
        self.table.insert(Arc::new(ApiKey { grants, ..key }));
    }

    pub(crate) fn revoke(&mut self, id: &str) {
        self.table.remove(ApiKeyId::parse(id).unwrap()).unwrap();
    }

    pub(crate) fn table(&self) -> Arc<ApiKeyTable> {
        Arc::new(self.table.clone())
    }
}
