//! State shared by all phases of a connection: identity, limits, and the request and output queues.

use std::sync::Arc;

use tanda_model::{
    ApiKey, ConnId, ConnLimits, ConnRequest, CredentialError, Held, Millis, QueueRequest, ReplyTo,
    Request, SettleBatch, SettleItem, SubId, SubRequest, VhostId, WallOffset,
};

use super::{Access, KeyAccess, Protocol};
use crate::access_token::TokenError;
use crate::audit::{AuditEvent, AuditOutcome, QueueAction};
use crate::outflow::Outflow;
use crate::quota::Admission;
use crate::requests::Requests;

/// Maximum pending denial audit events; further ones are dropped.
const DENIALS_MAX: usize = 16;

/// The settings that the lifecycle needs, copied from the protocol's configuration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) handshake_timeout_ms: u64,
    /// The largest frame until the handshake has set [`Link::frame_max`], in bytes.
    pub(crate) handshake_frame_max: u32,
    pub(crate) close_timeout_ms: u64,
    pub(crate) outbound_bytes_max: u64,
    pub(crate) reply_bytes_max: u64,
    pub(crate) subscriptions_max: u32,
    pub(crate) requests_in_flight_max: usize,
    pub(crate) publish_bytes_in_flight_max: usize,
}

impl Limits {
    /// The base for a protocol that lacks some of the limits, or checks them in its own way.
    pub(crate) const NONE: Self = Self {
        handshake_timeout_ms: u64::MAX,
        handshake_frame_max: u32::MAX,
        close_timeout_ms: u64::MAX,
        outbound_bytes_max: u64::MAX,
        reply_bytes_max: u64::MAX,
        subscriptions_max: u32::MAX,
        requests_in_flight_max: usize::MAX,
        publish_bytes_in_flight_max: usize::MAX,
    };
}

#[derive(Debug)]
pub(crate) struct Link<P: Protocol> {
    pub(crate) protocol: P,
    pub(crate) conn: ConnId,
    pub(crate) config: Arc<P::Config>,
    pub(crate) limits: Limits,
    /// The latest time passed to the session.
    pub(crate) now: Millis,
    pub(crate) wall_offset: WallOffset,
    /// The active resource alarm.
    pub(crate) alarm: Option<String>,
    /// Why the engine has blocked this connection.
    pub(super) blocked: Option<String>,
    pub(crate) quota: Admission,
    pub(crate) pending: P::Pending,
    pub(crate) requests: Requests,
    pub(crate) outbound: Outflow<P::Undelivered, P::Encoder>,
    pub(crate) access: P::Access,
    /// When the token of the login expires, by the wall clock.
    pub(crate) token_expiry: Option<Millis>,
    pub(crate) timer: P::Timer,
    /// The current frame size limit.
    pub(crate) frame_max: u32,
    /// Pending audit events.
    pub(super) audit: Vec<AuditEvent>,
    /// The connection is, or is about to be, registered with the engine.
    pub(crate) is_connected: bool,
    /// The engine knew the connection when it closed.
    pub(super) was_connected: bool,
    /// When a closing connection stops waiting.
    pub(crate) close_by: Millis,
    /// See [`crate::Session::peer_closes_socket`].
    pub(crate) peer_closes_socket: bool,
    /// See [`crate::Session::refuse_handshakes`].
    pub(crate) refuses_handshakes: bool,
}

impl<P: Protocol> Link<P> {
    pub(crate) fn new(
        protocol: P,
        encoder: P::Encoder,
        conn: ConnId,
        config: Arc<P::Config>,
        limits: Limits,
        now: Millis,
    ) -> Self {
        Self {
            protocol,
            conn,
            config,
            limits,
            now,
            wall_offset: WallOffset::ZERO,
            alarm: None,
            blocked: None,
            quota: Admission::default(),
            pending: P::Pending::default(),
            requests: Requests::new(conn),
            outbound: Outflow::new(encoder),
            access: P::Access::default(),
            token_expiry: None,
            timer: P::Timer::default(),
            frame_max: limits.handshake_frame_max,
            audit: Vec::new(),
            is_connected: false,
            was_connected: false,
            close_by: now,
            peer_closes_socket: false,
            refuses_handshakes: false,
        }
    }

    /// Advances the time, which may expire the API key.
    #[inline]
    pub(super) fn set_now(&mut self, now: Millis) {
        self.now = self.now.max(now);
        if self.key_deadline().is_some_and(|at| at <= self.now) {
            self.check_key();
        }
    }

    #[cold]
    pub(super) fn check_key(&mut self) {
        let now = self.wall_now();
        if let Some(change) = self.access.key().and_then(|it| it.take_change(now)) {
            P::on_key_changed(self, change);
        }
    }

    /// The time for credentials and timestamps.
    pub(crate) const fn wall_now(&self) -> Millis {
        self.wall_offset.to_wall(self.now)
    }

    /// When the API key expires.
    pub(super) fn key_deadline(&self) -> Option<Millis> {
        Some(self.wall_offset.to_own(self.access.expires_at()?))
    }

