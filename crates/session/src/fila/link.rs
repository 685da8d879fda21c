//! The Fila part of the state that all phases of a connection use.

use std::sync::Arc;

use bytes::Bytes;
use tanda_model::{AdminRequest, ClusterView, Feature, GroupId, Held, Request, VhostInfo};
use tanda_wire::cursor::{DecodeError, Reader};
use tanda_wire::fila::error::{META_RETRY_AFTER_MS, META_SCOPE, SCOPE_TENANT};
use tanda_wire::fila::frame::FrameHeader;
use tanda_wire::fila::{Body, ErrorCode, Opcode};

use super::authority::LostKey;
use super::cluster::{Cluster, ClusterRefusal};
use super::fence::Fence;
use super::slots::RequestKind;
use crate::Actor;
use crate::reasons::PendingReasons;

/// A complete, undecoded request.
#[derive(Debug)]
pub(super) struct RawRequest {
    pub(super) opcode: Opcode,
    pub(super) request_id: u32,
    pub(super) body: Bytes,
}

impl RawRequest {
    pub(super) const fn new(header: FrameHeader, body: Bytes) -> Self {
        Self {
            opcode: header.opcode,
            request_id: header.request_id,
            body,
        }
    }
}

pub(super) type Link = crate::lifecycle::Link<Fila>;

/// The protocol of a [`FilaSession`](super::FilaSession).
#[derive(Debug)]
pub struct Fila {
    /// The name of the connection's listener.
    pub(super) listener: &'static str,
    /// `Anyone` before the handshake, when no request is accepted yet.
    pub(super) caller: Actor,
    /// The connection began as an HTTP request, which chose the caller and the virtual host.
    pub(super) is_upgraded: bool,
    /// The client has tried to publish, consume or settle.
    pub(super) is_messaging: bool,
    /// The virtual host of all requests. It does not change after the handshake.
    pub(super) vhost: VhostInfo,
    /// The ID of the request whose token is being checked.
    pub(super) token_request: Option<u32>,
    /// Set once the key or token is revoked or expired.
    pub(super) lost: Option<LostKey>,
    /// `None` on a single node.
    pub(super) cluster: Option<Cluster>,
    pub(super) reasons: PendingReasons,
    /// Both sides support `CREDIT_FLOW_CONTROL`.
    pub(super) has_credit: bool,
    /// Both sides support `RESUME`.
    pub(super) can_resume: bool,
    /// The connection is upgraded, and both sides support `HTTP_HINTS`.
    pub(super) has_http_hints: bool,
    pub(super) fence: Fence,
}

impl Fila {
    /// Whether the cluster version in force has this feature.
    pub(super) fn supports(&self, feature: Feature) -> bool {
        (self.cluster.as_ref()).is_none_or(|it| feature.is_in(it.view.version))
    }

    /// Recomputes what the connection knows about its cluster.
    pub(super) fn set_view(&mut self, view: Arc<ClusterView>) {
        let hinted_listener = match (self.has_http_hints, self.listener.ends_with(" tls")) {
            (true, true) => "http tls",
            (true, false) => "http",
            (false, _) => self.listener,
        };
        self.cluster = Some(Cluster {
            view,
            listener: self.listener,
            hinted_listener,
            redirects: !self.is_upgraded,
        });
    }
}

impl Link {
    /// Answers `Error` with `InvalidFrame`.
    pub(super) fn invalid_frame(&mut self, request_id: u32, problem: &str) {
        self.outbound
            .error(request_id, ErrorCode::InvalidFrame, problem, &[]);
    }

    /// Answers `Error` with `ChannelFull`.
    pub(super) fn channel_full(&mut self, request_id: u32) {
        let text = "the server is overloaded: try again later";
        self.retry_later(request_id, text, None);
    }

    /// Answers `Error` with `ChannelFull` and this text. `None` suggests the configured delay.
    pub(super) fn retry_later(&mut self, request_id: u32, text: &str, after_ms: Option<u64>) {
        let after_ms = after_ms.unwrap_or(self.config.retry_after_ms).to_string();
        let metadata = [(META_RETRY_AFTER_MS, after_ms.as_str())];
        self.outbound
            .error(request_id, ErrorCode::ChannelFull, text, &metadata);
    }

