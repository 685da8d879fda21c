//! Converts engine events to frames.

use tanda_model::{
    DeliveryBatch, DeliveryItem as Item, Event, Limit, MessageId, Outcome, PublishError,
    PublishResult, QueueEvent, Reasons, SettleResult, SubscribeError, SubscriptionEnd,
};
use tanda_wire::fila::consume::ConsumeOk;
use tanda_wire::fila::delivery::{DeliveryItem, DeliveryMeta};
use tanda_wire::fila::enqueue::EnqueueResultWriter;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::frame::HEADER_BYTES;
use tanda_wire::fila::resume::{META_RESUBSCRIBE, RESUBSCRIBE_NOW};
use tanda_wire::fila::settle::{CodesWriter, ExtendResultWriter};
use tanda_wire::fila::{ErrorCode, Opcode};

use super::cluster::ClusterRefusal;
use super::cluster_replies;
use super::errors;
use super::link::Link;
use super::merged;
use super::replies;
use super::slots::RequestKind;
use super::unsent::Undelivered;
use crate::convert::{fila_parts, keeps_content, to_fila};
use std::sync::Arc;
use tanda_model::GroupId;
use tanda_wire::fila::control::CancelledPing;

/// Target body size of a delivery frame; a single message may exceed it. It amortizes the frame
/// overhead without delaying queued replies for long.
const DELIVERY_BYTES_MAX: usize = 1 << 20;

/// A content without headers and payload.
const EMPTY_CONTENT: &[u8] = &[0; 6];

/// Handles an event, ignoring those of ended requests and subscriptions.
pub(super) fn on_event(link: &mut Link, event: Event) {
    match event {
        Event::Queue(token, QueueEvent::Published(results)) => published(link, token, &results),
        Event::Queue(token, QueueEvent::Settled(results)) => settled(link, token, &results),
        Event::Queue(token, QueueEvent::Subscribed(consumer, _)) => {
            subscribed(link, token, consumer)
        }
        Event::Queue(token, QueueEvent::SubscribeFailed(error)) => {
            subscribe_failed(link, token, &error)
        }
        Event::Queue(token, QueueEvent::Delivery(batch)) => delivery(link, token, &batch),
        Event::Queue(token, QueueEvent::SubscriptionEnded(reason)) => {
            subscription_ended(link, token, reason)
        }
        Event::Queue(token, QueueEvent::Cancelled(id)) => cancelled(link, token, id),
        Event::Admin { token, reply } => {
            if let Some(entry) = link.pending.remove(token) {
                replies::on_reply(link, &entry, &reply);
            }
        }
        Event::Queue(token, QueueEvent::Reasons(reasons)) => {
            link.protocol.reasons.set(token, reasons)
        }
        Event::Queue(token, QueueEvent::Placed(queues)) => {
            link.pending.set_forwarded(token, queues)
        }
        Event::StorageFailed { token } => storage_failed(link, token),
        Event::Unavailable { token, outcome } => unavailable(link, token, outcome),
        // Fila never sends the requests that cause these.
        Event::Queue(
            _,
            QueueEvent::Committed(..)
            | QueueEvent::Got(_)
            | QueueEvent::Routed(_)
            | QueueEvent::Left(_),
        )
        | Event::Kv { .. }
        | Event::Watch(..)
        | Event::Blocked(_) => {}
    }
}

fn published(link: &mut Link, token: u32, results: &[PublishResult]) {
    let Some(entry) = link.pending.remove(token) else {
        return;
    };
    let reasons = link.protocol.reasons.take(token);
    merged::reply_to_each(link, &entry, results, |link, request_id, results| {
        enqueue_result(link, request_id, results, &reasons, &entry.forwarded);
    });
}

