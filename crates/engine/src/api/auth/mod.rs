//! API keys, users and their permissions.

pub(crate) mod api_key_request;
pub(crate) mod api_key_table;
pub(crate) mod caller;
pub(crate) mod grant;
pub(crate) mod hash;
pub(crate) mod user_request;
pub(crate) mod user_table;
