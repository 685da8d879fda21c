//! A connection's credentials: a user that the driver verifies, or an API key from a table.

use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use tanda_model::{ApiKey, ApiKeyTable, CredentialError, Millis, VhostId};

use crate::access_token::is_jwt;
use crate::login::{Identity, Login, Nobody};

/// Selects the kind of credentials at compile time.
pub(crate) trait Access: Debug + Default {
    fn take_login(&mut self) -> Option<Login>;

    fn user(&mut self) -> Option<&mut UserAccess> {
        None
    }

    fn key(&mut self) -> Option<&mut KeyAccess> {
        None
    }

    /// When the credentials expire, by the wall clock.
    fn expires_at(&self) -> Option<Millis> {
        None
    }

    /// The virtual host that the peer selected.
    fn vhost(&self) -> Option<(VhostId, &str)> {
        None
    }
}

/// A user's login to a virtual host.
#[derive(Debug)]
pub(crate) struct UserAccess {
    /// The authenticated user; `Nobody` before login.
    pub(crate) identity: Arc<dyn Identity>,
    /// A login that the driver has not yet taken.
    pub(crate) login: Option<Login>,
    /// The mechanism of the handshake's login.
    pub(crate) mechanism: &'static str,
    /// See [`crate::status::Status::client_properties`].
    pub(crate) client_properties: Bytes,
    pub(crate) vhost: VhostId,
    pub(crate) vhost_name: String,
    /// The peer declared exclusive queues, which must be deleted on close.
    pub(crate) has_exclusive_queues: bool,
}

impl Default for UserAccess {
    fn default() -> Self {
        Self {
            identity: Arc::new(Nobody),
            login: None,
            mechanism: "",
            client_properties: Bytes::new(),
            vhost: VhostId::DEFAULT,
            vhost_name: String::new(),
            has_exclusive_queues: false,
        }
    }
}

impl Access for UserAccess {
    fn take_login(&mut self) -> Option<Login> {
        self.login.take()
    }

    fn user(&mut self) -> Option<&mut Self> {
        Some(self)
    }

    fn vhost(&self) -> Option<(VhostId, &str)> {
        Some((self.vhost, &self.vhost_name))
    }
}

/// The API keys, which the session checks without asking the engine.
#[derive(Debug, Default)]
pub(crate) struct KeyAccess {
    pub(crate) table: Arc<ApiKeyTable>,
    /// The key whose changes the protocol is told of.
    pub(crate) watched: Option<Arc<ApiKey>>,
    /// A token that the driver has not yet taken.
    pub(crate) login: Option<Login>,
}

impl KeyAccess {
    /// Whether a secret is a token. An operator may have chosen a bootstrap key of the same form.
    pub(crate) fn is_token(&self, secret: &str) -> bool {
        let secret = secret.as_bytes();
        is_jwt(secret) && self.table.authenticate(Some(secret), Millis(0)).is_err()
    }

    /// Returns the watched key's change, if it has one. An invalid key is no longer watched.
    pub(super) fn take_change(
        &mut self,
        wall_now: Millis,
    ) -> Option<Result<Arc<ApiKey>, CredentialError>> {
        let watched = self.watched.as_ref()?;
        let key = watched.id;
        let change = match self.table.find(key) {
            None => Err(CredentialError::Revoked { key }),
            Some(newest) if newest.is_expired(wall_now) => Err(CredentialError::Expired { key }),
            Some(newest) if Arc::ptr_eq(newest, watched) => return None,
            Some(newest) => Ok(Arc::clone(newest)),
        };
        self.watched = change.clone().ok();
        Some(change)
    }
}

impl Access for KeyAccess {
    fn take_login(&mut self) -> Option<Login> {
        self.login.take()
    }

    fn key(&mut self) -> Option<&mut Self> {
        Some(self)
    }

    #[inline]
    fn expires_at(&self) -> Option<Millis> {
        self.watched.as_ref()?.expires_at
    }
}
