//! Identifies the credential of a login, without its secret and alike on every node.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tanda_model::ApiKeyId;
use tanda_runtime::login::oauth::Token;
use tanda_session::login::Identity;

use super::{Principal, UserSource};
use crate::http::deps::ApiDeps;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SessionCredential {
    Key(ApiKeyId),
    Token(Arc<Token>),
    Password {
        user: Arc<str>,
        user_id: u64,
        version: u64,
    },
}

impl SessionCredential {
    /// `None` for an anonymous caller.
    pub(crate) fn of(principal: &Principal) -> Option<Self> {
        match principal {
            Principal::Caller(caller, _) => caller.key().map(|it| Self::Key(it.id)),
            Principal::User {
                user: UserSource::Token(token),
                ..
            } => Some(Self::Token(Arc::clone(token))),
            Principal::User {
                user: UserSource::Stored(user),
                ..
            } => Some(Self::Password {
                user: Arc::clone(&user.name),
                user_id: user.id.0,
                version: user.password_version,
            }),
        }
    }

    /// The principal with its current permissions; `None` if the credential is no longer valid.
    pub(crate) fn principal(&self, deps: &ApiDeps) -> Option<Principal> {
        let newest = deps.authenticator.newest();
        let principal = match self {
            Self::Key(id) => {
                let key = newest.keys.find(*id);
                let key = key.filter(|key| !key.is_expired(deps.clock.wall_now()))?;
                Principal::of_key(Arc::clone(key), deps)
            }
            Self::Password { user, .. } => {
                Principal::of_user(Arc::clone(newest.users.find(user)?), deps)
            }
            Self::Token(token) => {
                let is_valid = deps.authenticator.tokens.is_some()
                    && deps.clock.wall_now() < token.expires_at();
                // Another node may have verified the token.
                let token = deps.authenticator.with_exchanges(Arc::clone(token));
                return is_valid.then(|| Principal::of_token(token));
            }
        };
        Some(principal).filter(|it| Self::of(it).as_ref() == Some(self))
    }

    pub(crate) fn is_same_account(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Password { user: a, .. }, Self::Password { user: b, .. }) => a == b,
            (Self::Token(a), Self::Token(b)) => a.name() == b.name(),
            _ => self == other,
        }
    }
}