fn enqueue_result(
    link: &mut Link,
    request_id: u32,
    results: &[PublishResult],
    reasons: &Reasons,
    forwarded: &[(Arc<str>, GroupId)],
) {
    if !results.is_empty()
        && results
            .iter()
            .all(|it| *it == PublishResult::Refused(PublishError::Overloaded))
    {
        // The engine rejected the whole batch.
        return link.channel_full(request_id);
    }
    if let Some(limit) = results.first().and_then(configured_limit)
        && results.iter().all(|it| configured_limit(it).is_some())
    {
        // Only an `Error` has a text, and it refuses the whole batch.
        let text = reasons.of_limit(limit);
        return match matches!(limit, Limit::KeyLength(..) | Limit::KeyJobBatches) {
            true => link.tenant_full(request_id, text),
            false => link.retry_later(request_id, text, None),
        };
    }
    if let Some(first @ PublishResult::Refused(PublishError::Ignored(option))) = results.first()
        && results.iter().all(|it| it == first)
    {
        return (link.outbound).error(request_id, ErrorCode::InvalidFrame, option.refusal(), &[]);
    }
    let cluster = link.protocol.cluster.as_ref();
    let hints: Vec<_> = forwarded
        .iter()
        .filter_map(|it| cluster?.hint(it))
        .collect();
    link.outbound
        .frame(Opcode::EnqueueResult, request_id, |out| {
            out.reserve(4 + results.len() * 18 + 2);
            let mut writer = EnqueueResultWriter::new(out);
            for result in results {
                let (code, id, duplicate) = match result {
                    PublishResult::Stored(id) => (ErrorCode::Ok, *id, false),
                    PublishResult::Duplicate(id) => (ErrorCode::Ok, *id, true),
                    // Fila publishes to named queues, so an unrouted message is an error.
                    PublishResult::Unroutable | PublishResult::Sent { .. } => {
                        (ErrorCode::QueueNotFound, MessageId::NIL, false)
                    }
                    PublishResult::Refused(error) => {
                        (errors::publish(*error), MessageId::NIL, false)
                    }
                };
                writer.push(code, &id.to_bytes(), duplicate)?;
            }
            writer.finish_with_hints(&hints)
        });
}

/// The quota or queue setting that refused a message.
const fn configured_limit(result: &PublishResult) -> Option<Limit> {
    if let PublishResult::Refused(PublishError::Limited(limit)) = *result
        && matches!(
            limit,
            Limit::StoredBytes(_)
                | Limit::PublishRate
                | Limit::KeyLength(..)
                | Limit::KeyJobBatches
        )
    {
        return Some(limit);
    }
    None
}

fn settled(link: &mut Link, token: u32, results: &[SettleResult]) {
    let Some(entry) = link.pending.remove(token) else {
        return;
    };
    let opcode = match entry.kind {
        RequestKind::Extend => return extended(link, entry.request_id, results),
        RequestKind::Nack => Opcode::NackResult,
        RequestKind::Ack
        | RequestKind::Publish
        | RequestKind::Subscribing
        | RequestKind::Cancelled
        | RequestKind::Denied(_)
        | RequestKind::Subscribed
        | RequestKind::Admin
        | RequestKind::Routes(_)
        | RequestKind::MoveLeader(_)
        | RequestKind::ClusterStatus
        | RequestKind::Keys(_) => Opcode::AckResult,
    };
    merged::reply_to_each(link, &entry, results, |link, request_id, results| {
        link.outbound.frame(opcode, request_id, |out| {
            out.reserve(4 + results.len());
            let mut writer = CodesWriter::new(out);
            for result in results {
                writer.push(result.map_or_else(errors::settle, |_| ErrorCode::Ok))?;
            }
            writer.finish();
            Ok(())
        });
    });
}

fn extended(link: &mut Link, request_id: u32, results: &[SettleResult]) {
    link.outbound
        .frame(Opcode::ExtendLeaseResult, request_id, |out| {
            out.reserve(4 + results.len() * 9);
            let mut writer = ExtendResultWriter::new(out);
            for result in results {
                match result {
                    Ok(expires_at) => writer.push(ErrorCode::Ok, expires_at.0)?,
                    Err(error) => writer.push(errors::settle(*error), 0)?,
                }
            }
            writer.finish();
            Ok(())
        });
}

