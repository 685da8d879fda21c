//! State shared by all phases of a connection: identity, limits, and the request and output queues.

use std::sync::Arc;

use bytes::Bytes;
use tanda_model::{
    AdminRequest, ConnId, ConnLimits, ConnRequest, Millis, ReplyTo, Request, SubId, Subject,
    VhostId,
};

use super::{Protocol, Stall, Stop};
use crate::audit::{AuditEvent, AuditOutcome};
use crate::login::{Identity, Login, LoginError, Nobody, Permission};
use crate::pending::Pending;
use crate::permits::Permits;
use crate::quota::{Admission, Pace};
use crate::requests::Requests;
use crate::status::Status;

/// Maximum pending denial audit events; further ones are dropped.
const DENIALS_MAX: usize = 16;
/// At least one in this many probes sends a heartbeat.
const PROBES_APART_MAX: u32 = 32;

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

/// See the module.
#[derive(Debug)]
pub(crate) struct Link<P: Protocol> {
    pub(crate) protocol: P,
    pub(crate) conn: ConnId,
    pub(crate) config: Arc<P::Config>,
    pub(super) limits: Limits,
    /// The latest time passed to the session.
    pub(crate) now: Millis,
    /// The active resource alarm.
    pub(crate) alarm: Option<String>,
    /// Why the engine has blocked this connection.
    pub(super) blocked: Option<String>,
    pub(crate) quota: Admission,
    /// Calls of [`Self::probe`] in the current pause.
    pub(super) probes: u32,
    pub(crate) pending: Pending<P::Waiting>,
    pub(crate) requests: Requests,
    pub(crate) outbound: P::Outbound,
    /// The authenticated user; `Nobody` before login.
    pub(crate) identity: Arc<dyn Identity>,
    /// A login that the driver has not yet taken.
    pub(crate) login: Option<Login>,
    /// The mechanism of the handshake's login.
    pub(crate) mechanism: &'static str,
    /// See [`Status::client_properties`].
    pub(crate) client_properties: Bytes,
    pub(crate) vhost: VhostId,
    pub(crate) vhost_name: String,
    /// The current frame size limit.
    pub(crate) frame_max: u32,
    /// Pending audit events.
    pub(super) audit: Vec<AuditEvent>,
    /// The connection is, or is about to be, registered with the engine.
    pub(super) is_connected: bool,
    /// The peer declared exclusive queues, which must be deleted on close.
    pub(crate) has_exclusive_queues: bool,
}

