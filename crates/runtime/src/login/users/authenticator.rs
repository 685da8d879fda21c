//! Authenticates peers.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use tanda_model::{
    Administrators, ApiKeyTable, PasswordHash, User, UserId, admin::admin_call::Rehash,
};
use tanda_session::{
    access_token::{TokenError, is_jwt},
    login::{Authentication, Identity, Login, LoginError, Proof},
};
use tokio::sync::{mpsc, watch};

use super::{
    Authenticated, GuestRules, Rules,
    attempts::Attempts,
    authenticated::Credential,
    identity::UserIdentity,
    password_checks::{CheckOutcome, PasswordAttempt, PasswordChecks},
};
use crate::{
    clock::Clock,
    credentials::{GUEST, Principals, password},
    listen::ClientAddr,
    login::oauth::{Exchanges, Token, TokenVerifier},
};

/// Maximum checks for one login whose user's hash keeps changing.
const CHECKS_MAX: usize = 3;
/// Maximum users whose compiled permissions are cached; beyond it the cache is cleared.
const IDENTITIES_MAX: usize = 1_024;

/// Checks logins against the current API keys and users.
#[derive(Debug)]
pub struct Authenticator {
    principals: watch::Receiver<Principals>,
    clock: Clock,
    rules: Rules,
    /// Unknown until the first user exists. Meanwhile no user can log in.
    guest_rules: OnceLock<GuestRules>,
    checks: Arc<PasswordChecks>,
    identities: Mutex<HashMap<UserId, Arc<UserIdentity>>>,
    /// Receives upgraded password hashes.
    rehash: mpsc::Sender<Rehash>,
    /// Login counts for the HTTP API.
    pub attempts: Attempts,
    /// `None` if token login is off.
    pub tokens: Option<Arc<TokenVerifier>>,
}

