//! The Fila handshake.

use bytes::BytesMut;
use tanda_wire::fila::control::{Handshake, HandshakeOk};
use tanda_wire::fila::error::META_MAX_VERSION;
use tanda_wire::fila::frame::FrameHeader;
use tanda_wire::fila::{Capabilities, ErrorCode, Opcode, PROTOCOL_VERSION};

use super::access_token;
use super::input::take_frame;
use super::link::{Fila, Link, RawRequest};
use crate::lifecycle::{HandshakeState, Protocol, Transition};
use crate::login::LoginResult;

const OLDER_DRAFT: &str = "; the client may follow an older draft of the Fila protocol, which has \
    other opcodes and is not supported: use one of Tanda's SDKs";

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
        Some(match (accepted, link.protocol.token_request) {
            (None, _) => Transition::END,
            (Some(()), Some(_)) => Transition::Stay,
            (Some(()), None) => Self::open(link),
        })
    }

    fn on_login(&mut self, link: &mut Link, answer: LoginResult) -> Transition<Fila> {
        access_token::finish(link, answer).map_or(Transition::END, |_| Self::open(link))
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
            let id = header.request_id;
            format!("a Handshake must have request ID 0, not {id}{OLDER_DRAFT}")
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
        // The older draft's handshake ends before the four bytes of capabilities.
        let completed = [&call.body[..], &[0; 4]].concat();
        if Handshake::decode(&call.body).is_err() && Handshake::decode(&completed).is_ok() {
            let problem = format!("the Handshake has no capabilities{OLDER_DRAFT}");
            link.invalid_frame(call.request_id, &problem);
            return None;
        }
        let handshake: Handshake<'_> = link.decode(call)?;
        if handshake.protocol_version < PROTOCOL_VERSION {
            refuse_version(link, handshake.protocol_version);
            return None;
        }
        let offered = handshake.client_capabilities;
        link.protocol.has_credit = offered.contains(Capabilities::CREDIT_FLOW_CONTROL);
        link.protocol.can_resume = offered.contains(Capabilities::RESUME);
        link.protocol.has_http_hints =
            link.protocol.is_upgraded && offered.contains(Capabilities::HTTP_HINTS);
        if let Some(cluster) = link.protocol.cluster.take() {
            link.protocol.set_view(cluster.view);
        }
        link.authenticate(handshake.api_key).then_some(())
    }

    /// Answers an authenticated handshake.
    fn open(link: &mut Link) -> Transition<Fila> {
        let subject = link.protocol.caller.subject();
        if let Err(error) = link.quota.admit(&link.protocol.vhost.name, subject) {
            link.retry_later(0, &error.to_string(), None);
            return Transition::END;
        }
        link.frame_max = link.outbound.encoder.max_frame_size;
        let node_id = link.protocol.cluster.as_ref().and_then(|it| it.view.own_id);
        // The published protocol reserves the extensions' bits, so only a client that knows one
        // sees it.
        let capabilities = [
            (Capabilities::CREDIT_FLOW_CONTROL, true),
            (Capabilities::RESUME, link.protocol.can_resume),
            (Capabilities::HTTP_HINTS, link.protocol.has_http_hints),
        ];
        let bits = capabilities.iter().filter(|it| it.1).map(|it| it.0.bits());
        let answer = HandshakeOk {
            negotiated_version: PROTOCOL_VERSION,
            node_id: node_id.map_or(0, |id| id.0),
            max_frame_size: link.frame_max,
            server_capabilities: Capabilities::from_bits(bits.sum()),
        };
        link.outbound.body(0, &answer);
        link.register();
        Transition::Open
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
