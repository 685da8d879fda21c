//! Encodes a worker's requests, and records their results.

use tanda_model::Millis;
use tanda_wire::fila::consume::Consume;
use tanda_wire::fila::enqueue::{EnqueueItem, EnqueueResult, EnqueueWriter};
use tanda_wire::fila::field::Field;
use tanda_wire::fila::resume::{HeldDelivery, Resumption};
use tanda_wire::fila::settle::{
    AckItem, AckResult, ExtendItem, ExtendLeaseResult, NackItem, NackResult,
};
use tanda_wire::fila::{EncodeError, ErrorCode, Opcode, POSTPONE_PREFIX, REQUEUE_ERROR};

use crate::clients::{Cx, Incoming, Peer};
use crate::failure::{Check, Violation};
use crate::history::workers::{Delivery, DeliveryKey, Outcome, QUEUE, Send, WorkerHistory};
use crate::invariants::protocol;
use crate::invariants::workers::named_deliveries;

const RETRY_MS: u64 = 5;

/// A request about one job.
#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    /// With the job's tag.
    Enqueue(usize),
    Settle(DeliveryKey),
    Renew(DeliveryKey),
}

impl Request {
    /// Returns the request's ID.
    pub(super) fn send(self, peer: &mut Peer, history: &mut WorkerHistory) -> Option<u32> {
        let (key, lease_ms) = match self {
            Self::Enqueue(tag) => return Some(enqueue(peer, tag)),
            Self::Settle(key) | Self::Renew(key) => (key, history.lease_ms),
        };
        let delivery = history.delivery_mut(key)?;
        delivery.settlements += u32::from(matches!(self, Self::Settle(_)));
        let opcode = match delivery.outcome {
            None => Opcode::ExtendLease,
            Some(Outcome::Ack) => Opcode::Ack,
            Some(Outcome::Fail | Outcome::Requeue | Outcome::Postpone) => Opcode::Nack,
        };
        Some(peer.request_with(opcode, |out| {
            1_u32.write(out)?;
            write_item(out, key.id, delivery.outcome, lease_ms)?;
            delivery.name.write(out)
        }))
    }

    pub(super) const fn delivery(self) -> Option<DeliveryKey> {
        match self {
            Self::Enqueue(_) => None,
            Self::Settle(key) | Self::Renew(key) => Some(key),
        }
    }

    /// Records that the request had no effect.
    pub(super) fn on_refused(self, history: &mut WorkerHistory) -> Check {
        match self {
            Self::Enqueue(tag) => record_send(history, tag, Send::Refused),
            Self::Settle(key) => return update(history, key, |it| it.settlements -= 1),
            Self::Renew(_) => {}
        }
        Ok(())
    }

    /// Records the result, and returns whether the request's delivery has ended.
    pub(super) fn on_result(self, frame: &Incoming, cx: &mut Cx<'_>) -> Result<bool, Violation> {
        let (result, history) = (ItemResult::decode(frame)?, &mut cx.history.workers);
        cx.trace
            .note(cx.now, || format!("  {QUEUE}: {self:x?} {result:?}"));
        match (self, result.code) {
            (Self::Enqueue(tag), ErrorCode::Ok) => {
                record_send(history, tag, Send::Confirmed(result.id));
            }
            (Self::Enqueue(_), _) => {}
            (Self::Renew(key), ErrorCode::Ok) => update(history, key, |it| {
                it.expires_at = it.expires_at.max(result.expires_at);
            })?,
            (Self::Settle(key), ErrorCode::Ok) => {
                update(history, key, |it| it.is_confirmed = true)?;
                return Ok(true);
            }
            (Self::Settle(key) | Self::Renew(key), ErrorCode::MessageNotFound) => {
                self.on_refused(history)?;
                named_deliveries::on_not_found(history, cx.now, key)?;
                return Ok(true);
            }
            (_, code) => return Err(protocol::unexpected("a named settlement", code)),
        }
        Ok(false)
    }
}