    pub(super) fn token_deadline(&self) -> Option<Millis> {
        Some(self.wall_offset.to_own(self.token_expiry?))
    }

    #[inline]
    pub(super) fn is_token_expired(&self) -> bool {
        self.token_deadline().is_some_and(|at| at <= self.now)
    }

    /// Ends the access of an expired token. Returns whether the connection must close now.
    #[cold]
    pub(super) fn end_token(&mut self) -> bool {
        let outcome = AuditOutcome::DeniedBecause(TokenError::Expired.reason());
        let user = P::status(self, None).user;
        self.audit(AuditEvent::new(None, "connection", "", outcome).by_user(Some(&user)));
        self.token_expiry = None;
        P::on_token_expired(self)
    }

    pub(crate) fn audit_token(&mut self, action: &str, error: TokenError) {
        let outcome = AuditOutcome::DeniedBecause(error.reason());
        self.audit(AuditEvent::new(None, action, "", outcome));
    }

    pub(crate) fn audit(&mut self, event: AuditEvent) {
        if !event.is_denial() || self.audit.len() < DENIALS_MAX {
            self.audit.push(event);
        }
    }

    #[cold]
    pub(crate) fn audit_request(&mut self, action: QueueAction, queue: &str) {
        let status = P::status(self, None);
        let event = AuditEvent::new(None, format!("{action:?}"), queue, AuditOutcome::Requested);
        self.audit(AuditEvent {
            request: Some((action, status.vhost)),
            ..event.by_user(Some(&status.user))
        });
    }

    /// Audits the reason for a rejected login, which the peer is not told.
    pub(crate) fn audit_denial(&mut self, account: &str, reason: &'static str) {
        if self.audit.len() < DENIALS_MAX {
            let outcome = AuditOutcome::Refused(reason);
            self.audit
                .push(AuditEvent::new(None, "login", account, outcome));
        }
    }

    /// Registers the connection with the engine.
    pub(crate) fn register(&mut self) {
        let limits = ConnLimits {
            outbound_bytes_max: self.limits.outbound_bytes_max,
            subscriptions_max: self.limits.subscriptions_max,
        };
        let conn = self.conn;
        self.requests
            .push(Request::Conn(conn, ConnRequest::Connect(limits)));
        self.is_connected = true;
    }

    pub(crate) fn unsubscribe(&mut self, token: u32, held: Held) {
        let request = Request::Sub(self.sub_id(token), SubRequest::Unsubscribe(held));
        self.requests.push(request);
    }

    /// Sends settlements that name their queues by ID.
    #[inline]
    pub(crate) fn send_settlements(&mut self, token: u32, vhost: VhostId, items: Vec<SettleItem>) {
        let batch = SettleBatch {
            vhost,
            items,
            ..SettleBatch::default()
        };
        let request = Request::Queue(self.reply_to(token), QueueRequest::Settle(batch));
        self.requests.push(request);
    }

    /// Discards the output and unregisters the connection from the engine.
    pub(super) fn disconnect(&mut self) {
        self.outbound.shut();
        self.access.take_login();
        self.quota.release();
        if core::mem::take(&mut self.is_connected) {
            self.was_connected = self.requests.on_gone();
        }
    }

    /// The deadline of a close that starts now.
    pub(super) fn close_deadline(&self) -> Millis {
        self.now.after_ms(self.limits.close_timeout_ms)
    }

    /// Whether publishes must wait.
    pub(crate) const fn is_paused(&self) -> bool {
        self.alarm.is_some() || self.blocked.is_some()
    }

    /// Why publishes must wait.
    pub(crate) fn pause_reason(&self) -> Option<String> {
        let alarm = self.alarm.as_ref().map(|it| format!("low on {it}"));
        alarm.or_else(|| self.blocked.clone())
    }

    /// Reports drained bytes to the engine, immediately if they reach a quarter of the budget.
    #[inline]
    pub(crate) fn report_drained(&mut self) {
        if self.outbound.drained() > 0 && self.is_connected {
            let bytes = self.outbound.take_drained();
            let at_once = self.limits.outbound_bytes_max / 4;
            self.requests.on_drained(self.now, bytes, at_once);
        }
    }

    pub(crate) const fn reply_to(&self, token: u32) -> ReplyTo {
        ReplyTo {
            conn: self.conn,
            token,
        }
    }

    pub(crate) const fn sub_id(&self, token: u32) -> SubId {
        SubId {
            conn: self.conn,
            token,
        }
    }
}

impl<P: Protocol<Access = KeyAccess>> Link<P> {
    /// Finds the API key for a secret, and audits a failure as `action`.
    pub(crate) fn find_key(
        &mut self,
        action: &str,
        secret: Option<&str>,
    ) -> Result<Arc<ApiKey>, CredentialError> {
        let (table, secret) = (&self.access.table, secret.map(str::as_bytes));
        let found = table.authenticate(secret, self.wall_now()).cloned();
        if let Err(error) = found {
            let by = error.key().and_then(|key| table.find(key));
            self.audit(AuditEvent::new(by, action, "", AuditOutcome::Denied(error)));
        }
        found
    }
}