fn subscribed(link: &mut Link, token: u32, consumer: u64) {
    if let Some(entry) = link.pending.entry(token)
        && let RequestKind::Denied(code) = entry.kind
    {
        let request_id = entry.request_id;
        link.pending.remove(token);
        let text = "this login may no longer consume from this queue";
        return link.outbound.error(request_id, code, text, &[]);
    }
    if let Some(request_id) = link.pending.on_subscribed(token) {
        let consumer_id = format!("c{consumer}");
        let entry = link.pending.entry(token);
        let placed = entry.and_then(|it| it.forwarded.first());
        let cluster = link.protocol.cluster.as_ref();
        let hint = placed
            .filter(|_| link.protocol.has_http_hints)
            .and_then(|it| cluster?.hint(it));
        link.outbound.frame(Opcode::ConsumeOk, request_id, |out| {
            let consumer_id = &consumer_id;
            ConsumeOk { consumer_id }.encode(out)?;
            hint.map_or(Ok(()), |it| it.leader_addr.write(out))
        });
        link.check_leadership();
    }
}

fn subscribe_failed(link: &mut Link, token: u32, error: &SubscribeError) {
    if let Some(entry) = link.pending.remove(token) {
        if let (SubscribeError::NotLeader(id), Some(cluster)) = (error, &link.protocol.cluster) {
            return cluster
                .not_leader(*id)
                .send(&mut link.outbound, entry.request_id);
        }
        let (code, text) = errors::subscribe(error);
        link.outbound.error(entry.request_id, code, &text, &[]);
    }
}

fn subscription_ended(link: &mut Link, token: u32, reason: SubscriptionEnd) {
    if let Some(entry) = link.pending.remove(token) {
        let (code, text) = match reason {
            SubscriptionEnd::QueueDeleted => (ErrorCode::QueueNotFound, "the queue was deleted"),
            SubscriptionEnd::NotLeader(id) => {
                let refusal = link.protocol.cluster.as_ref().map(|it| it.not_leader(id));
                let refusal = refusal.unwrap_or(ClusterRefusal::Unavailable(Outcome::NotExecuted));
                return refusal.send(&mut link.outbound, entry.request_id);
            }
            SubscriptionEnd::Interrupted => {
                let text = "deliveries may have been lost between the nodes; subscribe again";
                let metadata = [(META_RESUBSCRIBE, RESUBSCRIBE_NOW)];
                let code = ErrorCode::NodeNotReady;
                return link.outbound.error(entry.request_id, code, text, &metadata);
            }
            // Unreachable: Fila subscriptions set no ack timeout.
            SubscriptionEnd::AckTimedOut { .. } => (
                ErrorCode::InternalError,
                "a message was held unsettled for too long",
            ),
        };
        link.outbound.error(entry.request_id, code, text, &[]);
    }
}

fn cancelled(link: &mut Link, token: u32, id: MessageId) {
    let entry = link.pending.entry(token);
    if let Some(entry) = entry.filter(|it| matches!(it.kind, RequestKind::Subscribed)) {
        let ping = CancelledPing {
            marker: CancelledPing::MARKER,
            subscription: entry.request_id,
            message_id: id.to_bytes(),
        };
        link.outbound.body(link.timer.next_id(), &ping);
    }
}

/// Reports that a storage failure left the request's outcome unknown.
fn storage_failed(link: &mut Link, token: u32) {
    if let Some(entry) = link.pending.remove(token) {
        let text = "the log failed: the outcome of this request is unknown";
        merged::fail_each(link, &entry, |link, id| {
            link.outbound.error(id, ErrorCode::StorageError, text, &[]);
        });
    }
}

/// Reports that the cluster could not answer, unless the node's own view is an answer.
fn unavailable(link: &mut Link, token: u32, mut outcome: Outcome) {
    let Some(entry) = link.pending.entry(token) else {
        return;
    };
    let id = entry.request_id;
    if link.pending.subscription(id) == Some(token) {
        // Once it is cancelled, the subscription has no effect either way.
        link.cancel(id);
        outcome = Outcome::NotExecuted;
    }
    let refuse =
        |link: &mut Link, id| ClusterRefusal::Unavailable(outcome).send(&mut link.outbound, id);
    let Some(entry) = link.pending.remove(token) else {
        return refuse(link, id);
    };
    if let RequestKind::Routes(body) = &entry.kind {
        cluster_replies::routes(link, id, body, None);
    } else if matches!(entry.kind, RequestKind::ClusterStatus) {
        cluster_replies::status(link, id, None);
    } else {
        merged::fail_each(link, &entry, refuse);
    }
}

