//! A connection that accepts no more requests.

use bytes::BytesMut;
use tanda_model::{Event, Outcome};
use tanda_wire::fila::control::{Disconnect, Pong};
use tanda_wire::fila::frame::FrameHeader;
use tanda_wire::fila::{ErrorCode, Opcode};

use super::link::{Fila, Link};
use super::open::{Open, has_own_id_rules};
use super::{events, input};
use crate::lifecycle::{CloseReason, ClosingState};
use crate::session::FORCED_CLOSE_MS;

/// How long a stopping node waits for replies. Its listeners wait only a second longer.
const SHUTDOWN_MS: u64 = 5_000;

/// Finishes the requests in flight, also after the end of the input, since the peer may still read.
#[derive(Debug, Default)]
pub(crate) struct Closing {
    /// `Disconnect` follows the last reply, because many clients stop reading at that frame.
    owes_disconnect: bool,
    /// The node stops, so the client can repeat its further requests elsewhere.
    is_shutdown: bool,
    /// The input may still be decoded.
    refuses_requests: bool,
}

impl ClosingState<Fila> for Closing {
    /// No request caused these errors, so they have request ID 0.
    fn begin(link: &mut Link, open: Option<&Open>, reason: CloseReason<Fila>) -> Self {
        let mut this = Self::default();
        match (&reason, open) {
            (CloseReason::HandshakeTimeout, _) if input::check_lone_length(link).is_ok() => {
                let waited_ms = link.config.handshake_timeout_ms;
                let problem = format!("no Handshake arrived within {waited_ms} ms");
                link.invalid_frame(0, &problem);
            }
            (CloseReason::Overload, _) => link.channel_full(0),
            (CloseReason::Shutdown, Some(_)) => {
                this.owes_disconnect = true;
                link.close_by = link.close_by.min(link.now.after_ms(SHUTDOWN_MS));
                this.is_shutdown = true;
                this.refuses_requests = true;
            }
            (CloseReason::Dismissed(_) | CloseReason::NodeUnavailable, Some(_)) => {
                this.owes_disconnect = true;
            }
            // `Disconnect` has no field for a reason, and the protocol has no code for this one.
            (CloseReason::Forced(reason), Some(_)) => {
                let text = format!("an operator closed the connection: {reason}");
                link.outbound.error(0, ErrorCode::InternalError, &text, &[]);
                this.owes_disconnect = true;
            }
            _ => {}
        }
        link.cancel_all();
        // Without subscriptions and further requests, a revocation has no effect.
        link.access.watched = None;
        this
    }

    fn is_done(&self, link: &Link) -> bool {
        link.pending.waiting() == 0
    }

    fn on_event(&mut self, link: &mut Link, event: Event) {
        events::on_event(link, event);
    }

    fn on_bytes(&mut self, link: &mut Link, input: &mut BytesMut) {
        while self.refuses_requests && !input.is_empty() {
            // A peer that does not read must not fill the output.
            self.refuses_requests =
                link.outbound.unwritten_replies() <= link.config.reply_bytes_max;
            match input::take_frame(link, input, |_, _| true) {
                Ok(Some((header, body))) => refuse(link, header, &body),
                Ok(None) => return,
                Err(input::InvalidStream) => self.refuses_requests = false,
            }
        }
        input.clear();
    }

    /// A stopping node waits for its replies, and never for a client's confirmation.
    fn on_forced_close(&mut self, link: &mut Link) {
        if !self.is_shutdown {
            link.close_by = link.close_by.min(link.now.after_ms(FORCED_CLOSE_MS));
        }
    }

    /// `Disconnect` says that every accepted request has its reply, also after a timeout.
    fn write_last_frame(&mut self, link: &mut Link) {
        self.refuses_requests = false;
        if core::mem::take(&mut self.owes_disconnect) {
            for token in link.pending.tokens() {
                let outcome = Outcome::Unknown;
                events::on_event(link, Event::Unavailable { token, outcome });
            }
            link.outbound.body(link.timer.next_id(), &Disconnect {});
        }
    }
}

/// Answers a request at its last frame.
fn refuse(link: &mut Link, header: FrameHeader, body: &[u8]) {
    if header.opcode == Opcode::Ping && body.is_empty() {
        link.outbound.body(header.request_id, &Pong {});
    } else if !header.is_continued() && !has_own_id_rules(header.opcode) {
        let text = "this node is stopping, and the request had no effect; try again";
        link.outbound
            .error(header.request_id, ErrorCode::NodeNotReady, text, &[]);
    }
}