impl Authenticator {
    /// `rehash` receives the passwords' new hashes, to be stored.
    pub fn new(
        principals: watch::Receiver<Principals>,
        clock: Clock,
        rules: Rules,
        rehash: mpsc::Sender<Rehash>,
    ) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let hashes = password::concurrency(cores, rules.memory_limit_bytes);
        Self {
            principals,
            clock,
            rules,
            guest_rules: OnceLock::new(),
            checks: PasswordChecks::new(hashes),
            identities: Mutex::default(),
            rehash,
            attempts: Attempts::default(),
            tokens: None,
        }
    }

    /// Sets the rules for guest, unless they are set.
    pub fn init_guest_rules(&self, rules: impl FnOnce() -> GuestRules) {
        self.guest_rules.get_or_init(rules);
    }

    /// Whether clients need credentials now. It can turn on while the node runs, but never off.
    pub fn authentication(&self) -> Authentication {
        self.rules.authentication(&self.principals.borrow())
    }

    /// Whether guest may log in with the default password.
    pub(super) fn allows_default_password(&self, keys: &ApiKeyTable) -> bool {
        let rules = self.guest_rules.get();
        rules.is_some_and(|rules| !rules.refuses_default_password.applies(keys))
    }

    /// Whether guest is the only login, and no client on another machine can use it.
    pub fn has_only_local_guest(&self) -> bool {
        let Principals { users, keys, .. } = self.newest();
        let is_local = |it: &GuestRules| it.loopback_users.iter().any(|name| name == GUEST);
        users.find(GUEST).is_some()
            && users.len() == 1
            && keys.is_empty()
            && self.tokens.is_none()
            && self.guest_rules.get().is_some_and(is_local)
    }

    /// Whether an API key that has not expired is a superadmin.
    pub fn has_superadmin_key(&self) -> bool {
        let Principals { users, keys, .. } = &self.newest();
        let now = self.clock.wall_now();
        Administrators { users, keys, now }.remain_without_users(|_| true)
    }

    /// The current users and keys.
    pub fn newest(&self) -> Principals {
        self.principals.borrow().clone()
    }

    /// Authenticates a login. This is deliberately slow, so do not await it where it would block
    /// other work.
    ///
    /// # Errors
    /// If the login is refused, or too many checks are waiting.
    pub async fn admit(
        &self,
        login: &Login,
        peer: Option<ClientAddr>,
    ) -> Result<Authenticated, LoginError> {
        let admitted = match &login.proof {
            Proof::Password { user, password } => {
                self.by_password(user, password.reveal(), peer).await?
            }
            Proof::Certificate { name } => {
                let newest = self.newest();
                let user = newest.users.find(name).ok_or(LoginError::Refused)?;
                Authenticated {
                    identity: self.identity_of(user),
                    credential: Credential::Certificate(Arc::clone(user)),
                }
            }
            Proof::Token(token) => {
                let token = self.verify_token(token.reveal()).await;
                Authenticated::by_token(token.map_err(LoginError::Token)?)
            }
        };
        if let Some(user) = admitted.user() {
            self.check_loopback(user, peer)?;
        }
        Ok(admitted)
    }

    /// Verifies a secret that can only be a token.
    ///
    /// # Errors
    /// If the token is refused.
    pub async fn verify_token(&self, secret: &[u8]) -> Result<Arc<Token>, TokenError> {
        let verifier = self.tokens.as_ref().ok_or(TokenError::Disabled)?;
        Ok(self.with_exchanges(verifier.verify(secret, &self.clock).await?))
    }

    /// Lets a token's routing-key scopes follow the types of this node's exchanges, if they matter.
    pub fn with_exchanges(&self, mut token: Arc<Token>) -> Arc<Token> {
        if token.exchanges.is_none()
            && let Some(exchanges) = Exchanges::of(&self.principals)
        {
            Arc::make_mut(&mut token).exchanges = Some(exchanges);
        }
        token
    }

    /// Verifies a password as a token. `None` if it may be a user's password instead.
    pub async fn try_token(&self, secret: &[u8]) -> Option<Result<Arc<Token>, TokenError>> {
        let verified = self.verify_token(is_jwt(secret).then_some(secret)?).await;
        Some(verified).filter(|it| !matches!(it, Err(TokenError::Disabled | TokenError::Malformed)))
    }

    /// Checks that `user` may log in from `peer`.
    ///
    /// # Errors
    /// If the user is restricted to loopback and the peer is remote.
    pub fn check_loopback(&self, user: &User, peer: Option<ClientAddr>) -> Result<(), LoginError> {
        let is_loopback = peer.is_some_and(ClientAddr::is_loopback);
        let rules = self.guest_rules.get().ok_or(LoginError::Overloaded)?;
        let mut bound = rules.loopback_users.iter();
        if !is_loopback && bound.any(|name| **name == *user.name) {
            return Err(LoginError::LoopbackOnly);
        }
        Ok(())
    }

    fn by_key(&self, secret: &[u8]) -> Option<Authenticated> {
        let newest = self.newest();
        let found = newest
            .keys
            .authenticate(Some(secret), self.clock.wall_now());
        found.ok().map(|key| Authenticated::by_key(key, self))
    }

    /// The virtual host in which the grants of unbound API keys apply.
    pub fn grants_vhost(&self) -> Arc<str> {
        Arc::clone(&self.rules.grants_vhost)
    }

    /// The virtual host in which this key's grants apply.
    pub fn vhost_of(&self, key: &tanda_model::ApiKey) -> Arc<str> {
        let bound = key.vhost.as_ref();
        bound.map_or_else(|| self.grants_vhost(), |it| it.name.as_str().into())
    }

    async fn by_password(
        &self,
        name: &str,
        secret: &[u8],
        peer: Option<ClientAddr>,
    ) -> Result<Authenticated, LoginError> {
        // Keys are random and cannot be guessed, so they need no slow hash.
        if let Some(admitted) = self.by_key(secret) {
            return Ok(admitted);
        }
        if let Some(token) = self.try_token(secret).await {
            return token
                .map(Authenticated::by_token)
                .map_err(LoginError::Token);
        }
        let user = self.check(name, secret, peer).await?;
        let is_default = name == GUEST && secret == GUEST.as_bytes();
        if is_default && !self.allows_default_password(&self.newest().keys) {
            return Err(LoginError::Refused);
        }
        Ok(Authenticated::by_password(user, is_default, self))
    }

    /// Returns the user if the password is correct.
    async fn check(
        &self,
        name: &str,
        secret: &[u8],
        peer: Option<ClientAddr>,
    ) -> Result<Arc<User>, LoginError> {
        let find = || self.newest().users.find(name).cloned();
        // The password may be changed, or its hash upgraded, while the login waits.
        for _ in 0..CHECKS_MAX {
            let user = find();
            let stored = user.as_ref().and_then(|it| it.password.clone());
            let attempt = PasswordAttempt {
                name: name.to_owned(),
                user,
                password: secret.to_vec(),
                address: peer.map(|it| it.addr.ip()),
            };
            let outcome = self.checks.check(attempt).await;
            let (outcome, user) = (outcome.ok_or(LoginError::Overloaded)?, find());
            if user.as_ref().and_then(|it| it.password.as_ref()) != stored.as_ref() {
                continue;
            }
            let (CheckOutcome::Right { upgraded }, Some(user), Some(stored)) =
                (outcome, user, stored)
            else {
                return Err(LoginError::Refused);
            };
            if let Some(upgraded) = upgraded {
                self.rehash(&user, stored, &upgraded);
            }
            return Ok(user);
        }
        Err(LoginError::Overloaded)
    }

    /// Whether a login with this name is likely to fail or to wait long.
    pub fn is_low_priority(&self, name: &str) -> bool {
        self.newest().users.find(name).is_none() || self.checks.is_contended(name)
    }

    /// Upgrades an outdated hash, which is only possible at login, when the password is known.
    fn rehash(&self, user: &User, from: PasswordHash, to: &str) {
        let request = Rehash {
            user: user.name.to_string(),
            from,
            to: PasswordHash::new(to),
        };
        if self.rehash.try_send(request).is_err() {
            tracing::debug!(user = %user.name, "cannot upgrade a password hash; keeping it");
        }
    }

    /// Whether `secret` is the password of the user `name`.
    pub async fn is_right(&self, name: &str, secret: &[u8]) -> bool {
        self.check(name, secret, None).await.is_ok()
    }

    /// Whether the user's stored hash is `hash`, or an upgrade of it.
    pub fn is_rehash_of(user: &User, hash: &PasswordHash) -> bool {
        let stored = user.password.as_ref();
        stored.is_some_and(|stored| password::is_rehash_of(stored.reveal(), hash.reveal()))
    }

    /// Hashes a new password. `None` if it is too long.
    pub async fn hash(&self, secret: Vec<u8>) -> Option<PasswordHash> {
        let hash = self
            .checks
            .hash(secret, crate::host::random::u128())
            .await?;
        Some(PasswordHash::new(&hash))
    }

    /// Like [`Self::hash`], with one result on all nodes that replace the same `previous` hash.
    pub async fn hash_in_cluster(
        &self,
        secret: Vec<u8>,
        cluster_id: u128,
        user: &str,
        previous: Option<&PasswordHash>,
    ) -> Option<PasswordHash> {
        let salt =
            password::shared_salt(cluster_id, user, previous.map_or("", PasswordHash::reveal));
        Some(PasswordHash::new(&self.checks.hash(secret, salt).await?))
    }

    /// A user's compiled permissions, shared by all of that user's connections.
    pub fn identity_of(&self, user: &Arc<User>) -> Arc<dyn Identity> {
        let users = self.newest().users;
        let user = users.effective(user);
        let mut identities = self.identities.lock();
        if let Some(known) = identities.get(&user.id)
            && Arc::ptr_eq(known.user(), user)
        {
            return Arc::clone(known) as Arc<dyn Identity>;
        }
        if identities.len() >= IDENTITIES_MAX {
            identities.clear();
        }
        let made = Arc::new(UserIdentity::new(user));
        identities.insert(user.id, Arc::clone(&made));
        made
    }
}

#[cfg(test)]
mod tests;
