//! Authentication and authorization of a Fila connection.
//!
//! A key that is revoked or expires ends its subscriptions at once; the next request is refused and
//! the connection closes.

use core::fmt;
use std::sync::Arc;

use tanda_model::{
    CredentialError, Millis, Permission, PublishError, PublishItem, PublishTarget, SettleError,
    SettleItem, Settlement,
};
use tanda_wire::fila::ErrorCode;

use super::access_token;
use super::cluster::Cluster;
use super::config::Authentication;
use super::link::{Link, RawRequest};
use super::unsent::Undelivered;
use crate::Actor;
use crate::access_token::TokenError;
use crate::audit::AuditOutcome;
use crate::secret::is_api_key;

/// How long a connection with an invalidated key waits for a request before closing.
const LOST_KEY_MS: u64 = 2_000;

/// An invalidated API key or token.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostKey {
    /// `None` for a token, which can only expire.
    error: Option<CredentialError>,
    /// When the connection closes if no request arrives.
    pub(super) close_at: Millis,
}

impl fmt::Display for LostKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.error {
            Some(error) => error.fmt(f),
            None => TokenError::Expired.fmt(f),
        }
    }
}

impl Link {
    /// Authenticates a handshake, or starts to for a token. Returns false after sending the error.
    pub(super) fn authenticate(&mut self, secret: Option<&str>) -> bool {
        if self.protocol.is_upgraded {
            return true;
        }
        if self.config.authentication == Authentication::Off && !secret.is_some_and(is_api_key) {
            return true;
        }
        if self.refuses(0, Cluster::key_refusal) {
            return false;
        }
        if let Some(token) = secret.filter(|it| self.access.is_token(it)) {
            access_token::begin(self, 0, token);
            return true;
        }
        match self.find_key("Handshake", secret) {
            Ok(key) => {
                if !key.is_superadmin {
                    let bound = key.vhost.clone();
                    self.protocol.vhost = bound.unwrap_or_else(|| self.config.default_vhost());
                }
                self.protocol.caller = Actor::of_key(Arc::clone(&key));
                self.access.watched = Some(key);
                true
            }
            Err(error) => {
                self.unauthorized(0, error);
                false
            }
        }
    }

    /// Answers `Error` with `Unauthorized`.
    pub(super) fn unauthorized(&mut self, request_id: u32, error: impl fmt::Display) {
        let text = error.to_string();
        self.outbound
            .error(request_id, ErrorCode::Unauthorized, &text, &[]);
    }

    pub(super) fn lose_key(&mut self, error: CredentialError) {
        self.note_outcome("connection", "", AuditOutcome::Denied(error));
        self.lose_access(Some(error));
    }

    pub(super) fn lose_access(&mut self, error: Option<CredentialError>) {
        let close_at = self.now.after_ms(LOST_KEY_MS);
        let text = self
            .protocol
            .lost
            .insert(LostKey { error, close_at })
            .to_string();
        for request_id in self.pending.subscribed_ids() {
            self.end_subscription(request_id, ErrorCode::Unauthorized, &text);
        }
        self.requeue_unwritten();
    }

    pub(super) fn end_forbidden_subscriptions(&mut self) {
        for request_id in self.pending.subscribed_ids() {
            let queue = self.pending.queue_of(request_id).unwrap_or_default();
            if self.protocol.caller.may(Permission::Consume, queue) {
                continue;
            }
            let queue = queue.to_owned();
            self.note_denial("subscription", &queue);
            let text = format!("this login may no longer consume from {queue:?}");
            self.end_subscription(request_id, ErrorCode::Forbidden, &text);
        }
        let caller = &self.protocol.caller;
        let may_send =
            |undelivered: &Undelivered| caller.may(Permission::Consume, &undelivered.queue);
        for undelivered in &self.outbound.withdraw(may_send) {
            self.requeue_undelivered(undelivered);
        }
    }

    /// Audits a denied request.
    pub(super) fn note_denial(&mut self, action: &str, object: &str) {
        self.note_outcome(action, object, AuditOutcome::Forbidden);
    }

    /// Audits an API key operation.
    pub(super) fn note_outcome(&mut self, action: &str, object: &str, outcome: AuditOutcome) {
        let event = self.protocol.caller.audit_event(action, object, outcome);
        self.audit(event);
    }

    /// Marks forbidden publishes, which the engine skips.
    pub(super) fn refuse_publishes(&mut self, call: &RawRequest, items: &mut [PublishItem]) {
        if self.protocol.caller.is_superadmin() {
            return;
        }
        let mut check = PermissionCheck::new(&self.protocol.caller, Permission::Produce);
        for item in items {
            if let PublishTarget::Name(queue) = item.target
                && !check.admits(queue.text(&call.body))
            {
                item.target = PublishTarget::Refused(PublishError::Forbidden);
            }
        }
        if let Some(queue) = check.refused {
            self.note_denial(call.opcode.name(), queue);
        }
    }

    /// Marks forbidden settlements, which the engine skips.
    pub(super) fn refuse_settlements(&mut self, call: &RawRequest, items: &mut [SettleItem]) {
        if self.protocol.caller.is_superadmin() {
            return;
        }
        let mut check = PermissionCheck::new(&self.protocol.caller, Permission::Consume);
        for item in items {
            let Some(queue) = item.queue.name() else {
                continue;
            };
            if !check.admits(queue.text(&call.body)) {
                item.settlement = Settlement::Refused(SettleError::Forbidden);
            }
        }
        if let Some(queue) = check.refused {
            self.note_denial(call.opcode.name(), queue);
        }
    }

    /// Ends a subscription with an error.
    fn end_subscription(&mut self, request_id: u32, code: ErrorCode, text: &str) {
        let Some(token) = self.pending.subscription(request_id) else {
            return;
        };
        self.cancel(request_id);
        // If the engine has not replied yet, the error is sent when it does.
        if !self.pending.deny(token, code) {
            self.outbound.error(request_id, code, text, &[]);
        }
    }
}

/// Checks one permission for many queue names, caching the last result.
struct PermissionCheck<'caller, 'name> {
    caller: &'caller Actor,
    permission: Permission,
    last: Option<(&'name str, bool)>,
    /// The first rejected name.
    refused: Option<&'name str>,
}

impl<'caller, 'name> PermissionCheck<'caller, 'name> {
    const fn new(caller: &'caller Actor, permission: Permission) -> Self {
        Self {
            caller,
            permission,
            last: None,
            refused: None,
        }
    }

    fn admits(&mut self, queue: &'name str) -> bool {
        if let Some((name, verdict)) = self.last
            && name == queue
        {
            return verdict;
        }
        let verdict = self.caller.may(self.permission, queue);
        if !verdict {
            self.refused.get_or_insert(queue);
        }
        self.last = Some((queue, verdict));
        verdict
    }
}
