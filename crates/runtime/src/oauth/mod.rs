//! Token login: verifies an identity provider's JWTs, and reads their scopes (docs/tokens.md).

mod claims;
mod code_flow;
mod crypto;
mod http;
mod provider;
mod scope;
mod signing_key;
mod token;
mod verifier;

pub use code_flow::{CodeFlow, CodeVerifier};
pub(crate) use crypto::parse_algorithm;
pub(crate) use http::parse_url;
pub use token::Token;
pub use verifier::TokenVerifier;

/// Splits the `NAME=VALUE` items of an option. The configuration's check refuses other items.
fn pairs(items: &[String]) -> impl Iterator<Item = (&str, &str)> {
    let pairs = items.iter().filter_map(|it| it.split_once('='));
    pairs.map(|(name, value)| (name.trim(), value.trim()))
}
