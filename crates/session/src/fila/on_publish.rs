//! `Enqueue`.
//!
//! The frame is decoded in place: the engine gets spans into the received bytes.

use std::collections::BTreeSet;

use tanda_model::{
    PublishBatch, PublishError, PublishItem, PublishTarget, QueueRequest, Request, Span,
};
use tanda_wire::cursor::DecodeError;
use tanda_wire::fila::enqueue::{EnqueueBatch, EnqueueMessage};

use super::SessionConfig;
use super::fence;
use super::link::{Link, RawRequest};
use super::merged;
use super::slots::RequestKind;
use std::sync::Arc;
use tanda_model::GroupId;

pub(super) fn on_enqueue(link: &mut Link, call: RawRequest) {
    let items = match EnqueueBatch::decode_header(&call.body) {
        Ok(batch) if too_many(link, &call, batch.item_count()) => return,
        Ok(batch) => decode_items(batch, &link.config),
        Err(error) => Err(error),
    };
    let mut items = match items {
        Ok(items) => items,
        Err(error) => return link.bad_body(&call, error),
    };
    link.refuse_publishes(&call, &mut items);
    if fence::refuses(link, &call, &items) {
        return;
    }
    if let Err(refusal) = link.quota.limit(link.now, &mut items) {
        return fence::on_rate_refusal(link, &call, &items, &refusal);
    }
    let Some(token) = link.slot(call.request_id, RequestKind::Publish) else {
        return;
    };
    link.pending.note_published(token, call.body.len());
    if link
        .protocol
        .cluster
        .as_ref()
        .is_some_and(|it| it.view.groups.is_empty() && !it.view.is_leader())
    {
        link.pending
            .set_forwarded(token, queues_of(&items, &call.body));
    }
    let reply = link.reply_to(token);
    let batch = PublishBatch {
        vhost: link.protocol.vhost.id,
        data: call.body,
        items,
        ..PublishBatch::default()
    };
    if !merged::try_append_publish(link, token, &batch) {
        link.requests
            .push(Request::Queue(reply, QueueRequest::Publish(batch)));
    }
}

/// The distinct queues of a batch, as many as a reply has room for.
fn queues_of(items: &[PublishItem], body: &[u8]) -> Vec<(Arc<str>, GroupId)> {
    let mut queues = BTreeSet::new();
    for item in items {
        if let PublishTarget::Name(queue) = item.target
            && queues.len() < usize::from(u16::MAX)
        {
            queues.insert(queue.text(body));
        }
    }
    queues
        .into_iter()
        .map(|name| (name.into(), GroupId::META))
        .collect()
}

/// Rejects a batch over the item limit. Returns true if it did.
pub(super) fn too_many(link: &mut Link, call: &RawRequest, count: u32) -> bool {
    let max = link.config.batch_items_max;
    let is_over = count as usize > max;
    if is_over {
        let problem = format!(
            "{} of {count} items: a batch has at most {max}",
            call.opcode
        );
        link.invalid_frame(call.request_id, &problem);
    }
    is_over
}

fn decode_items(
    batch: EnqueueBatch<'_>,
    config: &SessionConfig,
) -> Result<Vec<PublishItem>, DecodeError> {
    // `decode_header` checked the count against the body size.
    let mut items = Vec::with_capacity(batch.item_count() as usize);
    for message in batch {
        items.push(item(&message?, config.max_message_bytes));
    }
    Ok(items)
}

#[inline]
fn item(message: &EnqueueMessage<'_>, max_message_bytes: u32) -> PublishItem {
    let content = span(message.content_start, message.content.len());
    let target = if message.payload.len() > max_message_bytes as usize {
        PublishTarget::Refused(PublishError::TooLarge)
    } else {
        PublishTarget::Name(span(message.queue_start, message.queue.len()))
    };
    let key_len = message.fairness_key.map_or(0, str::len);
    PublishItem {
        target,
        content,
        fairness_key: span(message.fairness_key_start, key_len),
        weight: message.weight.unwrap_or(0),
        delay_ms: message.delay_ms.unwrap_or(0),
        idempotency_key: message
            .idempotency_key
            .map(|key| span(message.idempotency_key_start, key.len())),
        ..PublishItem::default()
    }
}

/// A span of a body. `decode_header` rejects bodies of 4 GiB or more.
#[inline]
#[expect(
    clippy::cast_possible_truncation,
    reason = "a part of a body shorter than 4 GiB"
)]
pub(super) const fn span(start: u32, len: usize) -> Span {
    Span {
        start,
        len: len as u32,
    }
}
