//! An authenticated peer, and how changes to users and keys affect it.

use std::{fmt, sync::Arc};

use tanda_model::{ApiKey, Millis, User};
use tanda_session::login::Identity;

use super::{Authenticator, key_identity::KeyIdentity};
use crate::{credentials::Principals, login::oauth::Token};

/// A peer's identity and the credential that it logged in with.
#[derive(Clone)]
pub struct Authenticated {
    /// Answers the session's permission queries.
    pub identity: Arc<dyn Identity>,
    pub(super) credential: Credential,
}

#[derive(Clone, Debug)]
pub(super) enum Credential {
    Password {
        user: Arc<User>,
        /// The login is guest with the default password.
        is_default: bool,
    },
    Certificate(Arc<User>),
    Key(Arc<ApiKey>),
    /// The session enforces the expiry, because it decides whether a renewal applies.
    Token,
}

/// The effect of a change to users or keys on an authenticated peer.
#[derive(Debug)]
pub enum Renewal {
    /// Nothing has changed.
    Same,
    /// Its permissions may have changed.
    Changed(Authenticated),
    /// It must be disconnected, for this reason.
    Gone(String),
}

impl fmt::Debug for Authenticated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.identity.name();
        f.debug_struct("Admitted").field("name", &name).finish()
    }
}

impl Authenticated {
    /// The login of a user whose password was verified. `is_default` marks guest's default one.
    pub fn by_password(user: Arc<User>, is_default: bool, authenticator: &Authenticator) -> Self {
        Self {
            identity: authenticator.identity_of(&user),
            credential: Credential::Password { user, is_default },
        }
    }

    /// The login of an API key whose secret was verified.
    pub fn by_key(key: &Arc<ApiKey>, authenticator: &Authenticator) -> Self {
        Self {
            identity: Arc::new(KeyIdentity::new(key, authenticator.vhost_of(key))),
            credential: Credential::Key(Arc::clone(key)),
        }
    }

    /// The login of a verified token.
    pub fn by_token(identity: Arc<Token>) -> Self {
        Self {
            identity,
            credential: Credential::Token,
        }
    }

    /// `None` for an API key or a token.
    pub const fn user(&self) -> Option<&Arc<User>> {
        match &self.credential {
            Credential::Password { user, .. } | Credential::Certificate(user) => Some(user),
            Credential::Key(_) | Credential::Token => None,
        }
    }

    /// When the API key expires.
    pub fn expires_at(&self) -> Option<Millis> {
        match &self.credential {
            Credential::Password { .. } | Credential::Certificate(_) | Credential::Token => None,
            Credential::Key(key) => key.expires_at,
        }
    }

    /// The close reason for expired credentials.
    pub fn expiry(&self) -> String {
        format!("the API key {} has expired", self.identity.name())
    }

    /// Re-checks the login against the current users and keys.
    pub fn renew(&self, authenticator: &Authenticator, newest: &Principals) -> Renewal {
        let is_default = matches!(
            self.credential,
            Credential::Password {
                is_default: true,
                ..
            }
        );
        if is_default && !authenticator.allows_default_password(&newest.keys) {
            return Renewal::Gone("authentication is now on, which ends guest's login".to_owned());
        }
        match &self.credential {
            Credential::Token => Renewal::Same,
            Credential::Key(key) => match newest.keys.find(key.id) {
                Some(now) if Arc::ptr_eq(now, key) => Renewal::Same,
                Some(now) => Renewal::Changed(Self::by_key(now, authenticator)),
                None => Renewal::Gone(format!("the API key {} was revoked", key.id)),
            },
            Credential::Password { user, .. } | Credential::Certificate(user) => {
                let name = &user.name;
                let now = newest.users.find(name).filter(|now| now.id == user.id);
                let Some(now) = now else {
                    return Renewal::Gone(format!("user '{name}' was deleted"));
                };
                let is_by_password = matches!(self.credential, Credential::Password { .. });
                if is_by_password && now.password_version != user.password_version {
                    return Renewal::Gone(format!("the password of user '{name}' was changed"));
                }
                if Arc::ptr_eq(now, user) {
                    return Renewal::Same;
                }
                let credential = match self.credential {
                    Credential::Certificate(_) => Credential::Certificate(Arc::clone(now)),
                    Credential::Password { .. } | Credential::Key(_) | Credential::Token => {
                        Credential::Password {
                            user: Arc::clone(now),
                            is_default,
                        }
                    }
                };
                let identity = authenticator.identity_of(now);
                Renewal::Changed(Self {
                    identity,
                    credential,
                })
            }
        }
    }
}
