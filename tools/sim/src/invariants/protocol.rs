//! The broker follows the Fila protocol: frames parse, responses match requests, and only expected
//! errors occur.
//!
//! Source: `fila.md`. A failed request is answered with its own result frame.

use tanda_wire::cursor::DecodeError;
use tanda_wire::fila::{ErrorCode, Opcode};

use crate::failure::Violation;

pub(crate) const NAME: &str = "the broker speaks Fila";

pub(crate) fn bad_body(opcode: Opcode, error: DecodeError) -> Violation {
    Violation {
        invariant: NAME,
        detail: format!("{opcode}: {error}"),
    }
}

pub(crate) fn unexpected(detail: &str, code: ErrorCode) -> Violation {
    Violation {
        invariant: NAME,
        detail: format!("{detail}: {code:?}"),
    }
}

pub(crate) fn stray(opcode: Opcode, request_id: u32) -> Violation {
    Violation {
        invariant: NAME,
        detail: format!("{opcode} matches no request: {request_id}"),
    }
}