fn delivery(link: &mut Link, token: u32, batch: &DeliveryBatch) {
    let entry = link.pending.entry(token);
    let Some(request_id) = entry
        .filter(|entry| matches!(entry.kind, RequestKind::Subscribed))
        .map(|entry| entry.request_id)
    else {
        // The subscription was cancelled in the meantime.
        link.outbound.count_drained(batch.budget_bytes());
        return link.requeue_undelivered(&Undelivered::of(batch, &batch.items));
    };
    link.outbound.reserve_for(batch);
    let are_copied = |a: &Item, b: &Item| !a.is_shared() && !b.is_shared();
    for items in batch.items.chunk_by(are_copied) {
        match items {
            [item] if item.is_shared() => shared_delivery(link, request_id, batch, item),
            _ => copied_deliveries(link, request_id, batch, items),
        }
    }
}

fn shared_delivery(link: &mut Link, request_id: u32, batch: &DeliveryBatch, item: &Item) {
    let (converted, rest) = fila_parts(batch, item);
    let start = DeliveryItem {
        content: &converted,
        ..wire_item(batch, item, EMPTY_CONTENT)
    };
    let shared = batch.shared(item, rest).unwrap_or_default();
    link.outbound
        .shared_delivery(request_id, &start, shared, item.budget_bytes());
    if link.protocol.caller.has_credentials() {
        link.outbound
            .set_undelivered(Undelivered::of(batch, core::slice::from_ref(item)));
    }
}

fn copied_deliveries(link: &mut Link, request_id: u32, batch: &DeliveryBatch, all: &[Item]) {
    let may_lose_key = link.protocol.caller.has_credentials();
    let body_bytes_max = DELIVERY_BYTES_MAX.min(link.outbound.frame_bytes_max() - HEADER_BYTES);
    let mut rest = all;
    let is_converted = !all.iter().all(|item| keeps_content(batch, item));
    let converted = all.iter().filter(|_| is_converted);
    let converted: Vec<_> = converted.map(|item| to_fila(batch, item)).collect();
    while !rest.is_empty() {
        let done = all.len() - rest.len();
        let items = rest.iter().enumerate().map(|(at, item)| {
            let content = match converted.get(done + at) {
                Some(content) => content,
                None => batch.content(item),
            };
            (wire_item(batch, item, content), item.budget_bytes())
        });
        let taken = link
            .outbound
            .delivery_frame(request_id, items, body_bytes_max);
        if may_lose_key && let Some(items) = rest.get(..taken) {
            link.outbound.set_undelivered(Undelivered::of(batch, items));
        }
        rest = rest.get(taken.max(1)..).unwrap_or_default();
    }
}

#[inline]
fn wire_item<'a>(batch: &'a DeliveryBatch, item: &Item, content: &'a [u8]) -> DeliveryItem<'a> {
    debug_assert!(
        content.len() >= EMPTY_CONTENT.len(),
        "{}: no content",
        item.id
    );
    DeliveryItem {
        meta: DeliveryMeta {
            message_id: item.id.to_bytes(),
            weight: item.weight,
            attempt_count: item.attempts,
            redrive_count: item.redrives,
            enqueued_at_ms: batch.enqueued_at(item).0,
            leased_at_ms: batch.wall_offset.to_wall(batch.leased_at).0,
            lease_expires_at_ms: batch.wall_offset.to_wall(batch.lease_expires_at).0,
        },
        queue: &batch.queue,
        fairness_key: batch.fairness_key(item),
        content: if content.is_empty() {
            EMPTY_CONTENT
        } else {
            content
        },
    }
}
