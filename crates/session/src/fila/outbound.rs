//! Outgoing frames.

use bytes::Bytes;
use tanda_wire::fila::delivery::{DeliveryItem, DeliveryWriter};
use tanda_wire::fila::error::ErrorFrame;
use tanda_wire::fila::frame::{
    FrameHeader, HEADER_BYTES, begin_frame, end_frame_split, write_body, write_frame_split,
};
use tanda_wire::fila::{Body, EncodeError, ErrorCode, Opcode};

use super::unsent::Undelivered;
use crate::outflow::{self, Encoding, Outflow};

#[derive(Debug)]
pub(crate) struct Encoder {
    pub(super) max_frame_size: u32,
}

pub(super) type Outbound = Outflow<Undelivered, Encoder>;

impl Outbound {
    /// The maximum frame size, as the protocol's length field counts it.
    pub(super) const fn frame_bytes_max(&self) -> usize {
        self.encoder.max_frame_size as usize
    }

    /// Appends the frame, or frames, of a body.
    pub(super) fn body<'a, B: Body<'a>>(&mut self, request_id: u32, body: &B) {
        let before = self.filling().len();
        let max = self.encoder.max_frame_size;
        let done = write_body(self.filling(), request_id, max, body);
        self.finish(before, request_id, done);
    }

    /// Appends the frame, or frames, of a body that `write` appends.
    pub(super) fn frame(
        &mut self,
        opcode: Opcode,
        request_id: u32,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), EncodeError>,
    ) {
        let before = self.filling().len();
        let header = FrameHeader::new(opcode, request_id);
        let max = self.encoder.max_frame_size;
        let done = write_frame_split(self.filling(), header, max, write);
        self.finish(before, request_id, done);
    }

    pub(super) fn error(
        &mut self,
        request_id: u32,
        error_code: ErrorCode,
        message: &str,
        metadata: &[(&str, &str)],
    ) {
        let metadata = metadata.to_vec();
        self.body(
            request_id,
            &ErrorFrame {
                error_code,
                message,
                metadata,
            },
        );
    }

    /// Writes a delivery frame with as many of `items` as fit `body_bytes_max`. A larger item is
    /// sent alone, in continuation frames. Returns the number written.
    pub(super) fn delivery_frame<'a>(
        &mut self,
        request_id: u32,
        items: impl Iterator<Item = (DeliveryItem<'a>, u64)>,
        body_bytes_max: usize,
    ) -> usize {
        let before = self.filling().len();
        let start = begin_frame(self.filling(), Opcode::Delivery, request_id);
        let mut writer = DeliveryWriter::new(self.filling());
        let (mut taken, mut budget_bytes) = (0, 0);
        for (item, item_budget) in items {
            let size = writer.body_bytes() + item.encoded_size();
            if writer.count() > 0 && size > body_bytes_max {
                break;
            }
            // Names and keys arrived as protocol strings, so they fit their length prefixes.
            let pushed = writer.push(&item);
            debug_assert!(pushed.is_ok(), "{pushed:?}");
            taken += 1;
            budget_bytes += item_budget;
        }
        if writer.finish() == 0 || self.is_shut() {
            start.cancel(self.filling());
            self.count_drained(budget_bytes);
            return taken;
        }
        let max = self.encoder.max_frame_size;
        let done = end_frame_split(self.filling(), start, max);
        debug_assert!(done.is_ok(), "{done:?}");
        self.count_deliveries(before, budget_bytes);
        taken
    }

    /// Writes the delivery of one large message. Its content is `item.content` followed by
    /// `shared`.
    pub(super) fn shared_delivery(
        &mut self,
        request_id: u32,
        item: &DeliveryItem<'_>,
        shared: Bytes,
        budget_bytes: u64,
    ) {
        /// The count of items, the message ID and the length of the queue name.
        const START_BYTES: usize = 4 + 16 + 2;
        let mut around = Vec::new();
        let mut writer = DeliveryWriter::new(&mut around);
        let pushed = writer.push(item);
        debug_assert!(pushed.is_ok(), "{pushed:?}");
        writer.finish();
        let mut before = Bytes::from(around);
        let content_end = START_BYTES + item.queue.len() + item.content.len();
        let after = before.split_off(content_end.min(before.len()));
        let encoding = Encoding::FilaFrames {
            header: FrameHeader::new(Opcode::Delivery, request_id),
            part_max: self.frame_bytes_max() - HEADER_BYTES,
        };
        self.deliveries(budget_bytes, |out, bodies| {
            let body = outflow::Body::between([before, shared, after], encoding);
            bodies.insert(out.len(), body);
        });
    }

    /// Accounts for the appended bytes. A body that cannot be encoded (a list or string too long
    /// for its prefix) becomes an error frame, because every request needs a reply.
    fn finish(&mut self, before: usize, request_id: u32, done: Result<(), EncodeError>) {
        if self.is_shut() {
            self.filling().truncate(before);
            return;
        }
        if let Err(error) = done {
            self.filling().truncate(before);
            let text = format!("the answer cannot be encoded: {error}");
            let frame = ErrorFrame {
                error_code: ErrorCode::InternalError,
                message: &text,
                metadata: Vec::new(),
            };
            let max = self.encoder.max_frame_size;
            let fits = write_body(self.filling(), request_id, max, &frame);
            debug_assert!(fits.is_ok(), "{fits:?}");
        }
        self.count(before);
    }
}
