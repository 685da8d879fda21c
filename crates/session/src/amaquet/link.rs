//! The Amaquet part of the state that all phases of a connection use.

use std::collections::VecDeque;

use tanda_model::{
    AdminReply, AdminRequest, ConnRequest, Event, Outcome, PublishItem, Request, Subject, VhostId,
    VhostInfo,
};
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::json::Writer;
use tanda_wire::amaquet::{ErrorCode, Opcode};

use super::active::CancelReason;
use super::claims::{Reserved, Tenant};
use super::command::Call;
use super::config::Dialect;
use super::fields::PayloadFields;
use super::outbound::CallOrigin;
use super::published;
use super::subs::Subs;
use super::undelivered::Undelivered;
use crate::Actor;
use crate::lease_guard::NODE_UNAVAILABLE;
use crate::login::Authentication;
use crate::pending::CONSUMER_BIT;
use crate::quota::RateRefusal;
use crate::reasons::PendingReasons;

const DEFAULT_VHOST: &str = "/";

/// The token of the virtual host lookup. No command or subscription uses it.
pub(super) const VHOST_TOKEN: u32 = CONSUMER_BIT;

pub(super) type Link = crate::lifecycle::Link<Amaquet>;

/// The protocol of an [`AmaquetSession`](super::AmaquetSession).
#[derive(Debug, Default)]
pub struct Amaquet {
    /// `None` until authenticated.
    pub(super) caller: Option<Actor>,
    /// The connection began as an HTTP request, which chose the caller and the virtual host.
    pub(super) is_upgraded: bool,
    /// The AUTH whose token is being checked. Later frames wait for the result.
    pub(super) token_request: Option<CallOrigin>,
    /// The cluster node cannot confirm that its API keys are current.
    pub(super) is_stale: bool,
    pub(super) vhost: VhostLookup,
    /// The driver's choice of a virtual host, which a superadmin key keeps.
    pub(super) initial_vhost: Option<VhostInfo>,
    /// The virtual host that replaces the listener's.
    pub(super) selected_vhost: Option<VhostInfo>,
    /// A command or subscription has used the virtual host, so AUTH can no longer change it.
    pub(super) is_vhost_fixed: bool,
    pub(super) subs: Subs,
    pub(super) uploads: published::Uploads,
    pub(super) own_claims: published::OwnClaims,
    /// Replies deferred until the peer reads.
    pub(super) deferred: VecDeque<Event>,
    /// Approximate size of `deferred`.
    pub(super) deferred_bytes: usize,
    /// List items and locks that were granted after the connection began to close, oldest first.
    pub(super) granted_late: Vec<Undelivered>,
    pub(super) reasons: PendingReasons,
    /// The error for the messages of a push that are over the publish rate.
    pub(super) rate_failure: Option<Failure>,
}

/// The state of the virtual host lookup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum VhostLookup {
    Known(VhostId),
    /// The lookup is in flight.
    Asked,
    /// No virtual host has the configured name.
    #[default]
    Missing,
    /// The cluster could not answer the lookup. It is repeated after the next frame.
    Unavailable,
}

impl Link {
    /// Whether the client must send AUTH.
    pub(super) fn needs_auth(&self) -> bool {
        self.config.authentication == Authentication::On && !self.protocol.is_upgraded
    }

    pub(super) fn is_published(&self) -> bool {
        self.config.dialect == Dialect::Published
    }

    pub(super) fn vhost_name(&self) -> &str {
        let selected = self.protocol.selected_vhost.as_ref();
        selected.map_or(&self.config.vhost, |it| &it.name)
    }

    /// Without bound keys, the listener's virtual host has the shared limits to itself.
    pub(super) fn tenant(&self) -> Tenant {
        let is_divided =
            self.protocol.selected_vhost.is_some() || self.access.table.has_bound_keys();
        Tenant {
            vhost: self.vhost().ok(),
            vhosts: if is_divided {
                self.quota.vhost_count()
            } else {
                1
            },
        }
    }

