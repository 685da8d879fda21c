//! The identity that a verified token gives.

use serde::{Deserialize, Serialize};
use tanda_model::{Grant, Millis};
use tanda_session::login::{Identity, Permission, Role, TopicAccess};

use super::scope::Scope;

/// A verified token's name and permissions. It holds no secret, so nodes may exchange it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "Claims", into = "Claims")]
pub struct Token {
    claims: Claims,
    tags: Vec<Box<str>>,
    scopes: Vec<Scope>,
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

    /// Sessions know only the types of the predeclared exchanges. Any other counts as a topic
    /// exchange if a scope limits its keys.
    fn restricts_keys(&self, vhost: &str, exchange: &str) -> bool {
        match exchange {
            "" | "amq.default" | "amq.direct" | "amq.fanout" | "amq.headers" | "amq.match" => false,
            "amq.topic" => true,
            _ => self
                .scopes_in(vhost)
                .filter(|it| it.name.matches(exchange, vhost))
                .filter_map(|it| it.routing_key.as_ref())
                .any(|it| !it.matches_everything()),
        }
    }

    fn may_use_key(&self, access: TopicAccess<'_>) -> bool {
        let scopes = self.scopes_on(access.permission, access.vhost, access.exchange);
        let mut patterns = scopes.filter_map(|it| it.routing_key.as_ref());
        patterns.any(|it| it.matches(access.key, access.vhost))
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
