//! Replies to `queue.pop` and `queue.peek`.
//!
//! Messages that do not fit in the reply are requeued. Those too large for any reply are not
//! offered to Amaquet again.

use tanda_model::{DeliveryBatch, DeliveryItem, FrameLimit, GetError, GetSpec, Got, SettleItem};
use tanda_wire::amaquet::ErrorCode;
use tanda_wire::amaquet::envelope::Failure;
use tanda_wire::amaquet::frame::{PAYLOAD_BYTES_HARD_MAX, PayloadTooLarge};
use tanda_wire::amaquet::json::Writer;

use super::active::{CancelReason, PendingCommand};
use super::command::Admitted;
use super::link::Link;
use super::outbound::{CallOrigin, too_large};
use super::payloads::{write_frame, write_payload};
use super::queue_replies::no_queue;
use super::undelivered::{Undelivered, is_peek};
use crate::convert::to_amaquet::{headers, payload};
use crate::convert::{AddedHeaders, Oversized};
use crate::outflow::Bodies;
use crate::own_settlements::OwnSettlements;

/// Upper bound of a reply's size without its messages.
const REPLY_OVERHEAD_BYTES: usize = 64;

impl Link {
    /// Replies to `queue.pop`.
    ///
    /// # Errors
    /// No message fits in a reply, so none was written.
    pub(super) fn reply_popped(
        &mut self,
        entry: &PendingCommand,
        queue: &str,
        got: Result<Got, GetError>,
    ) -> Result<(), Oversized> {
        let asked = CallOrigin::command(entry.request_id);
        match got.map(|got| got.batch) {
            Ok(Some(batch)) if entry.stopped == Some(CancelReason::Closing) => {
                self.return_after_close(Undelivered::popped(&batch));
                self.reply_stopped(entry);
            }
            Ok(Some(batch)) => return self.reply_leased(asked, &batch),
            Ok(None) if entry.stopped.is_some() => self.reply_stopped(entry),
            Ok(None) => self.outbound.result(asked, |out| {
                write_messages(out, &mut Bodies::default(), &[])
            }),
            Err(error) => self.reply_no_queue(asked, queue, error),
        }
        Ok(())
    }

    /// Repeats a pop whose messages were all oversized.
    pub(super) fn pop_again(&mut self, mut entry: PendingCommand, spec: GetSpec) {
        if entry.stopped.is_some() {
            return self.reply_stopped(&entry);
        }
        let (asked, wait) = (CallOrigin::command(entry.request_id), entry.wait.take());
        if let Err(failure) = self.ask_pop(Admitted::again(entry), spec, wait) {
            self.outbound.failure(asked, &failure);
        }
    }

    fn reply_leased(&mut self, asked: CallOrigin, batch: &DeliveryBatch) -> Result<(), Oversized> {
        let mut written = Ok(Vec::new());
        self.outbound
            .deliveries(batch.budget_bytes(), |out, bodies| {
                written = write_fitting(out, bodies, asked, batch);
            });
        self.report_drained();
        let Ok(taken) = written else {
            let mut own = OwnSettlements::default();
            for item in &batch.items {
                own.oversized(batch, item, FrameLimit::Amaquet);
            }
            self.settle_own(own.items);
            return Err(Oversized);
        };
        self.keep_lots(batch, &taken);
        Ok(())
    }

    /// Tracks the messages in the reply and requeues the rest.
    fn keep_lots(&mut self, batch: &DeliveryBatch, taken: &[(&DeliveryBatch, &DeliveryItem)]) {
        let items = taken.iter().map(|(_, item)| *item);
        self.outbound
            .set_undelivered(Undelivered::popped_of(batch, items));
        if taken.len() < batch.items.len() {
            let is_left = |item: &&DeliveryItem| taken.iter().all(|(_, it)| it.id != item.id);
            let left = batch.items.iter().filter(is_left);
            self.settle_own(left.map(|item| SettleItem::unsent(batch, item)).collect());
        }
    }

