//! A large message body that is encoded piece by piece, as the socket accepts it.

use bytes::buf::Chain;
use bytes::{Buf, BufMut, Bytes};
use tanda_wire::amaquet::json;
use tanda_wire::amqp::frame::{FRAME_END, FRAME_OVERHEAD_BYTES as AMQP_OVERHEAD_BYTES};
use tanda_wire::base64;
use tanda_wire::fila::frame::{self as fila, FrameHeader};

/// The unencoded rest of a body. Its buffer is shared with the other consumers of the message.
#[derive(Debug)]
pub(crate) struct Body {
    rest: Chain<Chain<Bytes, Bytes>, Bytes>,
    encoding: Encoding,
    /// Unwritten payload bytes of the current frame; 0 between frames.
    frame_left: usize,
    /// The encoded size of `rest`.
    wire_bytes: usize,
}

/// How a body appears on the wire.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Encoding {
    Plain,
    Base64,
    /// The contents of a JSON string.
    Escaped,
    /// AMQP body frames of at most `part_max` payload bytes.
    AmqpFrames {
        channel: u16,
        part_max: usize,
    },
    /// A Fila frame and its continuations, of at most `part_max` payload bytes each.
    FilaFrames {
        header: FrameHeader,
        part_max: usize,
    },
}

impl Body {
    pub(crate) fn new(bytes: Bytes, encoding: Encoding) -> Self {
        Self::between([Bytes::new(), bytes, Bytes::new()], encoding)
    }

    /// A body with bytes before and after it that belong to the same frames.
    pub(crate) fn between(parts: [Bytes; 3], encoding: Encoding) -> Self {
        let len: usize = parts.iter().map(Bytes::len).sum();
        let wire_bytes = match encoding {
            Encoding::Plain => len,
            Encoding::Base64 => len.div_ceil(3) * 4,
            Encoding::Escaped => parts.iter().map(|it| json::escaped_len(it)).sum(),
            Encoding::AmqpFrames { part_max, .. } => {
                len + len.div_ceil(part_max) * AMQP_OVERHEAD_BYTES
            }
            Encoding::FilaFrames { part_max, .. } => {
                len + len.div_ceil(part_max) * fila::FRAME_OVERHEAD_BYTES
            }
        };
        let [before, body, after] = parts;
        Self {
            rest: before.chain(body).chain(after),
            encoding,
            frame_left: 0,
            wire_bytes,
        }
    }

    pub(crate) const fn wire_bytes(&self) -> usize {
        self.wire_bytes
    }

    /// Appends the next piece, of about `room` bytes or fewer.
    pub(super) fn write_piece(&mut self, out: &mut Vec<u8>, room: usize) {
        let before = out.len();
        match self.encoding {
            Encoding::Plain => out.put((&mut self.rest).take(room)),
            // Only the last piece may need padding.
            Encoding::Base64 => base64::encode(out, &self.take(room.div_ceil(4) * 3)),
            Encoding::Escaped => json::escape(out, &self.take(room.div_ceil(2))),
            Encoding::AmqpFrames { channel, part_max } => {
                if let Some(size) = self.begin_frame(part_max) {
                    out.put_u8(3);
                    out.put_u16(channel);
                    out.put_u32(length(size));
                }
                if self.continue_frame(out, room) {
                    out.put_u8(FRAME_END);
                }
            }
            Encoding::FilaFrames { header, part_max } => {
                if let Some(size) = self.begin_frame(part_max) {
                    let is_last = size == self.rest.remaining();
                    let flags = if is_last { 0 } else { fila::FLAG_CONTINUATION };
                    out.put_u32(length(fila::HEADER_BYTES + size));
                    out.put_slice(&FrameHeader { flags, ..header }.to_bytes());
                }
                self.continue_frame(out, room);
            }
        }
        self.wire_bytes -= out.len() - before;
    }

    fn take(&mut self, most: usize) -> Bytes {
        self.rest.copy_to_bytes(most.min(self.rest.remaining()))
    }

    /// Returns the payload size of a frame that starts here.
    fn begin_frame(&mut self, part_max: usize) -> Option<usize> {
        (self.frame_left == 0).then(|| {
            self.frame_left = part_max.min(self.rest.remaining());
            self.frame_left
        })
    }

    /// Returns whether the frame's payload is complete.
    fn continue_frame(&mut self, out: &mut Vec<u8>, room: usize) -> bool {
        let count = room.min(self.frame_left);
        out.put((&mut self.rest).take(count));
        self.frame_left -= count;
        self.frame_left == 0
    }
}

/// A frame's length is at most the negotiated limit, which is a `u32`.
fn length(bytes: usize) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}
