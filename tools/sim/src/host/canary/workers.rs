//! The canaries of the workers that name their deliveries, return results and resume subscriptions.

use core::num::NonZeroU64;

use tanda_model::{QueueRequest, Request, SettleQueue, SubRequest};

use crate::Canary;

pub(crate) fn strip(canary: Canary, request: &mut Request) {
    if let Request::Queue(_, QueueRequest::Settle(batch)) = request
        && canary == Canary::UnnamedDeliveries
    {
        for item in &mut batch.items {
            if let SettleQueue::Owned { name, .. } = item.queue {
                item.queue = SettleQueue::Name(name);
            }
        }
    } else if let Request::Queue(_, QueueRequest::Settle(batch)) = request
        && canary == Canary::LostResults
    {
        for item in &mut batch.items {
            item.settlement = item.settlement.without_value();
        }
    } else if let Request::Sub(_, request) = request
        && let SubRequest::Resume(_, resumption) = request
    {
        if canary == Canary::ForgottenHeldJobs {
            resumption.held.clear();
        } else if canary == Canary::ForgottenResumptions {
            // The owner keeps its tag, so that the settlements still name their deliveries.
            let owner = &mut resumption.owner;
            let other = NonZeroU64::new(owner.worker.get() ^ u64::from(owner.epoch ^ 1));
            owner.worker = other.unwrap_or(owner.worker);
            owner.epoch = 1;
        }
    }
}
