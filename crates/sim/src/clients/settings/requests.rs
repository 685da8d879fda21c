//! Generates the requests that move the messages of the settings workload.

use core::ops::Range;

use tanda_engine::manage::browse::{Filter, OpenRedrive, RedriveSource, RedriveStep};
use tanda_engine::manage::controls::{ControlChange, SetControl};
use tanda_engine::manage::policy::SetPolicy;
use tanda_engine::{
    AdminCall, AdminReply, AdminRequest, CreateQueueError, Form, LeaseMode, PublishBatch,
    PublishItem, PublishTarget, Reclassify, Settlement, Span, SubscribeSpec, TopologyCode,
    UpdateQueueError, VhostId,
};
use tanda_wire::amqp::{PropertyValues, ShortStr, Table, TableWriter, Value};
use tanda_wire::fila::enqueue::encode_content;

use crate::history::{GROUP_HEADER, TAG_HEADER};
use crate::random::Random;
use crate::settings::{EXCHANGE, Family, PRIORITY_HEADER, TTL_HEADER};

/// Publishes as Fila or AMQP would, and sometimes through the binding of a dead-letter target.
pub(super) fn publish(random: &mut Random, family: &Family, tags: Range<u64>) -> PublishBatch {
    let mut data = family.source.clone().into_bytes();
    let by_name = PublishTarget::Name(span(0..data.len()));
    let (form, target, address) = match random.below(10) {
        0 => (
            Form::Amqp,
            PublishTarget::Route,
            [EXCHANGE, family.pick_target(random)],
        ),
        1..=4 => (Form::Amqp, PublishTarget::Route, ["", &family.source]),
        _ => (Form::Fila, by_name, ["", ""]),
    };
    let items = tags.map(|tag| {
        let mut headers = vec![(TAG_HEADER, tag.to_string())];
        for (name, percent, bound) in [
            (GROUP_HEADER, 90, 3),
            (PRIORITY_HEADER, 50, 9),
            (TTL_HEADER, 50, 3_000),
        ] {
            headers.extend(
                random
                    .percent(percent)
                    .then(|| (name, random.below(bound).to_string())),
            );
        }
        let (payload, start) = (format!("{tag:<0$}", random.length(150)), data.len());
        if form == Form::Fila {
            let encoded = encode_content(
                &mut data,
                headers.iter().map(|it| (it.0, &it.1)),
                payload.as_bytes(),
            );
            debug_assert!(encoded.is_ok(), "the simulator's messages are small");
        } else {
            encode_amqp(&mut data, address, &headers, payload.as_bytes());
        }
        PublishItem {
            target,
            form,
            content: span(start..data.len()),
            delay_ms: u64::from(random.one_in(8)) * random.below(2_000),
            ..PublishItem::default()
        }
    });
    PublishBatch {
        items: items.collect(),
        data: data.into(),
        ..PublishBatch::default()
    }
}

fn encode_amqp(out: &mut Vec<u8>, address: [&str; 2], headers: &[(&str, String)], payload: &[u8]) {
    let (mut table, mut properties) = (Vec::new(), Vec::new());
    for (name, value) in headers {
        TableWriter::new(&mut table).value(ShortStr::clip(name), &Value::text(value));
    }
    let values = PropertyValues {
        headers: Table::new(&table).ok(),
        delivery_mode: Some(2),
        ..PropertyValues::default()
    };
    values.encode(&mut properties);
    for name in address {
        out.push(u8::try_from(name.len()).unwrap_or(0));
        out.extend(name.bytes());
    }
    for part in [&properties, payload] {
        out.extend(span(0..part.len()).len.to_be_bytes());
        out.extend(part);
    }
}

fn span(range: Range<usize>) -> Span {
    let [start, len] = [range.start, range.len()].map(|it| u32::try_from(it).unwrap_or(0));
    Span { start, len }
}

pub(super) fn subscription(
    random: &mut Random,
    queue: String,
    credit: Option<u32>,
) -> SubscribeSpec {
    let lease = if random.one_in(2) {
        LeaseMode::Timed
    } else {
        LeaseMode::Connection
    };
    SubscribeSpec {
        queue,
        credit,
        lease,
        ..SubscribeSpec::default()
    }
}

/// Few messages are acknowledged, because only the others can reveal a loss. A rejection in a
/// dead-letter target would discard the message.
pub(super) fn settlement(random: &mut Random, is_source: bool) -> Settlement {
    match random.below(10) {
        0 => Settlement::Ack,
        1 | 2 if is_source => Settlement::Reject,
        3 | 4 => Settlement::Nack {
            requeue: !is_source || random.percent(70),
        },
        5 => Settlement::RejectAndRequeue,
        6 => Settlement::Requeue,
        _ => Settlement::Fail {
            error: Span::default(),
            retry_after_ms: random.one_in(3).then(|| random.below(500)),
        },
    }
}

pub(super) fn redrive_step(
    random: &mut Random,
    family: &Family,
    from: RedriveSource,
) -> AdminRequest {
    let step = RedriveStep {
        queue: from.queue,
        positions: from.end.saturating_sub(random.between(1, 20))..from.end,
        filter: Filter::default(),
        to: random.one_in(3).then(|| family.source.clone()),
        count: random.between(1, 8),
        permitted: family.queues().map(|it| (it.clone(), true)).collect(),
        reclassify: Reclassify::All,
        dry_run: None,
    };
    step.into_request()
}

/// Pauses a queue or a key for a time, or overrides a key's limit or weight.
pub(super) fn control(random: &mut Random, name: String) -> AdminRequest {
    let number = u32::try_from(random.below(4)).ok().filter(|it| *it > 0);
    let change = match random.below(4) {
        0 => ControlChange::Pause(Some(random.between(1, 2_000))),
        1 => ControlChange::Resume,
        2 => ControlChange::Limit(number),
        _ => ControlChange::Weight(number),
    };
    let key = random
        .pick(&[None, Some(""), Some("0"), Some("1")])
        .copied()
        .flatten()
        .map(str::to_owned);
    SetControl {
        vhost: VhostId::DEFAULT,
        name,
        key,
        changes: vec![change],
    }
    .into_request()
}

/// Starts either kind of redrive.
pub(super) fn redrive(random: &mut Random, target: String) -> AdminRequest {
    let vhost = VhostId::DEFAULT;
    let (name, count, reclassify) = (target, random.below(6), Reclassify::All);
    match random.one_in(2) {
        true => AdminRequest::Redrive {
            vhost,
            name,
            count,
            reclassify,
        },
        false => OpenRedrive { vhost, name }.into_request(),
    }
}

/// Whether a full disk has caused a refusal.
pub(super) fn is_full(reply: &AdminReply) -> bool {
    if let AdminReply::QueueDeclared(Err(it)) | AdminReply::Bound(Err(it)) = reply {
        return it.code == TopologyCode::Storage;
    }
    let of_policy = SetPolicy::from_reply(reply.clone()).and_then(Result::err);
    of_policy.is_some_and(|it| it.code == TopologyCode::Storage)
        || *reply == AdminReply::Created(Err(CreateQueueError::Storage))
        || *reply == AdminReply::Updated(Err(UpdateQueueError::Storage))
}
