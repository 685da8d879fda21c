//! Outgoing frames.

use tanda_wire::amaquet::envelope::{Failure, write_failure, write_result};
use tanda_wire::amaquet::frame::{PAYLOAD_BYTES_HARD_MAX, PayloadTooLarge};
use tanda_wire::amaquet::json::Writer;
use tanda_wire::amaquet::{ErrorCode, Header, Opcode};

use super::config::Dialect;
use super::published::Refusal;
use super::undelivered::Undelivered;
use crate::outflow::Outflow;

pub(super) type Outbound = Outflow<Undelivered, Dialect>;

/// Identifies the request that a reply belongs to.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallOrigin {
    pub(super) opcode: Opcode,
    pub(super) request_id: u64,
}

impl CallOrigin {
    pub(super) const fn command(request_id: u64) -> Self {
        let opcode = Opcode::Command;
        Self { opcode, request_id }
    }

    pub(super) const fn header(self) -> Header {
        Header::response(self.opcode, self.request_id)
    }
}

impl Outbound {
    /// Writes a success reply, or an error if it is too large.
    pub(super) fn result(&mut self, asked: CallOrigin, write: impl FnOnce(&mut Writer<'_>)) {
        let asked = match self.encoder {
            Dialect::Tanda => asked,
            Dialect::Published => CallOrigin::command(asked.request_id),
        };
        let mut written = Ok(());
        self.raw(|out| written = write_result(out, asked.header(), PAYLOAD_BYTES_HARD_MAX, write));
        if let Err(error) = written {
            self.failure(asked, &too_large(error));
        }
    }

    /// Writes an error reply.
    pub(super) fn failure(&mut self, asked: CallOrigin, failure: &Failure) {
        match self.encoder {
            Dialect::Tanda => self.raw(|out| write_failure(out, asked.header(), failure)),
            Dialect::Published => {
                let refusal = Refusal::of(asked.opcode, failure.clone());
                self.raw(|out| refusal.write(out, asked.request_id));
            }
        }
    }
}

/// The error for a reply that exceeds the frame size.
pub(super) fn too_large(error: PayloadTooLarge) -> Failure {
    Failure::new(ErrorCode::PayloadTooLarge, error.to_string())
}
