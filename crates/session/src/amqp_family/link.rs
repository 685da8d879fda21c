//! The checks and engine requests that AMQP and FireMQ connections have in common.

use tanda_model::{AdminRequest, DeliveryBatch, Request, SettleItem, Subject, VhostId};
use tanda_wire::amqp::{ReplyCode, Table};

use super::{AmqpFamily, Waiting};
use crate::access_token::{self, TokenError};
use crate::lifecycle::{Link, Stall, Transition};
use crate::login::{LoginError, LoginResult, Permission};
use crate::pending::NO_ANSWER;
use crate::permits::Permits;
use crate::quota::Pace;
use crate::status::Status;

impl<P: AmqpFamily> Link<P> {
    pub(crate) fn status(&self) -> Status {
        Status {
            user: self.access.identity.name().to_owned(),
            is_token: self.token_expiry.is_some(),
            vhost: self.access.vhost_name.clone(),
            mechanism: self.access.mechanism,
            heartbeat_ms: self.timer.interval_ms,
            client_properties: self.access.client_properties.clone(),
            blocked_reason: self.pause_reason(),
            ..Status::default()
        }
    }

    /// Records a failed login in the audit log.
    pub(crate) fn on_login_error(&mut self, account: &str, error: LoginError) {
        let reason = match error {
            LoginError::Refused => "wrong user or password",
            LoginError::LoopbackOnly if account.starts_with("guest (") => {
                crate::login::GUEST_IS_LOCAL
            }
            LoginError::LoopbackOnly => "this user may connect only from loopback",
            LoginError::Stale => crate::login::STALE_NODE,
            LoginError::Overloaded => "too many logins are being checked",
            LoginError::Token(error) => return self.audit_token("login", error),
        };
        self.audit_denial(account, reason);
    }

    /// Replaces the connection's token, or audits why it stays.
    pub(crate) fn renew_token(&mut self, answer: LoginResult) -> Result<(), TokenError> {
        let current = Some(&*self.access.identity);
        let checked = access_token::check(answer, current, &self.access.vhost_name);
        self.access.identity = checked.inspect_err(|error| self.audit_token("renewal", *error))?;
        self.token_expiry = self.access.identity.token_expiry();
        Ok(())
    }

    /// Registers the connection with the engine and looks up its virtual host.
    pub(crate) fn connect(&mut self) {
        self.token_expiry = self.access.identity.token_expiry();
        self.register();
        let name = self.access.vhost_name.clone();
        self.ask(Waiting::Vhost, AdminRequest::OpenVhost { name });
    }

    /// Checks the user's access to an existing virtual host.
    pub(crate) fn enter(&mut self, vhost: VhostId) -> Result<(), String> {
        let name = &self.access.vhost_name;
        if !self.access.identity.may_open(name) {
            let user = self.access.identity.name();
            let text = format!("access to vhost '{name}' refused for user '{user}'");
            return Err(text);
        }
        self.access.vhost = vhost;
        Ok(())
    }

    /// Counts the connection against the quotas of its virtual host and its current identity.
    ///
    /// # Errors
    /// A limit is reached.
    pub(crate) fn admit(&mut self) -> Result<(), P::Fault> {
        let admitted = self
            .quota
            .admit(&self.access.vhost_name, self.access.identity.subject());
        admitted.map_err(|error| {
            let (vhost, user) = (&self.access.vhost_name, self.access.identity.name());
            let text = match error.subject {
                Subject::Vhost(_) => {
                    format!("access to vhost '{vhost}' refused for user '{user}': {error}")
                }
                Subject::User(_) | Subject::Key(_) => {
                    format!("connection refused for user '{user}': {error}")
                }
            };
            P::fault(ReplyCode::NotAllowed, text)
        })
    }

    /// Spends the next message's share of the publish rate, or says why reading must stop.
    pub(crate) fn pace(&mut self) -> Option<Transition<P>> {
        match self.quota.pace(self.now) {
            Pace::Now => None,
            Pace::Wait(until) => Some(Transition::Stall(Stall::Rate(until))),
            Pace::Never(error) => Some(Transition::fail(P::fault(
                ReplyCode::NotAllowed,
                error.to_string(),
            ))),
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

    /// Sends an admin request.
    pub(crate) fn ask(&mut self, waiting: Waiting<P>, request: AdminRequest) {
        let token = self.pending.insert(waiting);
        let reply = self.reply_to(token);
        self.requests.push(Request::Admin { reply, request });
    }

    pub(crate) fn permits(&self) -> Permits<'_> {
        Permits {
            identity: &*self.access.identity,
            vhost: &self.access.vhost_name,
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
        authorized.map_err(|text| P::fault(ReplyCode::AccessRefused, text))
    }

    /// Authorizes the throttles in the arguments of a queue or consumer.
    ///
    /// # Errors
    /// The user lacks the permission on a throttle's name.
    pub(crate) fn authorize_throttles(&self, arguments: Table<'_>) -> Result<(), P::Fault> {
        if !P::restricts_throttles(&self.config) {
            return Ok(());
        }
        let authorized = self.permits().authorize_throttles(arguments);
        authorized.map_err(|text| P::fault(ReplyCode::AccessRefused, text))
    }

    /// Sends the peer's settlements, and leaves `items` empty.
    #[inline]
    pub(crate) fn flush_settlements(&mut self, items: &mut Vec<SettleItem>) {
        if !items.is_empty() {
            let token = self.pending.insert(Waiting::Settle);
            self.send_settlements(token, self.access.vhost, core::mem::take(items));
        }
    }

    /// Sends settlements that the session itself originates.
    pub(crate) fn settle_own(&mut self, items: Vec<SettleItem>) {
        if !items.is_empty() {
            self.send_settlements(NO_ANSWER, self.access.vhost, items);
        }
    }

    /// Requeues deliveries for a consumer that no longer exists.
    pub(crate) fn requeue_unsent(&mut self, batch: &DeliveryBatch) {
        self.outbound.count_drained(batch.budget_bytes());
        let items = batch.items.iter().map(|it| SettleItem::unsent(batch, it));
        self.settle_own(items.collect());
    }
}
