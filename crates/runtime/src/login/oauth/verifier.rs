//! Checks a token's signature, issuer, audience and lifetime.

use std::sync::Arc;

use data_encoding::BASE64URL_NOPAD;
use jsonwebtoken::{
    Algorithm, DecodingKey, Validation,
    errors::{Error, ErrorKind},
};
use serde::Deserialize;
use tanda_session::access_token::{TOKEN_BYTES_MAX, TokenError};

use super::{CodeFlow, Token, claims::ClaimRules, provider::Provider, signing_key::SigningKey};
use crate::{
    clock::Clock,
    config::{Config, oauth::pairs},
    credentials::jwt::{self, parse_algorithm},
};

/// Verifies tokens as the `oauth.*` options specify.
#[derive(Debug)]
pub struct TokenVerifier {
    /// The web UI's login, if it is configured.
    pub code_flow: Option<CodeFlow>,
    provider: Option<Arc<Provider>>,
    file_keys: Vec<SigningKey>,
    default_key: Option<String>,
    validation: Validation,
    rules: ClaimRules,
}

/// The library's own type cannot tell `none` from a malformed header.
#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
}

impl TokenVerifier {
    /// Reads the files that the options name. `None` if token login is off.
    ///
    /// # Errors
    /// If a file is unreadable or invalid.
    pub fn load(config: &Config) -> Result<Option<Self>, String> {
        if !config.accepts_tokens() {
            return Ok(None);
        }
        jwt::install();
        let provider = Provider::of(config)?.map(Arc::new);
        let keys = pairs(&config.oauth_signing_keys).map(|(id, path)| SigningKey::read(id, path));
        Ok(Some(Self {
            code_flow: CodeFlow::of(config, provider.clone())?,
            provider,
            file_keys: keys.collect::<Result<_, _>>()?,
            default_key: config.oauth_default_key.clone(),
            validation: validation(config),
            rules: ClaimRules::of(config),
        }))
    }

    /// Keeps the provider's keys current. [`Self::verify`] may wait for this task.
    pub async fn fetch_keys(self: Arc<Self>) {
        if let Some(provider) = &self.provider {
            provider.run().await;
        }
    }

    /// The health warning. Anyone may read it, so only the log names the provider.
    pub fn warning(&self) -> Option<String> {
        let provider = self.provider.as_ref().filter(|it| it.is_failing())?;
        let effect = match provider.metadata().keys.is_empty() && self.file_keys.is_empty() {
            true => "its tokens are refused",
            false => "tokens with a new key are refused",
        };
        Some(format!(
            "this node cannot fetch the identity provider's signing keys, so {effect}; its log has \
             the cause"
        ))
    }

    /// Verifies a token. An unknown key makes it wait for the provider.
    ///
    /// # Errors
    /// If the token is refused.
    pub async fn verify(&self, token: &[u8], clock: &Clock) -> Result<Arc<Token>, TokenError> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(TokenError::TooLarge);
        }
        // A token that was read from a file often ends with a newline.
        let token = token.trim_ascii_end();
        let header = read_header(token).ok_or(TokenError::Malformed)?;
        let algorithm =
            parse_algorithm(&header.alg).filter(|it| self.validation.algorithms.contains(it));
        let algorithm = algorithm.ok_or(TokenError::Algorithm)?;
        let id = header.kid.as_deref().or(self.default_key.as_deref());
        let key = self.key(id, algorithm).await?;
        let validation = Validation {
            algorithms: vec![algorithm],
            ..self.validation.clone()
        };
        let verified = jsonwebtoken::decode(token, &key, &validation).map_err(|it| refusal(&it))?;
        self.rules
            .read(&verified.claims, clock.wall_now())
            .map(Arc::new)
    }

    async fn key(&self, id: Option<&str>, algorithm: Algorithm) -> Result<DecodingKey, TokenError> {
        if let Some(key) = self.cached_key(id, algorithm) {
            return Ok(key);
        }
        let provider = self.provider.as_ref().ok_or(TokenError::UnknownKey)?;
        let is_current = provider.refresh(id).await;
        self.cached_key(id, algorithm)
            .ok_or_else(|| match provider.is_failing() || !is_current {
                true => TokenError::Unavailable,
                false => TokenError::UnknownKey,
            })
    }

    /// Without an ID, the algorithm must leave only one key.
    fn cached_key(&self, id: Option<&str>, algorithm: Algorithm) -> Option<DecodingKey> {
        let fetched = self.provider.as_ref().map(|it| it.metadata());
        let all = self
            .file_keys
            .iter()
            .chain(fetched.iter().flat_map(|it| &it.keys));
        let mut matching = all.filter(|it| it.matches(id, algorithm));
        let first = matching.next()?;
        (id.is_some() || matching.next().is_none()).then(|| first.key.clone())
    }
}

fn validation(config: &Config) -> Validation {
    let mut validation = Validation {
        algorithms: config
            .oauth_algorithms
            .iter()
            .filter_map(|it| parse_algorithm(it))
            .collect(),
        // `ClaimRules` checks the lifetime, on the clock that later ends the connection.
        validate_exp: false,
        validate_aud: config.oauth_verify_aud,
        ..Validation::default()
    };
    let mut required = Vec::new();
    if config.oauth_verify_aud {
        validation.set_audience(config.oauth_resource_server_id.as_slice());
        required.push("aud");
    }
    if let Some(issuer) = &config.oauth_issuer {
        let issuers = config.oauth_additional_issuers.iter().chain([issuer]);
        let spellings = issuers
            .map(|it| it.trim_end_matches('/'))
            .flat_map(|it| [it.to_owned(), format!("{it}/")]);
        validation.iss = Some(spellings.collect());
        required.push("iss");
    }
    validation.set_required_spec_claims(&required);
    validation
}

fn read_header(token: &[u8]) -> Option<Header> {
    let encoded = token.split(|byte| *byte == b'.').next()?;
    serde_json::from_slice(&BASE64URL_NOPAD.decode(encoded).ok()?).ok()
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other errors concern the encoding"
)]
fn refusal(error: &Error) -> TokenError {
    match error.kind() {
        ErrorKind::InvalidSignature => TokenError::Signature,
        ErrorKind::MissingRequiredClaim(name) if name == "iss" => TokenError::Issuer,
        ErrorKind::InvalidIssuer => TokenError::Issuer,
        ErrorKind::MissingRequiredClaim(_) | ErrorKind::InvalidAudience => TokenError::Audience,
        _ => TokenError::Malformed,
    }
}