    /// Counts the connection against the quotas of `vhost` and its API key, and registers it with
    /// the engine. Call once the peer has proved to be a client. `None` is the listener's virtual
    /// host.
    ///
    /// # Errors
    /// A limit is reached, or the connection has used another virtual host.
    pub(super) fn admit(
        &mut self,
        vhost: Option<VhostInfo>,
        key: Option<Subject>,
    ) -> Result<(), Failure> {
        let name = vhost.as_ref().map_or(&self.config.vhost, |it| &it.name);
        if self.protocol.is_vhost_fixed && name != self.vhost_name() {
            let text = "this connection has used another virtual host than that of the API key: \
                        open a new connection";
            return Err(Failure::new(ErrorCode::Forbidden, text.to_owned()));
        }
        let admitted = self.quota.admit(name, key);
        admitted.map_err(|error| self.overloaded(error.to_string()))?;
        if !self.is_connected {
            self.register();
        } else if vhost == self.protocol.selected_vhost {
            return Ok(());
        }
        match &vhost {
            Some(it) => self.protocol.vhost = VhostLookup::Known(it.id),
            None if self.config.vhost == DEFAULT_VHOST => {
                self.protocol.vhost = VhostLookup::Known(VhostId::DEFAULT);
            }
            None => self.ask_vhost(),
        }
        self.protocol.selected_vhost = vhost;
        Ok(())
    }

    /// Marks the messages that are over the publish rate as refused.
    ///
    /// # Errors
    /// All are.
    pub(super) fn limit_rate(&mut self, items: &mut [PublishItem]) -> Result<(), Failure> {
        let failure = |it: RateRefusal| Failure {
            retry_after_ms: Some(it.retry_after_ms),
            ..Failure::new(ErrorCode::Overloaded, it.error.to_string())
        };
        if let Some(refusal) = self.quota.limit(self.now, items).map_err(failure)? {
            self.protocol.rate_failure = Some(failure(refusal));
        }
        Ok(())
    }

    pub(super) fn ask_vhost(&mut self) {
        self.protocol.vhost = VhostLookup::Asked;
        let name = self.config.vhost.clone();
        let reply = self.reply_to(VHOST_TOKEN);
        let request = AdminRequest::OpenVhost { name };
        self.requests.push(Request::Admin { reply, request });
    }

    /// Handles the result of the virtual host lookup.
    pub(super) fn on_vhost(&mut self, reply: &AdminReply) {
        self.end_lookup(if let AdminReply::Vhost(Ok(vhost)) = reply {
            VhostLookup::Known(*vhost)
        } else {
            VhostLookup::Missing
        });
    }

    /// Ignores the result if AUTH has selected a virtual host meanwhile.
    pub(super) fn end_lookup(&mut self, result: VhostLookup) {
        if self.protocol.vhost == VhostLookup::Asked {
            self.protocol.vhost = result;
        }
    }

    /// The virtual host that commands apply to.
    ///
    /// # Errors
    /// It does not exist, or the cluster could not look it up.
    pub(super) fn vhost(&self) -> Result<VhostId, Failure> {
        match self.protocol.vhost {
            VhostLookup::Known(vhost) => Ok(vhost),
            VhostLookup::Unavailable => Err(self.overloaded(Outcome::NotExecuted.to_string())),
            VhostLookup::Asked | VhostLookup::Missing => {
                let name = &self.config.vhost;
                let text = format!("the virtual host {name:?} of this listener does not exist");
                Err(Failure::new(ErrorCode::NotFound, text))
            }
        }
    }

