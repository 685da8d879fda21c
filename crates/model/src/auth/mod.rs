//! API keys, users and their permissions.

pub mod administrators;
pub mod api_key_request;
pub mod api_key_table;
pub mod caller;
pub mod grant;
pub mod hash;
pub mod user_request;
pub mod user_table;
