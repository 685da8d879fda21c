//! Parses and checks the options for token login.

pub(crate) mod aliases;
pub(crate) mod url;

use hyper::Uri;
use tanda_text::redact_url;

use self::url::parse_url;
use super::{Authenticate, Config};
use crate::credentials::jwt::parse_algorithm;

impl Config {
    /// Whether an option names a source of signing keys.
    pub(crate) const fn accepts_tokens(&self) -> bool {
        self.oauth_issuer.is_some()
            || self.oauth_jwks_uri.is_some()
            || !self.oauth_signing_keys.is_empty()
    }

    pub(crate) fn scope_prefix(&self) -> String {
        let is_set = self.set_keys.iter().any(|it| it == "oauth.scope_prefix");
        match &self.oauth_resource_server_id {
            Some(id) if !is_set && self.oauth_scope_prefix.is_empty() => format!("{id}."),
            _ => self.oauth_scope_prefix.clone(),
        }
    }
}

/// Splits the `NAME=VALUE` items of an option. The configuration's check refuses other items.
pub(crate) fn pairs(items: &[String]) -> impl Iterator<Item = (&str, &str)> {
    let pairs = items.iter().filter_map(|it| it.split_once('='));
    pairs.map(|(name, value)| (name.trim(), value.trim()))
}

/// Replaces a table of aliases in the file with its items. Its keys are roles, not options.
pub(super) fn convert_alias_table(file: &mut toml::Table, problems: &mut Vec<String>) {
    let oauth = file.get_mut("oauth");
    if let Some(value) = oauth.and_then(|it| it.get_mut("scope_aliases"))
        && let Some(table) = value.as_table()
    {
        let items = aliases::items_of(table).map_err(|it| problems.push(it));
        *value = items.unwrap_or_default().into();
    }
}

pub(super) fn contradictions(config: &Config, changed_keys: &[&str]) -> Vec<String> {
    if !config.accepts_tokens() {
        let sources = ["oauth.issuer", "oauth.jwks_uri", "oauth.signing_keys"];
        let keys = changed_keys.iter();
        let unused = keys.filter(|it| it.starts_with("oauth.") && !sources.contains(it));
        return unused
            .map(|key| format!("{key} needs one of {}", sources.join(", ")))
            .collect();
    }
    let mut problems = [
        missing_options(config, changed_keys),
        invalid_urls(config),
        invalid_lists(config),
    ]
    .concat();
    if config.auth_enabled == Authenticate::False {
        problems.push("token login is configured but auth.enabled is false: remove one".to_owned());
    }
    problems
}

fn missing_options(config: &Config, changed_keys: &[&str]) -> Vec<String> {
    let (has_client, has_issuer) = (
        config.oauth_client_id.is_some(),
        config.oauth_issuer.is_some(),
    );
    let fetches = has_issuer || config.oauth_jwks_uri.is_some();
    let mut problems = Vec::new();
    if config.oauth_resource_server_id.is_none() {
        problems.push(
            "token login needs oauth.resource_server_id, the audience of the tokens".to_owned(),
        );
    }
    for key in changed_keys
        .iter()
        .filter_map(|it| it.strip_prefix("oauth."))
    {
        let needed = match key {
            "client_id" if has_client && !has_issuer => "issuer",
            "client_id" if has_client && config.oauth_public_url.is_none() => "public_url",
            "additional_issuers" if !has_issuer && !config.oauth_additional_issuers.is_empty() => {
                "issuer"
            }
            "https.cacertfile" | "https.bearer_token_file" if !fetches => {
                "issuer or oauth.jwks_uri"
            }
            "client_secret_file" | "scopes" | "public_url" | "authorization_endpoint_params"
                if !has_client =>
            {
                "client_id"
            }
            _ => continue,
        };
        problems.push(format!("oauth.{key} needs oauth.{needed}"));
    }
    problems
}

fn invalid_urls(config: &Config) -> Vec<String> {
    let mut problems = Vec::new();
    for (key, url) in [
        ("issuer", &config.oauth_issuer),
        ("jwks_uri", &config.oauth_jwks_uri),
    ] {
        if let Some(url) = url.as_ref().filter(|it| parse_url(it).is_none()) {
            problems.push(format!(
                "oauth.{key} = {:?}: expected an https:// URL without credentials; http:// is \
                 allowed only on loopback",
                redact_url(url)
            ));
        }
    }
    let is_web = |it: Uri| matches!(it.scheme_str(), Some("http" | "https"));
    if let Some(url) = &config.oauth_public_url
        && (url.contains(['?', '#', '@']) || !url.parse().is_ok_and(is_web))
    {
        problems.push(format!(
            "oauth.public_url = {:?}: expected the web UI's URL, like \"https://mq.example.com\"",
            redact_url(url)
        ));
    }
    problems
}

fn invalid_lists(config: &Config) -> Vec<String> {
    let mut problems = Vec::new();
    for (key, items, form) in [
        ("signing_keys", &config.oauth_signing_keys, "KEY_ID=FILE"),
        (
            "scope_aliases",
            &config.oauth_scope_aliases,
            "ROLE=SCOPE SCOPE",
        ),
        (
            "authorization_endpoint_params",
            &config.oauth_authorization_endpoint_params,
            "NAME=VALUE",
        ),
    ] {
        let invalid = items
            .iter()
            .filter(|it| !it.trim_matches('=').contains('='));
        problems.extend(invalid.map(|it| format!("oauth.{key} has {it:?}: expected {form:?}")));
    }
    let prefix = config.scope_prefix();
    let aliases = aliases::parse(&config.oauth_scope_aliases);
    let scopes = aliases.flat_map(|(_, scopes)| scopes.split_whitespace());
    problems.extend(scopes.filter(|it| !it.starts_with(&prefix)).map(|it| {
        format!(
            "oauth.scope_aliases has the scope {it:?}: expected the prefix {prefix:?}; in a role, \
             write %2C for a comma and %3D for an equals sign"
        )
    }));
    let algorithms = &config.oauth_algorithms;
    if algorithms.is_empty() || algorithms.iter().any(|it| parse_algorithm(it).is_none()) {
        problems.push(format!(
            "oauth.algorithms = {algorithms:?}: expected some of RS256, RS384, RS512, PS256, \
             PS384, PS512, ES256, ES384 and EdDSA"
        ));
    }
    problems
}
