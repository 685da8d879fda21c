//! Authentication and authorization of an Amaquet connection.
//!
//! The session checks the API key table that the driver supplies, without asking the engine. When
//! the key is revoked or expires, the connection returns to its state before AUTH: subscriptions
//! and waits end, and the client may authenticate again.

use tanda_model::{Caller, Permission, Subject};
use tanda_wire::amaquet::ErrorCode;
use tanda_wire::amaquet::command::{self, Command};
use tanda_wire::amaquet::envelope::Failure;

use super::active::CancelReason;
use super::fields::PayloadFields;
use super::link::{Amaquet, Link};
use super::outbound::CallOrigin;
use crate::Actor;
use crate::access_token::{self, TokenError};
use crate::audit::AuditOutcome;
use crate::login::{Login, LoginResult, Role, STALE_NODE};
use crate::secret::is_api_key;

impl Amaquet {
    /// The role of the published dialect that is closest to the caller's grants.
    fn role(&self) -> &'static str {
        match (
            self.caller.as_ref().is_some_and(Actor::is_superadmin),
            self.may_write_any(),
        ) {
            (true, _) => "admin",
            (false, true) => "developer",
            (false, false) => "auditor",
        }
    }

    /// Whether the caller has a grant other than `consume`.
    pub(super) fn may_write_any(&self) -> bool {
        self.caller.as_ref().is_some_and(|caller| {
            let key = caller.as_caller().and_then(Caller::key);
            let mut grants = key.into_iter().flat_map(|key| key.grants.iter());
            caller.is_superadmin() || grants.any(|it| it.permission != Permission::Consume)
        })
    }

    /// Whether the caller is a bound key or token, which gets no statistics of the whole broker.
    pub(super) fn is_bound(&self) -> bool {
        self.caller.as_ref().is_some_and(|it| {
            it.bound_vhost().is_some() || it.token().is_some_and(|it| it.role() < Role::Monitoring)
        })
    }

    pub(super) fn may(&self, permission: Permission, name: &str) -> bool {
        let caller = self.caller.as_ref();
        caller.is_some_and(|caller| caller.may_use(permission, name))
    }
}

impl Link {
    /// Handles AUTH.
    ///
    /// # Errors
    /// The payload is malformed, the API key is invalid or cannot be checked, or the connection is
    /// not admitted.
    pub(super) fn on_auth(&mut self, asked: CallOrigin, payload: &[u8]) -> Result<(), Failure> {
        let secret = PayloadFields::read(payload)?.text("api_key")?;
        if self.access.is_token(&secret) && (self.needs_auth() || self.token_expiry.is_some()) {
            self.protocol.token_request = Some(asked);
            self.access.login = Some(Login::of_token(secret.as_bytes()));
            return Ok(());
        }
        if self.protocol.is_upgraded
            || matches!(self.protocol.caller, Some(Actor::Caller(Caller::Anyone)))
                && !is_api_key(&secret)
        {
            self.reply_login(asked);
            return Ok(());
        }
        if self.protocol.is_stale {
            return Err(self.overloaded(STALE_NODE));
        }
        let found = self.find_key("AUTH", Some(&secret));
        // Commands that follow a refused key must not run with full access.
        if found.is_err()
            && self
                .protocol
                .caller
                .take_if(|it| !it.has_credentials())
                .is_some()
        {
            self.enforce_permissions();
        }
        let key = found.map_err(|it| Failure::new(ErrorCode::Unauthenticated, it.to_string()))?;
        let vhost = match key.is_superadmin {
            true => &self.protocol.initial_vhost,
            false => &key.vhost,
        };
        self.admit(vhost.clone(), Some(Subject::Key(key.id)))?;
        self.log_in(asked, Actor::of_key(key));
        Ok(())
    }

