//! Frame validation and dispatch for an open connection.

use std::convert::Infallible;

use bytes::{Bytes, BytesMut};
use tanda_model::Event;
use tanda_wire::fila::continuation::{Reassembler, ReassemblyLimits};
use tanda_wire::fila::frame::{FrameHeader, RequestIdClass, request_id_class};
use tanda_wire::fila::{Direction, Opcode};

use super::authority::LostKey;
use super::cluster::Cluster;
use super::input::{InvalidStream, take_frame};
use super::link::{Fila, Link, RawRequest};
use super::name::ConnectionName;
use super::{
    access_token, events, on_admin, on_cluster, on_keys, on_publish, on_settle, on_subscribe,
    permissions, throttles,
};
use crate::lifecycle::{OpenState, Protocol, Transition};
use crate::login::LoginResult;
use crate::status::Summary;

/// A frame's effect on the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameEffect {
    Stay,
    /// Close once the in-flight replies are sent.
    Close,
}

/// A connection after its handshake.
#[derive(Debug)]
pub(crate) struct Open {
    reassembler: Reassembler,
    pub(super) name: ConnectionName,
}

impl OpenState<Fila> for Open {
    fn new(link: &Link) -> Self {
        let reassembler = Reassembler::new(ReassemblyLimits {
            total_bytes_max: link.config.max_body_bytes,
            unfinished_max: link.config.unfinished_max,
        });
        let name = ConnectionName::default();
        Self { reassembler, name }
    }

    fn read_frames(&mut self, link: &mut Link, input: &mut BytesMut) -> Transition<Fila> {
        while !input.is_empty() && Fila::has_capacity(link) {
            let next = match take_frame(link, input, |_, _| true) {
                Ok(Some((header, part))) => self.on_frame(link, header, part),
                Ok(None) => break,
                Err(InvalidStream) => FrameEffect::Close,
            };
            if next == FrameEffect::Close {
                return Transition::END;
            }
        }
        Transition::Stay
    }

    #[inline]
    fn on_engine_event(&mut self, link: &mut Link, event: Event) -> Result<(), Infallible> {
        events::on_event(link, event);
        Ok(())
    }

    fn on_new_secret(&mut self, link: &mut Link, answer: LoginResult) -> Result<(), Infallible> {
        access_token::on_renewed(link, answer);
        Ok(())
    }

    fn summary(&self) -> Summary {
        Summary {
            revision: self.name.revision,
            ..Summary::default()
        }
    }
}

impl Open {
    /// Bytes under reassembly.
    pub(super) const fn held_bytes(&self) -> usize {
        self.reassembler.held_bytes()
    }

    /// Handles a frame; `part` is what follows its header.
    fn on_frame(&mut self, link: &mut Link, header: FrameHeader, part: Bytes) -> FrameEffect {
        if let Some(lost) = link.protocol.lost {
            return on_lost_key(link, header, lost);
        }
        if let Some(problem) = problem_of(link, header) {
            link.invalid_frame(header.request_id, &problem);
            self.reassembler.discard(header.request_id);
            return FrameEffect::Stay;
        }
        let body = if header.is_continued() || self.reassembler.unfinished() > 0 {
            match self.reassembler.push(header, &part) {
                Ok(None) => return FrameEffect::Stay,
                // Only a reassembled body is copied.
                Ok(Some(std::borrow::Cow::Owned(whole))) => Bytes::from(whole),
                Ok(Some(std::borrow::Cow::Borrowed(_))) => part,
                Err(error) => {
                    link.invalid_frame(error.request_id(), &error.to_string());
                    return if error.is_over_limit() {
                        FrameEffect::Close
                    } else {
                        FrameEffect::Stay
                    };
                }
            }
        } else {
            part
        };
        self.on_call(link, RawRequest::new(header, body))
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "on_admin_call handles the rest"
    )]
    fn on_call(&mut self, link: &mut Link, call: RawRequest) -> FrameEffect {
        link.protocol.is_messaging |= matches!(
            call.opcode,
            Opcode::Enqueue | Opcode::Consume | Opcode::Ack | Opcode::Nack | Opcode::ExtendLease
        );
        if link.protocol.cluster.is_some()
            && link.protocol.caller.has_credentials()
            && needs_current_keys(call.opcode)
            && link.refuses(call.request_id, Cluster::key_refusal)
        {
            return FrameEffect::Stay;
        }
        match call.opcode {
            Opcode::Ping if access_token::is_renewal(&call) => {
                access_token::on_renewal(link, &call)
            }
            Opcode::Ping
                if call.body == READY_PING
                    && link.refuses(call.request_id, Cluster::key_refusal) => {}
            Opcode::Ping => self.name.on_ping(link, &call),
            Opcode::Pong => {
                link.timer.on_pong(call.request_id);
                link.protocol.fence.on_pong(call.request_id);
            }
            Opcode::Disconnect => return FrameEffect::Close,
            Opcode::Enqueue => on_publish::on_enqueue(link, call),
            Opcode::Consume if permissions::refuses(link, &call) => {}
            Opcode::Consume => on_subscribe::on_consume(link, &call, &self.name.text),
            Opcode::Credit => on_subscribe::on_credit(link, &call),
            Opcode::CancelConsume => on_subscribe::on_cancel(link, &call),
            Opcode::Ack => on_settle::on_ack(link, call),
            Opcode::Nack => on_settle::on_nack(link, call),
            Opcode::ExtendLease => on_settle::on_extend(link, call),
            _ => on_admin_call(link, call),
        }
        FrameEffect::Stay
    }
}

