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
mod open_listeners;
mod password_cache;
mod password_checks;
mod rehash;
mod rules;
mod seed;

pub use attempts::Attempts;
pub use authenticated::{Authenticated, Renewal};
pub use authenticator::Authenticator;
pub use key_identity::KeyIdentity;
pub use open_listeners::open_listeners_warning;
pub use rehash::{REHASHES_MAX, write_hashes};
pub use rules::{GuestRules, Rules};
pub use seed::seed;

use tanda_model::User;

/// The virtual host whose share a user takes when the request names none: the first by name.
pub fn tenant_of(user: &User) -> &str {
    user.permissions.keys().next().map_or("", |it| it)
}