    pub(super) fn reply_peeked(
        &mut self,
        entry: &PendingCommand,
        queue: &str,
        got: Result<Got, GetError>,
    ) {
        let asked = CallOrigin::command(entry.request_id);
        let batch = match got {
            Ok(got) => got.batch.unwrap_or_default(),
            Err(error) => return self.reply_no_queue(asked, queue, error),
        };
        let mut written = Ok(Vec::new());
        self.outbound
            .raw_with(|out, bodies| written = write_fitting(out, bodies, asked, &batch));
        if let Err(error) = written {
            self.outbound.failure(asked, &too_large(error));
        }
    }

    fn reply_no_queue(&mut self, asked: CallOrigin, queue: &str, error: GetError) {
        let failure = match error {
            GetError::NotFound => no_queue(queue),
            GetError::Topology(error) => Failure::new(ErrorCode::Conflict, error.text),
        };
        self.outbound.failure(asked, &failure);
    }
}

/// Writes a reply with the messages that fit in it, and returns them.
fn write_fitting<'a>(
    out: &mut Vec<u8>,
    bodies: &mut Bodies,
    asked: CallOrigin,
    batch: &'a DeliveryBatch,
) -> Result<Vec<(&'a DeliveryBatch, &'a DeliveryItem)>, PayloadTooLarge> {
    let mut write = |messages: &[(&DeliveryBatch, &DeliveryItem)]| {
        write_frame(out, bodies, asked.header(), |out, bodies| {
            out.object(|out| {
                out.key("ok").bool(true);
                write_messages(out.key("result"), bodies, messages);
            });
        })
    };
    let all: Vec<_> = batch.items.iter().map(|item| (batch, item)).collect();
    let Err(error) = write(&all) else {
        return Ok(all);
    };
    let fitting = fitting(&all);
    if fitting.is_empty() {
        return Err(error);
    }
    write(&fitting).map(|()| fitting)
}

/// The messages that fit in one reply, skipping those that are too large.
fn fitting<'a>(
    all: &[(&'a DeliveryBatch, &'a DeliveryItem)],
) -> Vec<(&'a DeliveryBatch, &'a DeliveryItem)> {
    let mut remaining = (PAYLOAD_BYTES_HARD_MAX as usize).saturating_sub(REPLY_OVERHEAD_BYTES);
    let mut scratch = Vec::new();
    let mut fitting = Vec::new();
    for &(batch, item) in all {
        scratch.clear();
        let mut bodies = Bodies::default();
        write_message(&mut Writer::new(&mut scratch), &mut bodies, batch, item);
        let bytes = scratch.len() + bodies.wire_bytes_after(0) + 1;
        if bytes <= remaining {
            remaining -= bytes;
            fitting.push((batch, item));
        }
    }
    fitting
}

fn write_messages(
    out: &mut Writer<'_>,
    bodies: &mut Bodies,
    messages: &[(&DeliveryBatch, &DeliveryItem)],
) {
    out.object(|out| {
        out.key("messages").array(|out| {
            for (batch, item) in messages {
                write_message(out, bodies, batch, item);
            }
        });
    });
}

fn write_message(
    out: &mut Writer<'_>,
    bodies: &mut Bodies,
    batch: &DeliveryBatch,
    item: &DeliveryItem,
) {
    let content = batch.content(item);
    let payload = payload(item.form, content);
    let mut headers = headers(item.form, content, &payload);
    if let Some(added) = AddedHeaders::of(batch, item) {
        added.add_to_texts(&mut headers);
    }
    out.object(|out| {
        out.key("id").str(&item.id.to_string());
        write_payload(out.key("payload"), bodies, &payload, |it| {
            batch.shared(item, it)
        });
        out.key("headers").object(|out| {
            for (name, value) in headers {
                out.key(&name).str(&value);
            }
        });
        out.key("attempts").u64(item.attempts.into());
        let out_key = out.key("fairness_key");
        match batch.fairness_key(item) {
            "" => out_key.null(),
            key => out_key.str(key),
        }
        out.key("enqueued_at").u64(batch.enqueued_at(item).0);
        let expires_at =
            (!is_peek(batch)).then_some(batch.wall_offset.to_wall(batch.lease_expires_at).0);
        out.key("lease_expires_at").u64_or_null(expires_at);
    });
}
