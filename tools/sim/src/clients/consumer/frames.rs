//! Handles the frames that a Fila consumer receives, and changes to its API key.

use tanda_model::Millis;
use tanda_wire::fila::batch::Batch;
use tanda_wire::fila::delivery::DeliveryMessage;
use tanda_wire::fila::error::ErrorFrame;
use tanda_wire::fila::settle::{AckResult, ExtendLeaseResult, NackResult};
use tanda_wire::fila::{ErrorCode, Opcode};

use super::{Consumer, right};
use crate::clients::is_of_cluster;
use crate::clients::settle::{Kind, Settle};
use crate::clients::{Cx, Incoming};
use crate::failure::{Check, Violation, ensure};
use crate::history::{Held, Holder, Need, Right, Settled};
use crate::invariants::authority::Cutoff;
use crate::invariants::{authority, credit, late_settlements, protocol};

impl Consumer {
    pub(crate) fn on_frame(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Check {
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "no other opcode answers a consumer"
        )]
        match frame.opcode {
            Opcode::ConsumeOk => {
                let Some(sub) = self.subscriptions.get(&frame.request_id) else {
                    return Err(protocol::stray(frame.opcode, frame.request_id));
                };
                authority::on_allowed(&cx.history.keys, &sub.right, "to consume")
            }
            Opcode::Delivery => self.on_delivery(frame, cx),
            Opcode::AckResult => {
                let answer = AckResult::decode(&frame.body).map_err(bad(frame))?;
                self.on_codes(frame, Kind::Ack, &answer.results, cx)
            }
            Opcode::NackResult => {
                let answer = NackResult::decode(&frame.body).map_err(bad(frame))?;
                self.on_codes(frame, Kind::Nack, &answer.results, cx)
            }
            Opcode::ExtendLeaseResult => self.on_extended(frame, cx),
            other => Err(protocol::stray(other, frame.request_id)),
        }
    }

    fn on_delivery(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Check {
        let Some(sub) = self.subscriptions.get_mut(&frame.request_id) else {
            return Err(protocol::stray(frame.opcode, frame.request_id));
        };
        authority::on_allowed(&cx.history.keys, &sub.right, "a delivery")?;
        authority::on_delivery(&cx.history.keys, sub.cutoff, frame.begins_at)?;
        let batch = Batch::<DeliveryMessage<'_>>::decode_header(&frame.body).map_err(bad(frame))?;
        for message in batch {
            let message = message.map_err(bad(frame))?;
            cx.trace.note(cx.now, || {
                format!(
                    "  delivery {:032x} of {} on {}: {:?}",
                    u128::from_be_bytes(message.meta.message_id),
                    message.queue,
                    frame.request_id,
                    message.meta
                )
            });
            ensure(message.queue == sub.queue, protocol::NAME, || {
                format!(
                    "{:?} delivered to a subscriber of {:?}",
                    message.queue, sub.queue
                )
            })?;
            sub.received += 1;
            credit::on_received(&sub.queue, sub.granted, sub.received)?;
            let held = cx.history.on_delivery(cx.now, &message)?;
            late_settlements::on_delivery(cx.history, cx.now, sub.conn, &held)?;
            self.held.push(held);
        }
        Ok(())
    }

    fn on_codes(
        &mut self,
        frame: &Incoming,
        kind: Kind,
        codes: &[ErrorCode],
        cx: &mut Cx<'_>,
    ) -> Check {
        let settle = self.answered(frame, kind, codes.len())?;
        for (((held, retry_after_ms), right), code) in settle.each().zip(codes) {
            if is_forbidden(cx, right, *code)? {
                let (at, held) = (settle.sent_at, held.clone());
                cx.history
                    .on_settle_forbidden(cx.now, at, held, kind.forbidden(*retry_after_ms));
                continue;
            }
            let settled = match (*code, kind) {
                (ErrorCode::Ok, Kind::Ack) => Settled::Ack,
                (ErrorCode::Ok, Kind::Nack | Kind::Extend) => Settled::Nack(*retry_after_ms),
                (ErrorCode::MessageNotFound, _) => Settled::RefusedSettle,
                (code, _) => return Err(protocol::unexpected("settle", code)),
            };
            on_settled(cx, &settle, held, settled)?;
        }
        Ok(())
    }

    fn on_extended(&mut self, frame: &Incoming, cx: &mut Cx<'_>) -> Check {
        let answer = ExtendLeaseResult::decode(&frame.body).map_err(bad(frame))?;
        let settle = self.answered(frame, Kind::Extend, answer.results.len())?;
        for (((held, by_ms), right), result) in settle.each().zip(&answer.results) {
            if is_forbidden(cx, right, result.error_code)? {
                let (at, held) = (settle.sent_at, held.clone());
                let kind = Kind::Extend.forbidden(*by_ms);
                cx.history.on_settle_forbidden(cx.now, at, held, kind);
                continue;
            }
            let by_ms = by_ms.unwrap_or(0);
            let settled = match (result.error_code, result.lease_expires_at_ms) {
                (ErrorCode::Ok, end) => Settled::Extended(by_ms, Millis(end)),
                (ErrorCode::MessageNotFound, _) => Settled::RefusedExtension(by_ms),
                (code, _) => return Err(protocol::unexpected("extend", code)),
            };
            on_settled(cx, &settle, held, settled)?;
        }
        Ok(())
    }

    fn answered(
        &mut self,
        frame: &Incoming,
        kind: Kind,
        count: usize,
    ) -> Result<Settle, Violation> {
        let settle = self.open.remove(&frame.request_id);
        let fits = |settle: &Settle| settle.kind == kind && settle.items.len() == count;
        settle
            .filter(fits)
            .ok_or_else(|| protocol::stray(frame.opcode, frame.request_id))
    }

    /// Handles an error frame. A queue that is known to exist must be found.
    pub(crate) fn on_error(
        &mut self,
        request_id: u32,
        error: &ErrorFrame<'_>,
        cx: &mut Cx<'_>,
    ) -> Check {
        if let Some(sub) = self.subscriptions.get_mut(&request_id) {
            sub.is_live = false;
            sub.misplaced_at = is_of_cluster(error).then_some(cx.now);
            if error.error_code == ErrorCode::Forbidden {
                cx.history.counts.forbidden += 1;
                authority::on_forbidden(&cx.history.keys, &sub.right, cx.now)?;
            }
            let is_missing = error.error_code == ErrorCode::QueueNotFound && sub.must_find;
            return ensure(!is_missing, crate::invariants::nothing_lost::NAME, || {
                format!("queue {:?} is gone", sub.queue)
            });
        }
        let Some(settle) = self.open.remove(&request_id) else {
            return Err(protocol::stray(Opcode::Error, request_id));
        };
        if error.error_code == ErrorCode::Unauthorized {
            for (held, ms) in settle.items {
                let (at, kind) = (settle.sent_at, settle.kind.forbidden(ms));
                cx.history.on_settle_forbidden(cx.now, at, held, kind);
            }
        }
        Ok(())
    }

    /// Handles a confirmed change to this connection's API key. `from` is the number of bytes sent
    /// to it by then.
    pub(crate) fn on_key_changed(&mut self, from: u64, holder: Holder, cx: &mut Cx<'_>) {
        for sub in self.subscriptions.values_mut() {
            let right = right(cx, holder, &sub.queue);
            if !right.is_possible() {
                sub.cutoff.get_or_insert(Cutoff { from, right });
            }
        }
        let connect = cx.history.keys.right(holder, cx.now, Need::Connect);
        if !connect.is_possible() {
            for held in &self.held {
                cx.history.on_orphaned(held.id);
            }
        }
    }
}

