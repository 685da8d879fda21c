//! The tables that the shard publishes for logins.

use std::sync::Arc;

use tanda_engine::ExchangeKinds;
use tanda_model::{ApiKeyTable, UserTable};
use tanda_node::Tables;

/// A consistent snapshot of the API keys and users.
#[derive(Clone, Debug, Default)]
pub struct Principals {
    /// The API keys.
    pub keys: Arc<ApiKeyTable>,
    /// The users and their permissions.
    pub users: Arc<UserTable>,
    /// The types of the exchanges, if permissions depend on them. A change notifies no receiver.
    pub exchanges: Option<Arc<ExchangeKinds>>,
}

impl From<Tables<'_>> for Principals {
    fn from(tables: Tables<'_>) -> Self {
        Self {
            keys: Arc::clone(tables.keys),
            users: Arc::clone(tables.users),
            exchanges: tables.exchanges.cloned(),
        }
    }
}
