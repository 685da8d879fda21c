//! Who the peer is, what it may do, and what it loses when its key goes.
//!
//! The session decides on a table of keys that the driver hands it whenever it has changed
//! ([`crate::Session::on_keys`]), without asking the engine. A key that is revoked or expires
//! ends its subscriptions at once; the next request is refused and the connection closes.

use std::sync::Arc;

use tanda_model::{
    ApiKeyTable, Caller, CredentialError, Millis, Permission, PublishError, PublishItem,
    PublishTarget, SettleError, SettleItem, SettleQueue, Settlement, WallOffset,
};
use tanda_wire::fila::ErrorCode;

use super::cluster::Cluster;
use super::config::Authentication;
use super::link::{Call, Link};
use super::unsent::Lot;
use super::{FilaSession, State};
use crate::audit::{AuditEvent, AuditOutcome};

/// How long a connection with an invalidated key waits for a request before closing.
const LOST_KEY_MS: u64 = 2_000;

/// Maximum pending denial audit events; further ones are dropped.
const DENIALS_MAX: usize = 16;

/// The connection's authentication state.
#[derive(Debug)]
pub(super) struct Authority {
    /// The latest API key table.
    pub(super) keys: Arc<ApiKeyTable>,
    /// `Anyone` before the handshake, when no request is accepted yet.
    pub(super) caller: Caller,
    /// Set once the key is revoked or expired.
    pub(super) lost: Option<Lost>,
    /// Pending audit events.
    pub(super) audit: Vec<AuditEvent>,
}

/// An invalidated API key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lost {
    pub(super) error: CredentialError,
    /// When the connection closes if no request arrives.
    pub(super) close_at: Millis,
}

impl Authority {
    pub(super) fn new() -> Self {
        Self {
            keys: Arc::default(),
            caller: Caller::Anyone,
            lost: None,
            audit: Vec::new(),
        }
    }

    /// Whether permission checks can be skipped.
    fn is_unrestricted(&self) -> bool {
        self.caller.is_superadmin()
    }

    /// When the key expires or the connection closes.
    pub(super) fn deadline(&self, offset: WallOffset) -> Option<Millis> {
        match self.lost {
            Some(lost) => Some(lost.close_at),
            None => self
                .caller
                .key()
                .and_then(|key| Some(offset.to_own(key.expires_at?))),
        }
    }

    fn note(&mut self, event: AuditEvent) {
        if !event.is_denial() || self.audit.len() < DENIALS_MAX {
            self.audit.push(event);
        }
    }
}

impl FilaSession {
    /// A connection that is closing has no subscriptions and takes no requests.
    pub(super) fn check_key(&mut self) {
        if matches!(self.state, State::Open(_)) {
            self.link.check_key();
        }
    }
}

impl Link {
    /// Authenticates a handshake. Returns false after sending the error.
    pub(super) fn authenticate(&mut self, secret: Option<&str>) -> bool {
        if self.config.authentication == Authentication::Off {
            return true;
        }
        if self.refuses(0, Cluster::key_refusal) {
            return false;
        }
        let (now, authority) = (self.wall_now(), &mut self.authority);
        let secret = secret.map(str::as_bytes);
        match authority.keys.authenticate(secret, now) {
            Ok(key) => {
                authority.caller = Caller::Key(Arc::clone(key));
                true
            }
            Err(error) => {
                let by = error.key().and_then(|key| authority.keys.find(key));
                let outcome = AuditOutcome::Denied(error);
                let event = AuditEvent::new(by, "Handshake", "", outcome);
                authority.note(event);
                self.unauthorized(0, error);
                false
            }
        }
    }

    /// Answers `Error` with `Unauthorized`.
    pub(super) fn unauthorized(&mut self, request_id: u32, error: CredentialError) {
        let text = error.to_string();
        self.outbound
            .error(request_id, ErrorCode::Unauthorized, &text, &[]);
    }

