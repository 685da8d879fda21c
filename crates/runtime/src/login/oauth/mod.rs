//! Token login: verifies an identity provider's JWTs, and reads their scopes
//! (docs/operations/tokens.md).

mod claims;
mod code_flow;
mod exchanges;
mod http;
mod provider;
mod refresh_token;
mod scope;
mod signing_key;
mod token;
mod verifier;

pub use code_flow::{CodeFlow, CodeVerifier, GrantError, Issued};
pub(crate) use exchanges::Exchanges;
pub use refresh_token::{RefreshToken, SealedRefreshToken};
pub use token::Token;
pub use verifier::TokenVerifier;
