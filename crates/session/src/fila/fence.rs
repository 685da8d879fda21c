//! Keeps the `Enqueue` requests that are in transit from overtaking one that the rate has refused.
//!
//! A `Ping` follows the refusal. Whatever precedes its `Pong` was sent before the client knew of
//! the refusal, so the refused queues accept none of it.

use std::collections::BTreeMap;

use tanda_model::{Millis, PublishItem, PublishTarget};
use tanda_wire::fila::control::Ping;

use super::link::{Link, RawRequest};
use crate::quota::RateRefusal;

/// Limits for a client that answers no ping. No queue has a longer name.
const QUEUES_MAX: usize = 1_024;
const NAME_BYTES_MAX: usize = 255;

#[derive(Debug, Default)]
pub(super) struct Fence {
    /// For each refused queue, the ID of the ping whose answer opens it.
    queues: BTreeMap<Box<str>, u32>,
    /// The text of the latest refusal, and the end of its delay.
    text: String,
    retry_at: Millis,
}

impl Fence {
    pub(super) fn on_pong(&mut self, id: u32) {
        self.queues.retain(|_, ping| *ping != id);
    }
}

/// Refuses a request that follows a refused one to the same queue. Returns true if it did.
#[inline]
pub(super) fn refuses(link: &mut Link, call: &RawRequest, items: &[PublishItem]) -> bool {
    let fence = &link.protocol.fence;
    let is_fenced =
        !fence.queues.is_empty() && queues(call, items).any(|it| fence.queues.contains_key(it));
    if is_fenced {
        refuse(link, call, items);
    }
    is_fenced
}

pub(super) fn on_rate_refusal(
    link: &mut Link,
    call: &RawRequest,
    items: &[PublishItem],
    refusal: &RateRefusal,
) {
    link.protocol.fence.text = refusal.error.to_string();
    link.protocol.fence.retry_at = link.now.after_ms(refusal.retry_after_ms);
    refuse(link, call, items);
}

fn refuse(link: &mut Link, call: &RawRequest, items: &[PublishItem]) {
    let Fence { text, retry_at, .. } = &link.protocol.fence;
    let after_ms = retry_at.0.saturating_sub(link.now.0);
    link.retry_later(call.request_id, &text.clone(), Some(after_ms));
    // The published protocol has no such rule, and its clients may answer a ping late.
    if !link.protocol.can_resume {
        return;
    }
    let fenced = &mut link.protocol.fence.queues;
    let mut ping = None;
    for queue in queues(call, items).filter(|it| it.len() <= NAME_BYTES_MAX) {
        // A queue keeps its first ping, or a client that never pauses would be refused for ever.
        if fenced.len() < QUEUES_MAX && !fenced.contains_key(queue) {
            let id = *ping.get_or_insert_with(|| link.timer.next_id());
            fenced.insert(queue.into(), id);
        }
    }
    if let Some(id) = ping {
        link.outbound.body(id, &Ping {});
    }
}

fn queues<'a>(call: &'a RawRequest, items: &'a [PublishItem]) -> impl Iterator<Item = &'a str> {
    items.iter().filter_map(|item| {
        let PublishTarget::Name(queue) = item.target else {
            return None;
        };
        Some(queue.text(&call.body))
    })
}