/// Subscribes, and returns the request's ID.
pub(super) fn consume(peer: &mut Peer, credit: u32, resumption: &Resumption) -> u32 {
    let consume = Consume {
        queue: QUEUE,
        credit,
        throttles: Vec::new(),
    };
    peer.request_with(Opcode::Consume, |out| {
        consume.write(out)?;
        resumption.write(out)
    })
}

pub(super) fn held(history: &WorkerHistory, key: DeliveryKey) -> Option<HeldDelivery> {
    let name = &history.delivery(key)?.name;
    Some(HeldDelivery {
        message_id: key.id.to_be_bytes(),
        epoch: name.epoch,
        attempt_count: name.attempt_count,
        redrive_count: name.redrive_count,
    })
}

fn enqueue(peer: &mut Peer, tag: usize) -> u32 {
    peer.request_with(Opcode::Enqueue, |out| {
        let mut writer = EnqueueWriter::new(out);
        let item = EnqueueItem {
            queue: QUEUE,
            payload: &tag.to_be_bytes(),
            fairness_key: None,
            weight: None,
            delay_ms: None,
            idempotency_key: None,
        };
        writer.push(&item, [("", ""); 0])?;
        writer.finish();
        Ok(())
    })
}

/// Writes a renewal if there is no outcome.
fn write_item(
    out: &mut Vec<u8>,
    id: u128,
    outcome: Option<Outcome>,
    extend_by_ms: u64,
) -> Result<(), EncodeError> {
    let (queue, message_id) = (QUEUE, id.to_be_bytes());
    let nack = |error, ms| NackItem {
        queue,
        message_id,
        error,
        retry_after_ms: Some(ms),
        ..NackItem::default()
    };
    match outcome {
        None => ExtendItem {
            queue,
            message_id,
            extend_by_ms,
            ..ExtendItem::default()
        }
        .write(out),
        Some(Outcome::Ack) => AckItem {
            queue,
            message_id,
            ..AckItem::default()
        }
        .write(out),
        Some(Outcome::Fail) => nack("failed", RETRY_MS).write(out),
        Some(Outcome::Requeue) => nack(REQUEUE_ERROR, 0).write(out),
        Some(Outcome::Postpone) => nack(POSTPONE_PREFIX, RETRY_MS).write(out),
    }
}

fn record_send(history: &mut WorkerHistory, tag: usize, send: Send) {
    if let Some(it) = history.sends.get_mut(tag) {
        *it = send;
    }
}

fn update(
    history: &mut WorkerHistory,
    key: DeliveryKey,
    change: impl FnOnce(&mut Delivery),
) -> Check {
    if let Some(it) = history.delivery_mut(key) {
        change(it);
    }
    named_deliveries::on_change(history, key)
}

/// The result of a request's only item.
#[derive(Debug)]
struct ItemResult {
    code: ErrorCode,
    /// The ID of an enqueued job.
    id: u128,
    /// The end of a renewed lease.
    expires_at: Millis,
}

impl ItemResult {
    fn decode(frame: &Incoming) -> Result<Self, Violation> {
        let bad = |error| protocol::bad_body(frame.opcode, error);
        let of = |code: &ErrorCode| Self {
            code: *code,
            id: 0,
            expires_at: Millis(0),
        };
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "no other opcode answers a worker"
        )]
        let result = match frame.opcode {
            Opcode::EnqueueResult => {
                let all = EnqueueResult::decode(&frame.body).map_err(bad)?.results;
                all.first().map(|it| Self {
                    id: u128::from_be_bytes(it.message_id),
                    ..of(&it.error_code)
                })
            }
            Opcode::ExtendLeaseResult => {
                let all = ExtendLeaseResult::decode(&frame.body).map_err(bad)?.results;
                all.first().map(|it| Self {
                    expires_at: Millis(it.lease_expires_at_ms),
                    ..of(&it.error_code)
                })
            }
            Opcode::AckResult => {
                let all = AckResult::decode(&frame.body).map_err(bad)?.results;
                all.first().map(of)
            }
            Opcode::NackResult => {
                let all = NackResult::decode(&frame.body).map_err(bad)?.results;
                all.first().map(of)
            }
            _ => None,
        };
        result.ok_or_else(|| protocol::stray(frame.opcode, frame.request_id))
    }
}
