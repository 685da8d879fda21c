//! `Ack`, `Nack` and `ExtendLease`.

use tanda_model::{
    MessageId, QueueRequest, Request, SettleBatch, SettleItem, SettleQueue, Settlement,
};
use tanda_wire::fila::batch::Batch;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::settle::{AckItem, ExtendItem, NackItem};
use tanda_wire::fila::{REJECT_PREFIX, REQUEUE_ERROR};

use super::link::{Link, RawRequest};
use super::on_publish::{span, too_many};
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
        settlement: match (item.error, item.retry_after_ms) {
            (REQUEUE_ERROR, Some(0)) => Settlement::Release,
            (error, Some(0)) if error.starts_with(REJECT_PREFIX) => Settlement::Abandon {
                error: span(
                    item.error_start + span(0, REJECT_PREFIX.len()).len,
                    error.len() - REJECT_PREFIX.len(),
                ),
            },
            (error, retry_after_ms) => Settlement::Fail {
                error: span(item.error_start, error.len()),
                retry_after_ms,
            },
        },
    });
    settle(link, call, items, RequestKind::Nack);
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
    let batch = match Batch::<'a, T>::decode_header(&call.body) {
        Ok(batch) if too_many(link, call, batch.item_count()) => return None,
        Ok(batch) => batch,
        Err(error) => {
            link.bad_body(call, error);
            return None;
        }
    };
    // `decode_header` checked the count against the body size.
    let mut items = Vec::with_capacity(batch.item_count() as usize);
    for item in batch {
        match item {
            Ok(item) => items.push(convert(&item)),
            Err(error) => {
                link.bad_body(call, error);
                return None;
            }
        }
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
    link.requests
        .push(Request::Queue(reply, QueueRequest::Settle(batch)));
}
