//! `Consume`, `Credit` and `CancelConsume`.

use tanda_model::{
    GroupId, LeaseMode, Permission, Request, SubRequest, SubscribeSpec, ThrottleSpec,
};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::consume::{CancelConsume, Consume, Credit};

use super::cluster::Cluster;
use super::link::{Link, RawRequest};
use super::resume::Trailer;
use super::slots::RequestKind;
use super::throttles;

/// Credit is ignored unless both sides support `CREDIT_FLOW_CONTROL`.
pub(super) fn on_consume(link: &mut Link, call: &RawRequest, tag: &str) {
    let Some(consume) = link.decode::<Consume<'_>>(call) else {
        return;
    };
    let rest = call.body.get(consume.encoded_size()..).unwrap_or_default();
    let resumption = match Trailer::of(&link.protocol, rest).map(Trailer::resumption) {
        Some(Err(error)) => {
            return link.invalid_frame(call.request_id, &format!("Consume: {error}"));
        }
        Some(Ok(it)) => Some(Box::new(it)),
        None => None,
    };
    if link.refuses(call.request_id, Cluster::consume_refusal) {
        return;
    }
    let throttles = match throttles::specs(&consume.throttles) {
        Ok(throttles) => throttles,
        Err(throttles::InvalidThrottle { name, problem }) => {
            let problem = format!("throttle {name:?}: {problem}");
            link.outbound
                .error(call.request_id, ErrorCode::InvalidThrottle, &problem, &[]);
            return;
        }
    };
    if refuses_throttles(link, call, &throttles) {
        return;
    }
    let spec = SubscribeSpec {
        vhost: link.protocol.vhost.id,
        queue: consume.queue.to_owned(),
        credit: Some(consume.credit).filter(|credit| link.protocol.has_credit && *credit > 0),
        lease: LeaseMode::Timed,
        tag: tag.to_owned(),
        needs_leader: !link.protocol.is_upgraded,
        throttles,
        ..SubscribeSpec::default()
    };
    let Some(token) = link.slot(call.request_id, RequestKind::Subscribing) else {
        return;
    };
    if link.protocol.caller.has_credentials() {
        link.pending.set_queue(token, &spec.queue);
    }
    // Without data groups, no `Placed` precedes the reply.
    let cluster = link.protocol.cluster.as_ref();
    if resumption.is_some() && cluster.is_some_and(|it| it.view.groups.is_empty()) {
        let placed = vec![(consume.queue.into(), GroupId::META)];
        link.pending.set_forwarded(token, placed);
    }
    let sub = link.sub_id(token);
    let request = match resumption {
        Some(it) => SubRequest::Resume(spec, it),
        None => SubRequest::Subscribe(spec),
    };
    link.requests.push(Request::Sub(sub, request));
}

/// Returns true, after replying and auditing, if the client may not name one of the throttles.
fn refuses_throttles(link: &mut Link, call: &RawRequest, throttles: &[ThrottleSpec]) -> bool {
    let is_forbidden = |name: &&str| {
        link.config.restricts_throttles && !link.protocol.caller.may(Permission::Admin, name)
    };
    let Some(name) = throttles.iter().map(|it| &*it.name).find(is_forbidden) else {
        return false;
    };
    link.note_denial(call.opcode.name(), &format!("throttle {name}"));
    let text = format!(
        "this login may not use the throttle {name:?}; ask an administrator for the admin grant or \
         the configure permission on that name"
    );
    link.outbound
        .error(call.request_id, ErrorCode::Forbidden, &text, &[]);
    true
}

/// The specification requires ignoring credit for an unknown subscription.
pub(super) fn on_credit(link: &mut Link, call: &RawRequest) {
    let Some(credit) = link.decode::<Credit>(call) else {
        return;
    };
    let Some(token) = link.pending.subscription(call.request_id) else {
        return;
    };
    if credit.additional_credit > 0 {
        let sub = link.sub_id(token);
        link.requests.push_or_merge(Request::Sub(
            sub,
            SubRequest::Grant(credit.additional_credit),
        ));
    }
}

pub(super) fn on_cancel(link: &mut Link, call: &RawRequest) {
    if link.decode::<CancelConsume>(call).is_some() {
        link.cancel(call.request_id);
    }
}