    /// Completes an AUTH with a token.
    ///
    /// # Errors
    /// The token is refused, or the connection is not admitted.
    pub(super) fn on_token(
        &mut self,
        asked: CallOrigin,
        answer: LoginResult,
    ) -> Result<(), Failure> {
        let vhost = self.protocol.initial_vhost.clone();
        let name = vhost.as_ref().map_or(&self.config.vhost, |it| &it.name);
        let current = self.protocol.caller.as_ref().and_then(Actor::token);
        let identity = access_token::check(answer, current, name).map_err(|error| {
            self.audit_token("AUTH", error);
            match error == TokenError::Unavailable {
                true => self.overloaded(error.reason()),
                false => Failure::new(ErrorCode::Unauthenticated, error.to_string()),
            }
        })?;
        self.admit(vhost, None)?;
        self.log_in(asked, Actor::of_token(identity, self.vhost_name()));
        Ok(())
    }

    fn log_in(&mut self, asked: CallOrigin, actor: Actor) {
        self.access.watched = actor.key().cloned();
        self.token_expiry = actor.token().and_then(|it| it.token_expiry());
        self.protocol.caller = Some(actor);
        self.reply_login(asked);
        self.enforce_permissions();
    }

    fn reply_login(&mut self, asked: CallOrigin) {
        let caller = self.protocol.caller.clone().unwrap_or(Actor::ANYONE);
        let (key, user) = (caller.key(), caller.user_name().unwrap_or("anonymous"));
        let role = self.is_published().then(|| self.protocol.role());
        self.reply_object(asked, |out| {
            match key {
                Some(key) => out.key("key_id").str(&key.id.to_string()),
                None => out.key("key_id").null(),
            }
            out.key("name").str(key.map_or(user, |it| &it.name));
            out.key("superadmin").bool(caller.is_superadmin());
            if let Some(role) = role {
                out.key("authenticated").bool(true);
                out.key("role").str(role);
            }
        });
    }

    /// Ends the waits and subscriptions that the caller is no longer permitted.
    pub(super) fn enforce_permissions(&mut self) {
        let tokens = self
            .pending
            .waiting(|wait| !self.protocol.may(wait.permission, &wait.name));
        for token in tokens {
            self.stop(token, CancelReason::Forbidden);
        }
        self.end_forbidden_subscriptions();
    }

    /// Authorizes a command.
    ///
    /// # Errors
    /// The caller lacks the permission.
    pub(super) fn authorize(&mut self, command: &Command<'_>) -> Result<(), Failure> {
        let spec = command.spec();
        let permission = match spec.permission {
            command::Permission::Nothing => return Ok(()),
            command::Permission::Read => Permission::Consume,
            command::Permission::Write => Permission::Produce,
            command::Permission::Admin => Permission::Admin,
        };
        let Some(caller) = &self.protocol.caller else {
            return Ok(());
        };
        if caller.is_superadmin() {
            return Ok(());
        }
        // A key's grant for these commands allows more than the user's matching permission.
        if let Some(user) = caller.user()
            && let Command::QueuePush(it) = command
        {
            let may = user.role() >= Role::Management && caller.may(permission, &it.queue.0);
            return may.ok_or_else(|| self.forbid(spec.name, permission, "amq.default"));
        }
        if caller.user_name().is_some() && matches!(command, Command::QueueRedrive(_)) {
            return Err(self.forbid(spec.name, permission, "*"));
        }
        let mut refused = None;
        if spec.on.is_empty() {
            let is_scan = permission == Permission::Consume;
            if !is_scan && !caller.may_administer_all() {
                refused = Some("*".to_owned());
            }
        } else {
            command.for_each_name(&mut |name| {
                if refused.is_none() && !caller.may_use(permission, name) {
                    refused = Some(name.to_owned());
                }
            });
        }
        match refused {
            None => Ok(()),
            Some(name) => Err(self.forbid(spec.name, permission, &name)),
        }
    }

    /// Audits a denied action and returns its error.
    pub(super) fn forbid(&mut self, action: &str, permission: Permission, name: &str) -> Failure {
        let by = self.protocol.caller.as_ref().unwrap_or(&Actor::ANYONE);
        let event = by.audit_event(action, name, AuditOutcome::Forbidden);
        self.audit(event);
        let permission = match permission {
            Permission::Produce => "produce",
            Permission::Consume => "consume",
            Permission::Admin => "admin",
            Permission::Track => "track",
        };
        let text = format!("{action} needs the permission {permission} on {name:?}");
        Failure::new(ErrorCode::Forbidden, text)
    }
}
