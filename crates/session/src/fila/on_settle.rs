//! `Ack`, `Nack` and `ExtendLease`.

use tanda_model::{
    MessageId, QueueRequest, Request, SettleBatch, SettleItem, SettleQueue, Settlement,
};
use tanda_wire::fila::batch::Batch;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::settle::{AckItem, ExtendItem, NackItem};
use tanda_wire::fila::{COOLDOWN_PREFIX, POSTPONE_PREFIX, REJECT_PREFIX, REQUEUE_ERROR};

use super::link::{Link, RawRequest};
use super::merged;
use super::on_publish::{span, too_many};
use super::resume::Trailer;
use super::slots::RequestKind;

pub(super) fn on_ack(link: &mut Link, call: RawRequest) {
    let items = decode_items(link, &call, |item: &AckItem<'_>| SettleItem {
        queue: SettleQueue::Name(span(item.queue_start, item.queue.len())),
        id: MessageId::from_bytes(item.message_id),
        settlement: Settlement::Ack,
    });
    settle(link, call, items, RequestKind::Ack);
}

pub(super) fn on_nack(link: &mut Link, call: RawRequest) {
    let items = decode_items(link, &call, |item: &NackItem<'_>| SettleItem {
        queue: SettleQueue::Name(span(item.queue_start, item.queue.len())),
        id: MessageId::from_bytes(item.message_id),
        settlement: settlement_of(item),
    });
    settle(link, call, items, RequestKind::Nack);
}

fn settlement_of(item: &NackItem<'_>) -> Settlement {
    let after = |prefix: &str| {
        let rest = item.error.strip_prefix(prefix)?;
        Some(span(
            item.error_start + span(0, prefix.len()).len,
            rest.len(),
        ))
    };
    let postpone = |prefix, delay_ms, cools_key| {
        after(prefix).map(|error| Settlement::Postpone {
            error,
            delay_ms,
            cools_key,
        })
    };
    let extension = match item.retry_after_ms {
        Some(0) if item.error == REQUEUE_ERROR => Some(Settlement::Release),
        Some(0) => after(REJECT_PREFIX).map(|error| Settlement::Abandon { error }),
        Some(ms) => {
            postpone(POSTPONE_PREFIX, ms, false).or_else(|| postpone(COOLDOWN_PREFIX, ms, true))
        }
        None => None,
    };
    extension.unwrap_or_else(|| Settlement::Fail {
        error: span(item.error_start, item.error.len()),
        retry_after_ms: item.retry_after_ms,
    })
}

pub(super) fn on_extend(link: &mut Link, call: RawRequest) {
    let items = decode_items(link, &call, |item: &ExtendItem<'_>| SettleItem {
        queue: SettleQueue::Name(span(item.queue_start, item.queue.len())),
        id: MessageId::from_bytes(item.message_id),
        settlement: Settlement::Extend {
            by_ms: item.extend_by_ms,
        },
    });
    settle(link, call, items, RequestKind::Extend);
}

/// Decodes a batch's items. Returns `None` after replying with an error.
fn decode_items<'a, T: Field<'a>>(
    link: &mut Link,
    call: &'a RawRequest,
    convert: impl Fn(&T) -> SettleItem,
) -> Option<Vec<SettleItem>> {
    let mut batch = match Batch::<'a, T>::decode_header(&call.body) {
        Ok(batch) if too_many(link, call, batch.item_count()) => return None,
        Ok(batch) => batch,
        Err(error) => {
            link.bad_body(call, error);
            return None;
        }
    };
    // `decode_header` checked the count against the body size.
    let mut items = Vec::with_capacity(batch.item_count() as usize);
    for item in &mut batch {
        match item {
            Ok(item) => items.push(convert(&item)),
            Err(error) => {
                link.bad_body(call, error);
                return None;
            }
        }
    }
    let rest = call.body.get(batch.offset()..).unwrap_or_default();
    let read = Trailer::of(&link.protocol, rest).map(|mut it| {
        it.restrict(&mut items)?;
        it.add_values(&link.protocol, call.body.len(), &mut items)
    });
    if let Some(Err(error)) = read {
        link.invalid_frame(call.request_id, &format!("{}: {error}", call.opcode));
        return None;
    }
    Some(items)
}

fn settle(link: &mut Link, call: RawRequest, items: Option<Vec<SettleItem>>, kind: RequestKind) {
    let Some(mut items) = items else { return };
    link.refuse_settlements(&call, &mut items);
    let Some(token) = link.slot(call.request_id, kind) else {
        return;
    };
    let reply = link.reply_to(token);
    let batch = SettleBatch {
        vhost: link.protocol.vhost.id,
        data: call.body,
        items,
    };
    if !merged::try_append_acks(link, token, &batch) {
        link.requests
            .push(Request::Queue(reply, QueueRequest::Settle(batch)));
    }
}