impl<P: Protocol> Link<P> {
    pub(crate) fn new(
        protocol: P,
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
            alarm: None,
            blocked: None,
            probes: 0,
            quota: Admission::default(),
            pending: Pending::default(),
            requests: Requests::new(conn),
            outbound: P::Outbound::default(),
            identity: Arc::new(Nobody),
            login: None,
            mechanism: "",
            client_properties: Bytes::new(),
            vhost: VhostId::DEFAULT,
            vhost_name: String::new(),
            frame_max: limits.handshake_frame_max,
            audit: Vec::new(),
            is_connected: false,
            has_exclusive_queues: false,
        }
    }

    pub(super) fn status(&self) -> Status {
        Status {
            user: self.identity.name().to_owned(),
            vhost: self.vhost_name.clone(),
            mechanism: self.mechanism,
            frame_max: self.frame_max,
            client_properties: self.client_properties.clone(),
            blocked_reason: self.pause_reason(),
            ..Status::default()
        }
    }

    /// Records a failed login in the audit log.
    pub(crate) fn on_login_error(&mut self, account: &str, error: LoginError) {
        let reason = match error {
            LoginError::Refused => "wrong user or password",
            LoginError::LoopbackOnly => "this user may connect only from loopback",
            LoginError::Stale => crate::login::STALE_NODE,
            LoginError::Overloaded => "too many logins are being checked",
        };
        self.audit_denial(account, reason);
    }

    /// Audits the reason for a rejected login, and returns an error that does not reveal it.
    pub(crate) fn audit_denial(&mut self, account: &str, reason: &'static str) {
        if self.audit.len() < DENIALS_MAX {
            let outcome = AuditOutcome::Refused(reason);
            self.audit
                .push(AuditEvent::new(None, "login", account, outcome));
        }
    }

    /// Registers the connection with the engine and looks up [`Link::vhost_name`].
    pub(crate) fn connect(&mut self, waiting: P::Waiting) {
        let limits = ConnLimits {
            outbound_bytes_max: self.limits.outbound_bytes_max,
            subscriptions_max: self.limits.subscriptions_max,
        };
        let conn = self.conn;
        self.requests
            .push(Request::Conn(conn, ConnRequest::Connect(limits)));
        self.is_connected = true;
        let name = self.vhost_name.clone();
        self.ask(waiting, AdminRequest::OpenVhost { name });
    }

    /// Checks the user's access to an existing virtual host.
    pub(crate) fn enter(&mut self, vhost: VhostId) -> Result<(), String> {
        let name = &self.vhost_name;
        if !self.identity.may_open(name) {
            let user = self.identity.name();
            let text = format!("access to vhost '{name}' refused for user '{user}'");
            return Err(text);
        }
        self.vhost = vhost;
        Ok(())
    }

    /// Counts the connection against the quotas of its virtual host and its current identity.
    ///
    /// # Errors
    /// A limit is reached.
    pub(crate) fn admit(&mut self) -> Result<(), P::Fault> {
        let admitted = self.quota.admit(&self.vhost_name, self.identity.subject());
        admitted.map_err(|error| {
            let (vhost, user) = (&self.vhost_name, self.identity.name());
            P::not_allowed(match error.subject {
                Subject::Vhost(_) => {
                    format!("access to vhost '{vhost}' refused for user '{user}': {error}")
                }
                Subject::User(_) | Subject::Key(_) => {
                    format!("connection refused for user '{user}': {error}")
                }
            })
        })
    }

    /// Spends the next message's share of the publish rate, or says why reading must stop.
    pub(crate) fn pace(&mut self) -> Option<Stop<P>> {
        match self.quota.pace(self.now) {
            Pace::Now => None,
            Pace::Wait(until) => Some(Stop::Stalled(Stall::Rate(until))),
            Pace::Never(error) => Some(Stop::Failed(P::not_allowed(error.to_string()))),
        }
    }

    /// Discards the output and unregisters the connection from the engine.
    pub(super) fn disconnect(&mut self) {
        self.outbound.shut();
        self.login = None;
        self.quota.release();
        if core::mem::take(&mut self.is_connected) {
            self.requests.on_gone();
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

    /// Sends a heartbeat at doubling intervals. A steady stream of them would keep the read timeout
    /// of a blocked client from ever expiring.
    pub(super) fn probe(&mut self) {
        self.probes = self.probes.wrapping_add(1);
        if self.probes.is_power_of_two() || self.probes.is_multiple_of(PROBES_APART_MAX) {
            P::write_heartbeat(self);
        }
    }

    /// Whether another frame may be decoded.
    pub(crate) fn has_capacity(&self) -> bool {
        self.pending.len() < self.limits.requests_in_flight_max
            && self.pending.published_bytes() < self.limits.publish_bytes_in_flight_max
            && self.has_reply_capacity()
            && !self.requests.is_held_up()
    }

    /// Whether a request with a reply of any size may start.
    pub(crate) fn has_reply_capacity(&self) -> bool {
        self.pending.may_read() && self.outbound.unwritten_replies() <= self.limits.reply_bytes_max
    }

    /// Reports drained bytes to the engine, immediately if they reach a quarter of the budget.
    pub(crate) fn report_drained(&mut self) {
        if self.is_connected {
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

    /// Asks the engine something rare.
    pub(crate) fn ask(&mut self, waiting: P::Waiting, request: AdminRequest) {
        let token = self.pending.insert(waiting);
        let reply = self.reply_to(token);
        self.requests.push(Request::Admin { reply, request });
    }

    pub(crate) fn permits(&self) -> Permits<'_> {
        Permits {
            identity: &*self.identity,
            vhost: &self.vhost_name,
        }
    }

    /// Authorizes an operation on an exchange or queue.
    ///
    /// # Errors
    /// The user lacks the permission.
    pub(crate) fn authorize(
        &self,
        permission: Permission,
        kind: &str,
        name: &str,
    ) -> Result<(), P::Fault> {
        let authorized = self.permits().authorize(permission, kind, name);
        authorized.map_err(P::access_refused)
    }
}
