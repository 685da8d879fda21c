//! Browser sessions, and what the caller may do.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// `GET /api/tanda/session`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Session {
    /// `null` when the caller must log in.
    pub account: Option<Account>,
    /// Where a browser logs in through the identity provider, if single sign-on is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_url: Option<String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Account {
    pub kind: AccountKind,
    /// The name of the user or API key; empty for an anonymous caller.
    pub name: String,
    /// May manage users, virtual hosts, API keys and definitions.
    pub is_administrator: bool,
    /// May read broker-wide information.
    pub can_monitor: bool,
    pub can_set_policies: bool,
    /// The virtual hosts in which the account may set policies; `null` for all, or if the scopes
    /// of a token decide.
    pub policy_vhosts: Option<Vec<String>>,
    /// False if the account may create no queue or exchange in any virtual host.
    #[serde(default)]
    pub can_configure: bool,
    /// The virtual hosts in which it may; `null` for all that it sees, or if scopes decide.
    #[serde(default)]
    pub configure_vhosts: Option<Vec<String>>,
    /// The virtual host in which the grants of API keys apply.
    pub grants_vhost: String,
    /// The cluster version is below that of this node's release until `tanda cluster finalize`.
    #[serde(default)]
    pub needs_finalize: bool,
}

string_enum! { AccountKind { Anonymous, User, Key } }

/// `GET /api/tanda/vhosts/{vhost}/access/{name}`: the caller's permissions on a name.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Access {
    pub configure: bool,
    pub write: bool,
    pub read: bool,
    /// May publish to a queue of this name through the default exchange.
    pub publish_to_queue: bool,
    /// May install and remove the scripts of a queue of this name.
    #[serde(default)]
    pub scripts: bool,
    /// The name is that of an automatic dead-letter queue, which refuses a publish and a delete.
    #[serde(default)]
    pub automatic_dead_letter_queue: bool,
}