    /// Revalidates the API key and its permissions. Call this when the key table or the time
    /// changes.
    pub(super) fn check_key(&mut self) {
        let Some(key) = self.authority.caller.key() else {
            return;
        };
        if self.authority.lost.is_some() {
            return;
        }
        let id = key.id;
        let newest = self.authority.keys.find(id);
        let error = match newest {
            None => CredentialError::Revoked { key: id },
            Some(newest) if newest.is_expired(self.wall_now()) => {
                CredentialError::Expired { key: id }
            }
            Some(newest) if Arc::ptr_eq(newest, key) => return,
            Some(newest) => {
                self.authority.caller = Caller::Key(Arc::clone(newest));
                return self.end_forbidden_subscriptions();
            }
        };
        self.lose_key(error);
    }

    fn lose_key(&mut self, error: CredentialError) {
        let by = self.authority.caller.key();
        let event = AuditEvent::new(by, "connection", "", AuditOutcome::Denied(error));
        self.authority.note(event);
        let close_at = self.now.after_ms(LOST_KEY_MS);
        self.authority.lost = Some(Lost { error, close_at });
        for request_id in self.slots.subscribed_ids() {
            self.end_subscription(request_id, ErrorCode::Unauthorized, &error.to_string());
        }
        let lots = self.outbound.withdraw(|_| false);
        for lot in &lots {
            self.requeue_lot(lot);
        }
    }

    fn end_forbidden_subscriptions(&mut self) {
        for request_id in self.slots.subscribed_ids() {
            let queue = self.slots.queue_of(request_id).unwrap_or_default();
            if self.authority.caller.may(Permission::Consume, queue) {
                continue;
            }
            let queue = queue.to_owned();
            self.note_denial("subscription", &queue);
            let text = format!("this key may no longer consume from {queue:?}");
            self.end_subscription(request_id, ErrorCode::Forbidden, &text);
        }
        let caller = &self.authority.caller;
        let may_send = |lot: &Lot| caller.may(Permission::Consume, &lot.queue);
        for lot in &self.outbound.withdraw(may_send) {
            self.requeue_lot(lot);
        }
    }

    /// Audits a denied request.
    pub(super) fn note_denial(&mut self, action: &str, object: &str) {
        let by = self.authority.caller.key();
        let event = AuditEvent::new(by, action, object, AuditOutcome::Forbidden);
        self.authority.note(event);
    }

    /// Audits an API key operation.
    pub(super) fn note_outcome(&mut self, action: &str, object: &str, outcome: AuditOutcome) {
        let by = self.authority.caller.key();
        let event = AuditEvent::new(by, action, object, outcome);
        self.authority.note(event);
    }

    /// Marks forbidden publishes, which the engine skips.
    pub(super) fn refuse_publishes(&mut self, call: &Call, items: &mut [PublishItem]) {
        if self.authority.is_unrestricted() {
            return;
        }
        let mut check = PermissionCheck::new(&self.authority.caller, Permission::Produce);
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
    pub(super) fn refuse_settlements(&mut self, call: &Call, items: &mut [SettleItem]) {
        if self.authority.is_unrestricted() {
            return;
        }
        let mut check = PermissionCheck::new(&self.authority.caller, Permission::Consume);
        for item in items {
            let SettleQueue::Name(queue) = item.queue else {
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
        let Some(token) = self.slots.subscription(request_id) else {
            return;
        };
        self.cancel(request_id);
        // If the engine has not replied yet, the error is sent when it does.
        if !self.slots.deny(token, code) {
            self.outbound.error(request_id, code, text, &[]);
        }
    }
}

/// Checks one permission for many queue names, caching the last result.
struct PermissionCheck<'caller, 'name> {
    caller: &'caller Caller,
    permission: Permission,
    last: Option<(&'name str, bool)>,
    /// The first rejected name.
    refused: Option<&'name str>,
}

impl<'caller, 'name> PermissionCheck<'caller, 'name> {
    const fn new(caller: &'caller Caller, permission: Permission) -> Self {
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
