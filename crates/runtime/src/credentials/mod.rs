//! The formats and algorithms of credentials and permissions. The configuration is validated with
//! them, so they depend on no option.

pub(crate) mod jwt;
pub mod node_key;
pub mod password;
pub(crate) mod pattern;
mod principals;
mod tags;

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};

pub use pattern::{Pattern, PatternOf};
pub use principals::Principals;
pub use tags::{normalize_tag, tag_warning};
pub use tanda_model::GUEST;

/// The algorithms of every TLS connection.
#[must_use]
#[expect(
    deprecated,
    reason = "the alternative, AWS-LC, is a large build of C code"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
