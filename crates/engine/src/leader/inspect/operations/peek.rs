//! Copies one page of messages.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::browse::{MessageState, Page, Peek, Peeked, Reply};
use tanda_model::{AdminReply, Content, Millis, ReplyTo};

use super::filter::{Matcher, dead_letter_of, state_of};
use super::scan::{Scan, WINDOW_MESSAGES};
use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::queue::browse::found::Found;
use crate::leader::store::QueueStore;
use crate::leader::store::access::QueueParts;
use crate::record::put_long;
use crate::state::queue::entries::Flags;
use crate::state::queues::Queues;

/// A page ends with the message that reaches this size.
const PAGE_BYTES_MAX: usize = 4 << 20;

#[derive(Debug)]
pub(crate) struct Peeking {
    request: Peek,
    scan: Scan,
    /// The queue's next position when the request arrived.
    end: u64,
    messages: Vec<Peeked>,
    bytes: usize,
}

impl Peeking {
    pub(crate) fn start(queue: &mut Queue, owner: ReplyTo, request: Peek) -> Self {
        let capacity = match Matcher(&request.filter).needs_content() {
            true => WINDOW_MESSAGES,
            false => request.limit.min(WINDOW_MESSAGES),
        };
        let end = queue.next_position();
        Self {
            scan: Scan::open(queue, owner, request.from..end, capacity),
            request,
            end,
            messages: Vec::new(),
            bytes: 0,
        }
    }

    /// Runs one slice, and returns the reply after the last.
    pub(crate) fn slice(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
        index: QueueIndex,
    ) -> Option<AdminReply> {
        let filter = &self.request.filter;
        let QueueParts { queue, storage, .. } = store.queue_parts(index);
        let filled = self.scan.begin_slice(cx, queue, storage, filter);
        if filled == Ok(false) || (filled.is_ok() && !self.visit_some(cx, store, index)) {
            return None;
        }
        let next = self.scan.close(store.queue_mut(index));
        let page = filled.map(|_| Page {
            messages: core::mem::take(&mut self.messages),
            next: (next < self.end).then_some(next),
        });
        Some(Reply::Peek(page).into())
    }

    /// Returns true when the page is complete.
    fn visit_some(&mut self, cx: &mut Cx<'_>, store: &mut QueueStore, index: QueueIndex) -> bool {
        while self.messages.len() < self.request.limit
            && self.bytes < PAGE_BYTES_MAX
            && let Some(found) = self.scan.current(store.queue_mut(index))
        {
            if self.scan.is_slice_over() {
                return self.scan.is_last_slice();
            }
            let (queues, storage) = store.queues_and_storage();
            if !self.scan.fetch(cx, queues.at(index), storage, &found) {
                return false;
            }
            if let Some(message) = self.copy(cx, queues, index, &found) {
                self.bytes += message.weight_bytes();
                self.messages.push(message);
            }
            self.scan.advance(store.queue_mut(index), &found);
        }
        true
    }

    /// Copies a message that matches the filter.
    fn copy(
        &mut self,
        cx: &mut Cx<'_>,
        queues: &Queues<Queue>,
        index: QueueIndex,
        found: &Found,
    ) -> Option<Peeked> {
        let (queue, filter) = (queues.at(index), &self.request.filter);
        if !Matcher(filter).matches_found(queue, found) {
            return None;
        }
        let flags = Flags::from_bits(found.message.flags);
        let bytes = self.scan.read(cx, queue, found);
        let content = bytes.as_ref().map(|it| Content::new(flags.form(), it));
        let matches = |it| Matcher(filter).matches_content(queues, index, it);
        if !content.map_or_else(|| !Matcher(filter).needs_content(), matches) {
            return None;
        }
        Some(describe(
            queues,
            index,
            found,
            content,
            self.request.payload_bytes_max,
        ))
    }
}

/// Describes a message. `content` is `None` if it is unreadable.
pub(super) fn describe(
    queues: &Queues<Queue>,
    index: QueueIndex,
    found: &Found,
    content: Option<Content<'_>>,
    payload_bytes_max: usize,
) -> Peeked {
    let queue = queues.at(index);
    let state = state_of(queue, found.lane, found.location_in(queue));
    let (key, message) = (queue.keys.at(found.lane), &found.message);
    let payload = content.and_then(|it| it.payload().ok());
    Peeked {
        position: message.position,
        id: message.id,
        wall_offset: tanda_model::WallOffset::ZERO,
        state,
        fairness_key: key.name.to_string(),
        weight: message.weight,
        priority: key.priority,
        deliveries: message.deliveries,
        failures: message.failures,
        redrives: u32::from(message.redrives),
        due_at: found.due.filter(|_| state == MessageState::Delayed),
        leased_until: (queue.leases.find(message.id).map(|it| it.expires_at))
            .filter(|at| *at != Millis::NEVER),
        is_transient: found.is_transient,
        form: Flags::from_bits(message.flags).form(),
        content: content.and_then(|it| Some(truncated(it, payload_bytes_max)?.into())),
        payload_bytes: payload.map_or(0, |it| it.len() as u64),
        dead_letter: content.and_then(|it| dead_letter_of(queues, index, it)),
    }
}

/// Every layout ends with the payload's length and the payload.
fn truncated(content: Content<'_>, payload_bytes_max: usize) -> Option<Vec<u8>> {
    let (whole, payload) = (content.without_attributes(), content.payload().ok()?);
    let head_bytes = whole.len().checked_sub(payload.len() + size_of::<u32>())?;
    let mut out = whole.get(..head_bytes)?.to_vec();
    put_long(
        &mut out,
        payload.get(..payload_bytes_max).unwrap_or(payload),
    );
    Some(out)
}