    /// Runs or starts a request.
    ///
    /// # Errors
    /// The failure to send to the peer.
    pub(super) fn serve(
        &mut self,
        asked: CallOrigin,
        payload: &[u8],
        reserved: Reserved,
    ) -> Result<(), Failure> {
        let is_published = self.is_published();
        let needs_login = match is_published {
            true => matches!(asked.opcode, Opcode::Command | Opcode::Subscribe),
            false => !matches!(asked.opcode, Opcode::Hello | Opcode::Auth),
        };
        if needs_login && self.protocol.caller.is_none() {
            let text = "this connection is not authenticated: send AUTH with an API key";
            return Err(Failure::new(ErrorCode::Unauthenticated, text.to_owned()));
        }
        if !matches!(asked.opcode, Opcode::Unknown(_)) {
            self.refuse_duplicate(asked, payload)?;
        }
        self.protocol.is_vhost_fixed |= matches!(asked.opcode, Opcode::Command | Opcode::Subscribe);
        match asked.opcode {
            Opcode::Command if is_published => {
                published::on_command(self, asked.request_id, payload, reserved)
            }
            // A client of the HTTP port may be an operator who inspects this node.
            Opcode::Hello if self.refuses_handshakes && !self.protocol.is_upgraded => {
                Err(self.overloaded(NODE_UNAVAILABLE))
            }
            Opcode::Hello if is_published => published::on_hello(self, asked, payload),
            Opcode::Command => self.on_command(asked.request_id, payload, reserved),
            Opcode::Hello => self.on_hello(asked, payload),
            Opcode::Auth => self.on_auth(asked, payload),
            Opcode::Cancel => self.on_cancel(asked, payload),
            Opcode::Subscribe => self.on_subscribe(asked, payload),
            Opcode::Unsubscribe => self.on_unsubscribe(asked, payload),
            Opcode::Unknown(number) => {
                let text = format!("there is no opcode {number}; they are 1 to 6");
                Err(Failure::new(ErrorCode::UnknownOpcode, text))
            }
        }
    }

    fn refuse_duplicate(&self, asked: CallOrigin, payload: &[u8]) -> Result<(), Failure> {
        let request_id = asked.request_id;
        // The published dialect tells responses from events by their kind.
        let may_clash = |opcode| !self.is_published() || asked.opcode == opcode;
        let text = if may_clash(Opcode::Command) && self.pending.token_of(request_id).is_some() {
            format!("a command with the request ID {request_id} is not answered yet")
        } else if may_clash(Opcode::Subscribe) && self.is_subscription(asked, payload) {
            format!("the request ID {request_id} is in use by a subscription")
        } else {
            return Ok(());
        };
        Err(Failure::new(ErrorCode::DuplicateRequest, text))
    }

    /// Handles CANCEL.
    fn on_cancel(&mut self, asked: CallOrigin, payload: &[u8]) -> Result<(), Failure> {
        let target = PayloadFields::read(payload)?.u64("request_id")?;
        let token = self.pending.token_of(target);
        if let Some(token) = token {
            self.stop(token, CancelReason::Cancelled);
        }
        self.outbound.result(asked, |out| {
            out.object(|out| {
                out.key("request_id").u64(target);
                out.key("cancelled").bool(token.is_some());
            });
        });
        Ok(())
    }

    /// Cancels a command that blocks or searches. Other commands are unaffected.
    pub(super) fn stop(&mut self, token: u32, reason: CancelReason) {
        let Some(entry) = self.pending.entry(token) else {
            return;
        };
        if let Call::Published(command) = &mut entry.call {
            command.cancel_search();
        }
        if entry.wait.is_some() && entry.stopped.is_none() {
            entry.stopped = Some(reason);
            let cancel = Request::Conn(self.conn, ConnRequest::CancelWait(token));
            self.requests.push(cancel);
        }
    }

    /// Cancels all blocking commands.
    pub(super) fn stop_all(&mut self, reason: CancelReason) {
        for token in self.pending.waiting(|_| true) {
            self.stop(token, reason);
        }
    }

    /// Replies with a JSON object.
    pub(super) fn reply_object(&mut self, asked: CallOrigin, write: impl FnOnce(&mut Writer<'_>)) {
        self.outbound.result(asked, |out| out.object(write));
    }

    /// An OVERLOADED error with a retry hint.
    pub(super) fn overloaded(&self, text: impl Into<String>) -> Failure {
        Failure {
            retry_after_ms: Some(self.config.limits.retry_after_ms),
            ..Failure::new(ErrorCode::Overloaded, text.into())
        }
    }

    /// The error for a memory or storage shortage.
    pub(super) fn shortage_failure(&self) -> Failure {
        self.overloaded(crate::shortage::cause(self.alarm.as_deref()))
    }
}