    /// Like [`Self::retry_later`], at the limit of a tenant.
    pub(super) fn tenant_full(&mut self, request_id: u32, text: &str) {
        let after_ms = self.config.retry_after_ms.to_string();
        let metadata = [
            (META_RETRY_AFTER_MS, &*after_ms),
            (META_SCOPE, SCOPE_TENANT),
        ];
        self.outbound
            .error(request_id, ErrorCode::ChannelFull, text, &metadata);
    }

    /// In a cluster, sends the refusal that `check` finds. Returns true if it did.
    pub(super) fn refuses(
        &mut self,
        request_id: u32,
        check: fn(&Cluster) -> Option<ClusterRefusal>,
    ) -> bool {
        let refusal = self.protocol.cluster.as_ref().and_then(check);
        refusal
            .map(|it| it.send(&mut self.outbound, request_id))
            .is_some()
    }

    /// The ID of the node that leads a group; 0 on a single node, or if unknown.
    pub(super) fn leader_id(&self, group: GroupId) -> u64 {
        self.protocol
            .cluster
            .as_ref()
            .map_or(0, |it| it.leader(group).0)
    }

    /// The number of nodes; 0 on a single node.
    pub(super) fn node_count(&self) -> u32 {
        let count = self
            .protocol
            .cluster
            .as_ref()
            .map_or(0, |it| it.view.nodes.len());
        u32::try_from(count).unwrap_or(u32::MAX)
    }

    /// Ends the live subscriptions if this node no longer leads. Their leases continue.
    pub(super) fn check_leadership(&mut self) {
        if let Some(refusal) = self
            .protocol
            .cluster
            .as_ref()
            .and_then(Cluster::subscription_end)
        {
            self.refuse_subscriptions(&refusal);
        }
    }

    pub(super) fn refuse_subscriptions(&mut self, refusal: &ClusterRefusal) {
        for request_id in self.pending.subscribed_ids() {
            // A pending subscription is checked when the engine answers it.
            if self.pending.is_live(request_id) {
                self.cancel(request_id);
                refusal.send(&mut self.outbound, request_id);
            }
        }
    }

    /// Decodes a call's body, or replies with the error.
    pub(super) fn decode<'a, B: Body<'a>>(&mut self, call: &'a RawRequest) -> Option<B> {
        match B::read(&mut Reader::new(&call.body)) {
            Ok(body) => Some(body),
            Err(error) => {
                self.bad_body(call, error);
                None
            }
        }
    }

    /// Replies that a body is malformed.
    pub(super) fn bad_body(&mut self, call: &RawRequest, error: DecodeError) {
        let problem = format!("{}: {error}", call.opcode);
        self.invalid_frame(call.request_id, &problem);
    }

    /// Allocates a slot for a call, or replies `ChannelFull`.
    pub(super) fn slot(&mut self, request_id: u32, kind: RequestKind) -> Option<u32> {
        let token = self.pending.insert(request_id, kind);
        if token.is_none() {
            self.channel_full(request_id);
        }
        token
    }

    /// Sends an admin request to the engine.
    pub(super) fn ask(&mut self, request_id: u32, kind: RequestKind, request: AdminRequest) {
        if let Some(token) = self.slot(request_id, kind) {
            let reply = self.reply_to(token);
            self.requests.push(Request::Admin { reply, request });
        }
    }

    /// Ends all subscriptions.
    pub(super) fn cancel_all(&mut self) {
        for request_id in self.pending.subscribed_ids() {
            self.cancel(request_id);
        }
    }

    /// Ends the subscription of a request ID; unknown ones are ignored.
    pub(super) fn cancel(&mut self, request_id: u32) {
        if let Some(token) = self.pending.cancel(request_id) {
            self.unsubscribe(token, Held::Requeue);
        }
    }
}