fn on_settled(cx: &mut Cx<'_>, settle: &Settle, held: &Held, settled: Settled) -> Check {
    late_settlements::on_open(cx.history, settle.conn, settle.sent_at)?;
    if !matches!(
        settled,
        Settled::RefusedSettle | Settled::RefusedExtension(_)
    ) {
        late_settlements::on_accepted(
            cx.history,
            cx.now,
            settle.conn,
            settle.sent_at,
            held,
            settled,
        )?;
    }
    cx.trace
        .note(cx.now, || format!("  {:032x}: {settled:?}", held.id));
    cx.history.on_settled(cx.now, settle.sent_at, held, settled);
    Ok(())
}

/// Checks the authorization decision and returns whether the settlement was forbidden.
fn is_forbidden(cx: &Cx<'_>, right: &Right, code: ErrorCode) -> Result<bool, Violation> {
    if code == ErrorCode::Forbidden {
        authority::on_forbidden(&cx.history.keys, right, cx.now)?;
        return Ok(true);
    }
    authority::on_allowed(&cx.history.keys, right, "to settle")?;
    Ok(false)
}

fn bad(frame: &Incoming) -> impl Fn(tanda_wire::cursor::DecodeError) -> Violation {
    let opcode = frame.opcode;
    move |error| protocol::bad_body(opcode, error)
}
