//! Merges a connection's consecutive small `Enqueue` or `Ack` frames into one request.
//!
//! A request has its own record, Raft entry and forwarding state, which cost more than a small
//! message. Each frame keeps its slot and gets its own reply. Only frames for one queue are merged,
//! so that none waits for another queue's script or leader.

use bytes::{Bytes, BytesMut};
use tanda_model::{
    PublishBatch, PublishItem, PublishTarget, QueueRequest, Request, SettleBatch, SettleItem,
    SettleQueue, Settlement, Span,
};

use super::link::Link;
use super::slots::PendingRequest;

/// Copying a larger frame would save little.
const FRAME_BYTES_MAX: usize = 4 << 10;
const REQUEST_BYTES_MAX: usize = 32 << 10;
const REQUEST_ITEMS_MAX: usize = 64;

/// A frame whose items were appended to the request of an earlier one.
#[derive(Clone, Copy, Debug)]
pub(super) struct MergedFrame {
    token: u32,
    /// The index of its first item in that request.
    first_item: usize,
}

/// Appends the `Enqueue` with this token to the last unsent request. Returns false if it cannot.
pub(super) fn try_append_publish(link: &mut Link, token: u32, frame: &PublishBatch) -> bool {
    let Some(Request::Queue(reply, QueueRequest::Publish(last))) = link.requests.last_mut() else {
        return false;
    };
    link.pending.entry_mut(reply.token).is_some_and(|pending| {
        let request = UnsentRequest {
            pending,
            data: &mut last.data,
            items: &mut last.items,
        };
        request.try_append(token, &frame.data, &frame.items)
    })
}

/// Like [`try_append_publish`], for an `Ack`. Unlike a message, which could overflow its queue, an
/// ack may overtake credit.
pub(super) fn try_append_acks(link: &mut Link, token: u32, frame: &SettleBatch) -> bool {
    let Some(Request::Queue(reply, QueueRequest::Settle(last))) =
        link.requests.last_before_credit()
    else {
        return false;
    };
    link.pending.entry_mut(reply.token).is_some_and(|pending| {
        let request = UnsentRequest {
            pending,
            data: &mut last.data,
            items: &mut last.items,
        };
        request.try_append(token, &frame.data, &frame.items)
    })
}

/// Passes `reply` the request ID and the results of each frame of `request`, and frees the slots of
/// the merged frames.
pub(super) fn reply_to_each<T>(
    link: &mut Link,
    request: &PendingRequest,
    results: &[T],
    mut reply: impl FnMut(&mut Link, u32, &[T]),
) {
    let mut request_id = request.request_id;
    let mut first_item = 0;
    for next in &request.merged {
        reply(
            link,
            request_id,
            results.get(first_item..next.first_item).unwrap_or_default(),
        );
        request_id = link
            .pending
            .remove(next.token)
            .map_or(0, |it| it.request_id);
        first_item = next.first_item;
    }
    reply(
        link,
        request_id,
        results.get(first_item..).unwrap_or_default(),
    );
}

/// Like [`reply_to_each`], for an error of the whole request.
pub(super) fn fail_each(link: &mut Link, request: &PendingRequest, fail: impl Fn(&mut Link, u32)) {
    reply_to_each::<()>(link, request, &[], |link, request_id, _| {
        fail(link, request_id)
    });
}

struct UnsentRequest<'a, T> {
    pending: &'a mut PendingRequest,
    data: &'a mut Bytes,
    items: &'a mut Vec<T>,
}

impl<T: Item> UnsentRequest<'_, T> {
    fn try_append(self, token: u32, data: &[u8], items: &[T]) -> bool {
        let fits = data.len() <= FRAME_BYTES_MAX
            && self.data.len() + data.len() <= REQUEST_BYTES_MAX
            && self.items.len() + items.len() <= REQUEST_ITEMS_MAX;
        let Some(offset) = u32::try_from(self.data.len()).ok().filter(|_| fits) else {
            return false;
        };
        let last_frame = self.pending.merged.last().map_or(0, |it| it.first_item);
        let queue = common_queue(self.data, self.items.get(last_frame..).unwrap_or_default());
        if queue.is_none() || queue != common_queue(data, items) {
            return false;
        }
        let first_item = self.items.len();
        self.pending.merged.push(MergedFrame { token, first_item });
        self.items.extend(items.iter().map(|it| it.shifted(offset)));
        let mut joined = BytesMut::from(core::mem::take(self.data));
        joined.extend_from_slice(data);
        *self.data = joined.freeze();
        true
    }
}

fn common_queue<'a>(data: &'a [u8], items: &[impl Item]) -> Option<&'a [u8]> {
    let mut names = items.iter().map(|item| Some(item.queue()?.of(data)));
    let first = names.next()??;
    names.all(|it| it == Some(first)).then_some(first)
}

trait Item: Copy {
    /// The queue's name; `None` if the item cannot be merged.
    fn queue(&self) -> Option<Span>;

    /// Adds `offset` to each span.
    fn shifted(self, offset: u32) -> Self;
}

impl Item for PublishItem {
    fn queue(&self) -> Option<Span> {
        let PublishTarget::Name(name) = self.target else {
            return None;
        };
        Some(name)
    }

    fn shifted(mut self, offset: u32) -> Self {
        self.content.start += offset;
        self.fairness_key.start += offset;
        if let PublishTarget::Name(name) = &mut self.target {
            name.start += offset;
        }
        if let Some(key) = &mut self.idempotency_key {
            key.start += offset;
        }
        self
    }
}

impl Item for SettleItem {
    fn queue(&self) -> Option<Span> {
        self.queue
            .name()
            .filter(|_| self.settlement.without_value() == Settlement::Ack)
    }

    fn shifted(mut self, offset: u32) -> Self {
        if let SettleQueue::Name(name) | SettleQueue::Owned { name, .. } = &mut self.queue {
            name.start += offset;
        }
        if let Settlement::Complete { value, .. } = &mut self.settlement {
            value.start += offset;
        }
        self
    }
}
