//! Authentication and authorization.
//!
//! This module checks passwords, certificate names and API keys, and answers all permission
//! queries. The engine owns the users and keys; this module reads their latest tables.
//!
//! ```text
//!  session ─► Login ─► Authenticator ─► (argon2, on another thread) ─► Authenticated ─► session
//!                          ▲                                              │
//!  shard ─► Principals ────┴──────────────── renew ◄──────────────────────┘
//! ```

mod attempts;
mod authenticated;
mod authenticator;
mod identity;
mod key_identity;
mod keyed_semaphore;
mod open_listeners;
pub(crate) mod password;
mod password_cache;
mod password_checks;
mod pattern;
mod rehash;
mod rules;
mod seed;
mod tags;

pub(crate) use authenticated::{Authenticated, Renewal};
pub(crate) use authenticator::Authenticator;
pub(crate) use key_identity::KeyIdentity;
pub(crate) use keyed_semaphore::KeyedSemaphore;
pub(crate) use open_listeners::open_listeners_warning;
pub(crate) use pattern::{Pattern, PatternOf};
pub(crate) use rehash::{REHASHES_MAX, write_hashes};
pub(crate) use rules::{GuestRules, Rules};
pub(crate) use seed::{GUEST, seed};
pub use tags::normalize_tag;
pub(crate) use tags::tag_warning;

use std::sync::Arc;

use tanda_engine::{ApiKeyTable, User, UserTable};

/// A consistent snapshot of the API keys and users.
#[derive(Clone, Debug, Default)]
pub(crate) struct Principals {
    pub(crate) keys: Arc<ApiKeyTable>,
    pub(crate) users: Arc<UserTable>,
}

/// The virtual host whose share a user takes when the request names none: the first by name.
pub(crate) fn tenant_of(user: &User) -> &str {
    user.permissions.keys().next().map_or("", |it| it)
}
