//! Outgoing length-prefixed frames.

use tanda_wire::firemq::frame::{Framing, write_frame};
use tanda_wire::firemq::reply::{ErrorReply, OkReply};
use tanda_wire::firemq::session::{Close, Ping};
use tanda_wire::firemq::{Header, ReplyCode};

use super::fault::Fault;
use crate::outflow::Outflow;

/// Maximum length of an error text, which may quote the peer's input.
const TEXT_BYTES_MAX: usize = 2_048;

#[derive(Debug)]
pub(crate) struct Encoder;

pub(super) type Outbound = Outflow<(), Encoder>;

impl Outbound {
    /// Appends a frame without a payload. Its strings must be short.
    pub(super) fn frame<'a, H: Header<'a>>(&mut self, header: &H) {
        self.raw(|out| {
            let written = write_frame(out, Framing::Stream, header, u32::MAX);
            debug_assert!(written.is_ok(), "{written:?}");
        });
    }

    /// Appends an `ok` without a result.
    pub(super) fn ok(&mut self, rid: u64) {
        self.frame(&OkReply {
            rid,
            ..OkReply::default()
        });
    }

    pub(super) fn error(&mut self, fault: &Fault) {
        self.frame(&ErrorReply {
            rid: fault.rid,
            code: fault.code,
            msg: clip(&fault.text),
            fatal: fault.fatal,
        });
    }

    pub(super) fn close(&mut self, code: ReplyCode, msg: &str) {
        let msg = clip(msg);
        self.frame(&Close { code, msg });
    }

    pub(super) fn ping(&mut self) {
        self.frame(&Ping {});
    }
}

/// Truncates a text at a character boundary.
pub(super) fn clip(text: &str) -> &str {
    let end = text.floor_char_boundary(TEXT_BYTES_MAX);
    text.get(..end).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_cut_between_characters() {
        let text = "\u{e9}".repeat(1_500);
        assert_eq!(clip(&text).len(), TEXT_BYTES_MAX);
        let shifted = format!("x{text}");
        assert_eq!(clip(&shifted).len(), TEXT_BYTES_MAX - 1);
        assert_eq!(clip("short"), "short");
    }
}