/// The body of a ping that asks whether the node can serve: one string.
const READY_PING: &[u8] = b"\0\x0btanda:ready";

/// Rejects the first request after the API key was revoked or expired, and closes.
fn on_lost_key(link: &mut Link, header: FrameHeader, lost: LostKey) -> FrameEffect {
    if header.opcode == Opcode::Pong {
        return FrameEffect::Stay;
    }
    if header.opcode != Opcode::Disconnect {
        link.unauthorized(header.request_id, lost);
    }
    FrameEffect::Close
}

/// Dispatches everything but the hot path. Non-request opcodes were rejected earlier.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the rest are replies, which problem_of rejects"
)]
fn on_admin_call(link: &mut Link, call: RawRequest) {
    if permissions::refuses(link, &call) {
        return;
    }
    match call.opcode {
        Opcode::CreateQueue => on_admin::on_create_queue(link, &call),
        Opcode::UpdateQueue => on_admin::on_update_queue(link, &call),
        Opcode::DeleteQueue => on_admin::on_delete_queue(link, &call),
        Opcode::ListQueues => on_admin::on_list_queues(link, &call),
        Opcode::GetStats => on_admin::on_stats(link, &call),
        Opcode::Redrive => on_admin::on_redrive(link, &call),
        Opcode::SetConfig => on_admin::on_set_config(link, &call),
        Opcode::GetConfig => on_admin::on_get_config(link, &call),
        Opcode::ListConfig => on_admin::on_list_config(link, &call),
        Opcode::GetThrottleStats => throttles::on_throttle_stats(link, &call),
        Opcode::GetThrottleBucket => throttles::on_throttle_bucket(link, &call),
        Opcode::GetRoutes => on_cluster::on_routes(link, call),
        Opcode::DrainNode => on_cluster::on_drain_node(link, &call),
        Opcode::MoveQueueLeader => on_cluster::on_move_leader(link, &call),
        Opcode::SetRebalancing => on_cluster::on_set_rebalancing(link, &call),
        Opcode::GetClusterStatus => on_cluster::on_cluster_status(link, &call),
        Opcode::CreateApiKey => on_keys::on_create_key(link, &call),
        Opcode::RevokeApiKey => on_keys::on_revoke_key(link, &call),
        Opcode::ListApiKeys => on_keys::on_list_keys(link, &call),
        Opcode::SetAcl => on_keys::on_set_acl(link, &call),
        Opcode::GetAcl => on_keys::on_get_acl(link, &call),
        _ => link.invalid_frame(call.request_id, "this frame is not a request"),
    }
}

/// Validates a header (specification sections `Request ID Space` and `Frame Header`).
fn problem_of(link: &Link, header: FrameHeader) -> Option<String> {
    let FrameHeader {
        opcode,
        flags,
        request_id,
    } = header;
    if header.has_reserved_flags() {
        return Some(format!("{opcode}: flags 0x{flags:02X} set a reserved bit"));
    }
    match opcode.direction() {
        Direction::ToServer | Direction::Either => {}
        Direction::ToClient => return Some(format!("{opcode} is sent by servers, not by clients")),
        Direction::Unknown => return Some(format!("opcode 0x{:02X} is unknown", opcode.to_wire())),
    }
    if opcode == Opcode::Handshake {
        return Some("this connection has already completed its Handshake".to_owned());
    }
    if has_own_id_rules(opcode) {
        return None;
    }
    match request_id_class(request_id) {
        RequestIdClass::Handshake => Some(format!(
            "{opcode}: request ID 0 is reserved for the handshake"
        )),
        RequestIdClass::Server | RequestIdClass::Invalid => Some(format!(
            "{opcode}: request ID 0x{request_id:08X} has bit 31 set, which only servers set"
        )),
        RequestIdClass::Client if link.pending.subscription(request_id).is_some() => Some(format!(
            "{opcode}: request ID {request_id} is in use by a live subscription"
        )),
        RequestIdClass::Client => None,
    }
}

/// Whether a node that may have missed a revocation must refuse the frame. It still describes the
/// cluster, so that the client can find another node.
fn needs_current_keys(opcode: Opcode) -> bool {
    let is_local = matches!(
        opcode,
        Opcode::Ping | Opcode::GetRoutes | Opcode::GetClusterStatus
    );
    !is_local && !has_own_id_rules(opcode)
}

/// Whether the frame does not start a new request.
pub(super) fn has_own_id_rules(opcode: Opcode) -> bool {
    matches!(
        opcode,
        Opcode::Pong | Opcode::Disconnect | Opcode::Credit | Opcode::CancelConsume
    )
}
