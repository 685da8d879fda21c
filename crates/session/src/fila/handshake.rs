//! The Fila handshake.

use bytes::BytesMut;
use tanda_wire::fila::control::{Handshake, HandshakeOk};
use tanda_wire::fila::error::META_MAX_VERSION;
use tanda_wire::fila::frame::FrameHeader;
use tanda_wire::fila::{Capabilities, ErrorCode, Opcode, PROTOCOL_VERSION};

use super::input::take_frame;
use super::link::{Fila, Link, RawRequest};
use crate::lifecycle::{HandshakeState, Protocol, Transition};

const SERVER_CAPABILITIES: Capabilities = Capabilities::CREDIT_FLOW_CONTROL;

/// A connection that accepts only a handshake.
#[derive(Debug)]
pub(crate) struct AwaitHandshake;

impl HandshakeState<Fila> for AwaitHandshake {
    const IS_PAUSABLE: bool = true;

    fn read_frame(&mut self, link: &mut Link, input: &mut BytesMut) -> Option<Transition<Fila>> {
        if !Fila::has_capacity(link) {
            return None;
        }
        let Ok((header, body)) = take_frame(link, input, Self::accepts).transpose()? else {
            return Some(Transition::END);
        };
        let accepted = Self::on_handshake(link, &RawRequest::new(header, body));
        Some(accepted.map_or(Transition::END, |()| Transition::Open))
    }
}

impl AwaitHandshake {
    /// Checks the first header without waiting for its body. Returns false after sending an error
    /// if it is not a valid handshake.
    fn accepts(link: &mut Link, header: FrameHeader) -> bool {
        let problem = if header.opcode != Opcode::Handshake {
            format!(
                "{}: the first frame of a connection must be a Handshake",
                header.opcode
            )
        } else if header.request_id != 0 {
            format!(
                "a Handshake must have request ID 0, not {}",
                header.request_id
            )
        } else if header.flags != 0 {
            format!("a Handshake must have no flags, not 0x{:02X}", header.flags)
        } else {
            return true;
        };
        link.invalid_frame(header.request_id, &problem);
        false
    }

    /// Handles the handshake. Returns `None` after sending an error; the caller must close.
    fn on_handshake(link: &mut Link, call: &RawRequest) -> Option<()> {
        let handshake: Handshake<'_> = link.decode(call)?;
        let Some(negotiated_version) = negotiate(handshake.protocol_version) else {
            refuse_version(link, handshake.protocol_version);
            return None;
        };
        if !link.authenticate(handshake.api_key) {
            return None;
        }
        let subject = link.protocol.caller.subject();
        if let Err(error) = link.quota.admit(&link.protocol.vhost.name, subject) {
            link.retry_later(0, &error.to_string(), None);
            return None;
        }
        let active = handshake.client_capabilities & SERVER_CAPABILITIES;
        link.frame_max = link.outbound.encoder.max_frame_size;
        let node_id = link.protocol.cluster.as_ref().and_then(|it| it.view.own_id);
        let answer = HandshakeOk {
            negotiated_version,
            node_id: node_id.map_or(0, |id| id.0),
            max_frame_size: link.frame_max,
            server_capabilities: SERVER_CAPABILITIES,
        };
        link.outbound.body(0, &answer);
        link.register();
        link.protocol.has_credit = active.contains(Capabilities::CREDIT_FLOW_CONTROL);
        Some(())
    }
}

/// The highest version that both sides support.
const fn negotiate(client_max: u16) -> Option<u16> {
    if client_max < PROTOCOL_VERSION {
        None
    } else {
        Some(PROTOCOL_VERSION)
    }
}

fn refuse_version(link: &mut Link, client_max: u16) {
    let max_version = PROTOCOL_VERSION.to_string();
    link.outbound.error(
        0,
        ErrorCode::UnsupportedVersion,
        &format!("protocol version {client_max} is not supported: use {PROTOCOL_VERSION}"),
        &[(META_MAX_VERSION, &max_version)],
    );
}
