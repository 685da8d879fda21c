//! The AMQP part of the state that all phases of a connection use.

use tanda_model::{AdminRequest, FrameLimit, Request};
use tanda_wire::amqp::{ShortStr, channel, connection};

use super::fault::Fault;
use crate::lifecycle;
use crate::pending::NO_ANSWER;

pub(super) type Link = lifecycle::Link<Amqp>;

/// The protocol of an [`AmqpSession`](super::AmqpSession).
#[derive(Debug, Default)]
pub struct Amqp {
    /// The name in the peer's certificate.
    pub(super) certificate: Option<String>,
    /// An `update-secret` is being verified.
    pub(super) is_renewing: bool,
    pub(super) capabilities: Capabilities,
    /// The negotiated channel limit.
    pub(super) channel_max: u16,
    pub(super) names_generated: u64,
}

/// The capabilities that the client advertised.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Capabilities {
    /// Accepts `connection.close` for a rejected login.
    pub(super) authentication_failure_close: bool,
    /// Accepts `basic.cancel` from the server.
    pub(super) consumer_cancel_notify: bool,
    /// Accepts `connection.blocked`.
    pub(super) connection_blocked: bool,
}

impl Link {
    pub(super) const fn frame_limit(&self) -> FrameLimit {
        FrameLimit::amqp(self.frame_max)
    }

    /// Sends an admin request whose reply is ignored.
    pub(super) fn send_admin(&mut self, request: AdminRequest) {
        let reply = self.reply_to(NO_ANSWER);
        self.requests.push(Request::Admin { reply, request });
    }

    /// Sends `connection.close`.
    pub(super) fn close_connection(&mut self, fault: &Fault) {
        let text = fault.reply_text();
        let close = connection::Close {
            reply_code: fault.code.to_wire(),
            reply_text: ShortStr::clip(&text),
            class_id: fault.method.class,
            method_id: fault.method.method,
        };
        self.outbound.method(0, close);
    }

    /// Sends `channel.close`.
    pub(super) fn close_channel(&mut self, channel: u16, fault: &Fault) {
        let text = fault.reply_text();
        let close = channel::Close {
            reply_code: fault.code.to_wire(),
            reply_text: ShortStr::clip(&text),
            class_id: fault.method.class,
            method_id: fault.method.method,
        };
        self.outbound.method(channel, close);
    }
}
