//! The ping `tanda:ready`, with which a client chooses among nodes.

use tanda_wire::fila::frame::{FrameHeader, MAX_FRAME_DEFAULT, write_frame_split};
use tanda_wire::fila::{EncodeError, Opcode};

/// Whether the server can serve. A node of a cluster may accept a handshake although it cannot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Readiness {
    Unasked,
    Asked { request_id: u32 },
    Known { is_ready: bool },
}

impl Readiness {
    /// Writes the ping.
    pub(super) fn ask(out: &mut Vec<u8>, request_id: u32) -> Self {
        let header = FrameHeader::new(Opcode::Ping, request_id);
        let written: Result<_, EncodeError> =
            write_frame_split(out, header, MAX_FRAME_DEFAULT, |out| {
                out.extend_from_slice(b"\0\x0btanda:ready");
                Ok(())
            });
        debug_assert!(written.is_ok(), "the ping is small");
        Self::Asked { request_id }
    }

    /// Returns whether the frame is the answer.
    pub(super) fn on_frame(&mut self, opcode: Opcode, request_id: u32) -> bool {
        let is_answer = *self == Self::Asked { request_id };
        if is_answer {
            let is_ready = opcode == Opcode::Pong;
            *self = Self::Known { is_ready };
        }
        is_answer
    }

    pub(super) const fn is_ready(self) -> Option<bool> {
        match self {
            Self::Unasked => Some(true),
            Self::Asked { .. } => None,
            Self::Known { is_ready } => Some(is_ready),
        }
    }
}
