//! The canaries of the pair test.

use tanda_model::{Event, QueueEvent, QueueRequest, Request, SubRequest};

use crate::Canary;
use crate::history::GROUP_HEADER;

/// Applies the canaries that modify requests.
pub(super) fn strip(canary: Canary, request: &mut Request, is_disk_slow: bool) {
    if let Request::Sub(_, SubRequest::Subscribe(spec)) = request
        && canary == Canary::StalledThrottles
        && is_disk_slow
        && !spec.throttles.is_empty()
    {
        spec.credit = Some(0);
    }
    let Request::Queue(_, QueueRequest::Publish(batch)) = request else {
        return;
    };
    for item in &mut batch.items {
        if canary == Canary::IgnoredTenants {
            item.fairness_key.len = 0;
        }
        // A transient message replaces no persistent one.
        item.transient |= canary == Canary::KeptPredecessors && item.delay_ms == 0;
    }
    if canary == Canary::MergedGroups {
        let mut data = batch.data.to_vec();
        for (start, name) in batch.data.windows(GROUP_HEADER.len()).enumerate() {
            if name == GROUP_HEADER.as_bytes()
                && let Some(value) = data.iter_mut().skip(start).find(|it| it.is_ascii_digit())
            {
                *value = b'0';
            }
        }
        batch.data = data.into();
    }
}

/// Drops the deliveries that their queue has already removed.
pub(super) fn withhold(canary: Canary, event: &mut Event) {
    if let Event::Queue(_, QueueEvent::Delivery(batch)) = event
        && canary == Canary::WithheldDeliveries
    {
        batch.items.retain(|it| it.is_leased);
    }
}
