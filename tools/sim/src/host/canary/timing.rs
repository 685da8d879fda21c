//! The canaries of the timing workload.

use tanda_model::manage::{self, work};
use tanda_model::schedule::NAME_HEADER;
use tanda_model::settings::Setting;
use tanda_model::{
    AdminReply, AdminRequest, ConnId, Content, Event, MessageId, Millis, PublishBatch, PublishItem,
    PublishResult, PublishTarget, QueueEvent, QueueRequest, ReplyTo, Request, Settlement,
};

use crate::Canary;
use crate::clients::settings::requests::span;
use crate::history::GROUP_HEADER;
use crate::history::timing::QUEUE;

/// Applies the canaries that modify requests.
pub(in crate::host) fn strip(canary: Canary, request: &mut Request) {
    if canary == Canary::IgnoredDueHeaders
        && let Request::Admin {
            request: AdminRequest::Manage(request),
            ..
        } = request
        && let manage::Request::DefineQueue(it) = &mut **request
    {
        it.values.set(Setting::DueHeader, None);
    }
    let Request::Queue(_, QueueRequest::Settle(batch)) = request else {
        return;
    };
    for item in &mut batch.items {
        if let Settlement::Postpone {
            error,
            delay_ms,
            cools_key,
        } = &mut item.settlement
        {
            *cools_key &= canary != Canary::ForgottenCooldowns;
            if canary == Canary::CountedPostponements && !*cools_key {
                let (error, retry_after_ms) = (*error, Some(*delay_ms));
                item.settlement = Settlement::Fail {
                    error,
                    retry_after_ms,
                };
            }
        }
    }
}

/// Returns a fake confirm if a message would replace another and is dropped instead.
pub(in crate::host) fn remove_newest(
    canary: Canary,
    now: Millis,
    request: &Request,
) -> Option<(u64, Event)> {
    let Request::Queue(reply, QueueRequest::Publish(batch)) = request else {
        return None;
    };
    let ([item], Canary::RemovedNewest) = (&*batch.items, canary) else {
        return None;
    };
    Content::new(item.form, item.content.of(&batch.data)).header(GROUP_HEADER.as_bytes())?;
    let results = vec![PublishResult::Stored(MessageId(u128::from(now.0) << 80))];
    let event = Event::Queue(reply.token, QueueEvent::Published(results));
    batch
        .data
        .starts_with(QUEUE.as_bytes())
        .then_some((reply.conn.0, event))
}

pub(in crate::host) fn raise_demand(canary: Canary, event: &mut Event) {
    if canary == Canary::RaisedDemand
        && let Event::Admin { reply, .. } = event
        && let AdminReply::Manage(reply) = &mut **reply
        && let manage::Reply::Work(work::Reply::ShowWork(Ok(report))) = &mut **reply
        && let Some(it) = &mut report.stats.demand
    {
        it.demand += u64::from(it.demand > it.in_flight);
    }
}

/// Returns a request that stores a delivered message of a schedule again.
pub(in crate::host) fn repeat_occurrence(
    canary: Canary,
    conn: ConnId,
    event: &Event,
) -> Option<Request> {
    let (Canary::RepeatedOccurrences, Event::Queue(_, QueueEvent::Delivery(batch))) =
        (canary, event)
    else {
        return None;
    };
    let delivered = batch.items.first()?;
    let (form, data) = (delivered.form, batch.content(delivered));
    Content::new(form, data).header(NAME_HEADER.as_bytes())?;
    let (target, content) = (PublishTarget::Route, span(0..data.len()));
    let batch = PublishBatch {
        items: vec![PublishItem {
            target,
            form,
            content,
            ..PublishItem::default()
        }],
        data: data.to_vec().into(),
        ..PublishBatch::default()
    };
    Some(Request::Queue(
        ReplyTo { conn, token: 0 },
        QueueRequest::Publish(batch),
    ))
}
