//! The identity that a verified token gives.

use serde::{Deserialize, Serialize};
use tanda_model::{ExchangeKind, Grant, Millis};
use tanda_session::login::{Identity, Permission, Role, TopicAccess};

use super::{Exchanges, scope::Scope};

/// A verified token's name and permissions. It holds no secret, so nodes may exchange it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Claims", into = "Claims")]
pub struct Token {
    claims: Claims,
    tags: Vec<Box<str>>,
    scopes: Vec<Scope>,
    /// `None` if the types of exchanges do not matter. Each node sets its own.
    pub(crate) exchanges: Option<Exchanges>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claims {
    pub(super) name: String,
    pub(super) expires_at: Millis,
    /// Without their prefix, and with aliases and claims substituted.
    pub(super) scopes: Vec<String>,
}

impl Token {
    /// The names in its `tag:` scopes.
    pub fn tags(&self) -> &[Box<str>] {
        &self.tags
    }

    /// When it expires, by the wall clock.
    pub const fn expires_at(&self) -> Millis {
        self.claims.expires_at
    }

    /// Whose share of HTTP requests it takes: that of its only virtual host, or else its own.
    pub fn tenant(&self) -> String {
        let mut vhosts = self.scopes.iter().map(|it| it.vhost.to_glob("*"));
        let first = vhosts.next().flatten().filter(|it| !it.contains('*'));
        let only = first.filter(|first| vhosts.all(|it| it.as_ref() == Some(first)));
        only.unwrap_or_else(|| format!("\0{}", self.claims.name))
    }

    fn scopes_in(&self, vhost: &str) -> impl Iterator<Item = &Scope> {
        self.scopes
            .iter()
            .filter(move |it| it.vhost.matches(vhost, vhost))
    }

    fn scopes_on(
        &self,
        permission: Permission,
        vhost: &str,
        name: &str,
    ) -> impl Iterator<Item = &Scope> {
        self.scopes_in(vhost)
            .filter(move |it| permission == it.permission.into() && it.name.matches(name, vhost))
    }

    /// The scopes that permit only some routing keys of an exchange.
    fn key_limits(&self, vhost: &str, exchange: &str) -> impl Iterator<Item = &Scope> {
        self.scopes_in(vhost).filter(move |it| {
            let is_limited = it.routing_key.as_ref().map(|it| !it.matches_everything());
            is_limited == Some(true) && it.name.matches(exchange, vhost)
        })
    }

    /// Whether an access needs a scope with a matching key.
    fn needs_key(&self, access: TopicAccess<'_>) -> bool {
        let (vhost, exchange) = (access.vhost, access.exchange);
        if let Some(is_topic) = is_predeclared_topic(exchange) {
            return is_topic;
        }
        let exchanges = self.exchanges.as_ref();
        match exchanges.and_then(|it| it.kind(vhost, exchange)) {
            Some(kind) if kind != ExchangeKind::Topic => false,
            // An administrator needs no scopes on the HTTP listener.
            Some(_) if self.role() < Role::Administrator => true,
            // Only a topic exchange has a use for a scope with a routing key, so such a scope
            // turns the check on. A read scope does not turn it on for publishing.
            Some(_) | None => self.key_limits(vhost, exchange).any(|it| {
                access.permission != Permission::Write || Permission::Read != it.permission.into()
            }),
        }
    }
}

/// `None` for an exchange that a client declares.
fn is_predeclared_topic(exchange: &str) -> Option<bool> {
    match exchange {
        "" | "amq.default" | "amq.direct" | "amq.fanout" | "amq.headers" | "amq.match" => {
            Some(false)
        }
        "amq.topic" => Some(true),
        _ => None,
    }
}

impl Identity for Token {
    fn name(&self) -> &str {
        &self.claims.name
    }

    fn role(&self) -> Role {
        Role::of_tags(&self.tags)
    }

    fn may_impersonate(&self) -> bool {
        self.tags.iter().any(|it| &**it == "impersonator")
    }

    fn token_expiry(&self) -> Option<Millis> {
        Some(self.expires_at())
    }

    /// Grants have no routing keys. If the token limits them for a permission, only the scopes
    /// that allow every key count.
    fn grants(&self, vhost: &str) -> Vec<Grant> {
        let allows_all = |it: &Scope| Some(it.routing_key.as_ref()?.matches_everything());
        let limiting = self
            .scopes_in(vhost)
            .filter(|it| allows_all(it) == Some(false));
        let limited: Vec<_> = limiting.map(|it| it.permission).collect();
        self.scopes_in(vhost)
            .filter(|it| allows_all(it).unwrap_or_else(|| !limited.contains(&it.permission)))
            .filter_map(|it| {
                let (permission, pattern) = (it.permission, it.name.to_glob(vhost)?.into());
                Some(Grant {
                    permission,
                    pattern,
                })
            })
            .collect()
    }

    fn may_open(&self, vhost: &str) -> bool {
        self.scopes_in(vhost).next().is_some()
    }

    fn may(&self, permission: Permission, vhost: &str, name: &str) -> bool {
        self.scopes_on(permission, vhost, name).next().is_some()
    }

    /// A channel caches the answer, so it cannot depend on a type, which a new declaration changes.
    fn restricts_keys(&self, vhost: &str, exchange: &str) -> bool {
        is_predeclared_topic(exchange).unwrap_or_else(|| {
            self.exchanges.is_some() || self.key_limits(vhost, exchange).next().is_some()
        })
    }

    fn may_use_key(&self, access: TopicAccess<'_>) -> bool {
        let scopes = self.scopes_on(access.permission, access.vhost, access.exchange);
        let mut patterns = scopes.filter_map(|it| it.routing_key.as_ref());
        patterns.any(|it| it.matches(access.key, access.vhost)) || !self.needs_key(access)
    }
}

impl From<Claims> for Token {
    fn from(claims: Claims) -> Self {
        let tags = claims
            .scopes
            .iter()
            .filter_map(|it| it.strip_prefix("tag:"));
        Self {
            tags: tags.map(Box::from).collect(),
            scopes: claims
                .scopes
                .iter()
                .filter_map(|it| Scope::parse(it))
                .collect(),
            claims,
            exchanges: None,
        }
    }
}

impl From<Token> for Claims {
    fn from(token: Token) -> Self {
        token.claims
    }
}

impl PartialEq for Token {
    fn eq(&self, other: &Self) -> bool {
        self.claims == other.claims
    }
}

impl Eq for Token {}
