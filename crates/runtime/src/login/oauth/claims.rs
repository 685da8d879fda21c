//! Reads the user name, the lifetime and the scopes from a token's verified claims.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tanda_model::Millis;
use tanda_session::access_token::TokenError;

use super::{Token, token::Claims};
use crate::config::{Config, oauth::aliases};

const NAME_BYTES_MAX: usize = 255;
const SCOPES_MAX: usize = 2_048;
/// Of all scopes after substitution. It bounds each permission check, and a session of the web UI.
const SCOPE_BYTES_MAX: usize = 16 << 10;
/// The provider's clock may be this far ahead.
const NOT_BEFORE_TOLERANCE_MS: u64 = 60_000;
/// Later expiry times are lowered to this, so that no timer overflows.
const LIFETIME_MS_MAX: u64 = 100 * 365 * 24 * 3_600_000;

#[derive(Debug)]
pub(super) struct ClaimRules {
    name_claims: Vec<String>,
    scope_paths: Vec<String>,
    /// The broker's members of maps by resource server. Their scopes have no prefix.
    own_paths: Vec<String>,
    aliases: BTreeMap<String, Vec<String>>,
    prefix: String,
}

impl ClaimRules {
    pub(super) fn of(config: &Config) -> Self {
        let join = |own: &[String], fixed: [&str; 2]| [own, &fixed.map(str::to_owned)].concat();
        let mut aliases = BTreeMap::<_, Vec<_>>::new();
        for (role, scopes) in aliases::parse(&config.oauth_scope_aliases) {
            let scopes = scopes.split_whitespace().map(str::to_owned);
            aliases.entry(role).or_default().extend(scopes);
        }
        let id = config
            .oauth_resource_server_id
            .as_deref()
            .unwrap_or_default();
        let keys = config.oauth_additional_scopes_key.iter();
        Self {
            own_paths: keys.map(|key| format!("{key}.{id}")).collect(),
            name_claims: join(
                &config.oauth_preferred_username_claims,
                ["sub", "client_id"],
            ),
            scope_paths: join(
                &config.oauth_additional_scopes_key,
                ["scope", "authorization.permissions.scopes"],
            ),
            aliases,
            prefix: config.scope_prefix(),
        }
    }

    pub(super) fn read(&self, claims: &Value, now: Millis) -> Result<Token, TokenError> {
        let expires_at = claims
            .get("exp")
            .and_then(time)
            .ok_or(TokenError::NoExpiry)?;
        if expires_at <= now {
            return Err(TokenError::Expired);
        }
        if let Some(start) = claims.get("nbf")
            && time(start).ok_or(TokenError::Malformed)? > now.after_ms(NOT_BEFORE_TOLERANCE_MS)
        {
            return Err(TokenError::NotYetValid);
        }
        let name = self.name_claims.iter().find_map(|it| text(claims, it));
        let name = name.filter(|it| it.len() <= NAME_BYTES_MAX);
        Ok(Token::from(Claims {
            name: name.ok_or(TokenError::NoName)?.to_owned(),
            expires_at: expires_at.min(now.after_ms(LIFETIME_MS_MAX)),
            scopes: self.scopes(claims).ok_or(TokenError::TooLarge)?,
        }))
    }

    /// `None` if they exceed a limit.
    fn scopes(&self, claims: &Value) -> Option<Vec<String>> {
        let mut found = BTreeSet::new();
        for path in &self.scope_paths {
            collect(claims, path, &mut found);
        }
        let aliased = found.iter().filter_map(|it| self.aliases.get(*it));
        let aliased: Vec<_> = aliased.flatten().map(String::as_str).collect();
        found.extend(aliased);
        let mut own = found
            .iter()
            .filter_map(|it| it.strip_prefix(&self.prefix))
            .collect();
        for path in &self.own_paths {
            collect(claims, path, &mut own);
        }
        let (mut scopes, mut bytes) = (Vec::new(), 0);
        for scope in own {
            bytes += scopes.push_mut(substitute(scope, claims)?).len();
            if bytes > SCOPE_BYTES_MAX || scopes.len() > SCOPES_MAX {
                return None;
            }
        }
        Some(scopes)
    }
}

fn time(seconds: &Value) -> Option<Millis> {
    let since_epoch = Duration::try_from_secs_f64(seconds.as_f64()?).ok()?;
    Some(Millis(
        since_epoch.as_millis().try_into().unwrap_or(u64::MAX),
    ))
}

/// An empty claim counts as absent, or `{tenant}*` would match every name.
fn text<'a>(claims: &'a Value, name: &str) -> Option<&'a str> {
    claims.get(name)?.as_str().filter(|it| !it.is_empty())
}

/// Adds the scopes at a dotted path. A claim's own name may contain dots, as a URL does.
fn collect<'a>(value: &'a Value, path: &str, found: &mut BTreeSet<&'a str>) {
    match value {
        Value::String(words) if path.is_empty() => found.extend(words.split_whitespace()),
        Value::Array(items) => {
            for item in items {
                match item.as_str() {
                    // Not split, or the group "former admins" would count as "admins".
                    Some(scope) => found.extend(path.is_empty().then_some(scope)),
                    None => collect(item, path, found),
                }
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                if let Some(rest) = path.strip_prefix(name.as_str())
                    && let Some(rest) = rest
                        .strip_prefix('.')
                        .or_else(|| rest.is_empty().then_some(""))
                {
                    collect(member, rest, found);
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Replaces each `{claim}` with its percent-encoded value, in which no character is special.
/// `None` if the result is too long.
fn substitute(scope: &str, claims: &Value) -> Option<String> {
    let mut parts = scope.split('{');
    let mut result = parts.next()?.to_owned();
    for part in parts {
        if let Some((name, rest)) = part.split_once('}')
            && let Some(value) = text(claims, name).filter(|_| name != "vhost")
        {
            result.extend(utf8_percent_encode(value, NON_ALPHANUMERIC).chain([rest]));
        } else {
            result.extend(["{", part]);
        }
        if result.len() > SCOPE_BYTES_MAX {
            return None;
        }
    }
    Some(result)
}
