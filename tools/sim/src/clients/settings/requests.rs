//! Generates the requests that move the messages of the settings workload.

use core::ops::Range;

use tanda_model::manage::browse::{Filter, OpenRedrive, RedriveSource, RedriveStep};
use tanda_model::manage::policy::SetPolicy;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, CreateQueueError, Event, Form, GetSpec, LeaseMode, Millis,
    Outcome, PublishBatch, PublishItem, PublishTarget, Reclassify, Settlement, Span, SubscribeSpec,
    Take, TopologyCode, UpdateQueueError, VhostId,
};
use tanda_wire::amqp::{PropertyValues, ShortStr, Table, TableWriter, Value};
use tanda_wire::fila::enqueue::encode_content;

use crate::history::jobs::{Published, idempotency_key};
use crate::history::settings::FamilyHistory;
use crate::history::{GROUP_HEADER, TAG_HEADER};
use crate::random::Random;
use crate::settings::{DUE_HEADER, EXCHANGE, Family, PRIORITY_HEADER, TTL_HEADER};
use crate::world::EPOCH;

const DAY_MS: u64 = 86_400_000;
/// Longer than any run, so that only a release ends it.
pub(super) const LONG_DELAY_MS: u64 = 30 * DAY_MS;

/// Publishes as Fila or AMQP would, and sometimes through the binding of a dead-letter target.
pub(super) fn publish(
    random: &mut Random,
    history: &mut FamilyHistory,
    tags: Range<u64>,
    now: Millis,
) -> PublishBatch {
    let family = &history.family;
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
        let headers = headers(random, tag, now);
        let (payload, start) = (format!("{tag:<0$}", random.length(150)), data.len());
        if form == Form::Fila {
            encode_fila(&mut data, &headers, payload.as_bytes());
        } else {
            encode_amqp(&mut data, address, &headers, payload.as_bytes());
        }
        let key = random
            .pick(&["", "", "0", "1"])
            .copied()
            .unwrap_or_default();
        let group = headers
            .into_iter()
            .find(|it| it.0 == GROUP_HEADER)
            .map(|it| it.1);
        history.jobs.published.insert(
            tag,
            Published {
                id: None,
                group,
                fairness_key: key.to_owned(),
            },
        );
        PublishItem {
            target,
            form,
            content: span(start..data.len()),
            fairness_key: append(&mut data, key),
            idempotency_key: idempotency_key(tag).map(|it| append(&mut data, &it)),
            delay_ms: delay_ms(random),
            ..PublishItem::default()
        }
    });
    PublishBatch {
        items: items.collect(),
        data: data.into(),
        ..PublishBatch::default()
    }
}

pub(crate) fn headers(random: &mut Random, tag: u64, now: Millis) -> Vec<(&'static str, String)> {
    let mut headers = vec![(TAG_HEADER, tag.to_string())];
    for (name, percent, bound) in [
        (GROUP_HEADER, 90, 3),
        (PRIORITY_HEADER, 50, 9),
        (TTL_HEADER, 50, 3_000),
    ] {
        if random.percent(percent) {
            headers.push((name, random.below(bound).to_string()));
        }
    }
    if random.one_in(4) {
        headers.push((DUE_HEADER, due_header(random, now).0));
    }
    headers
}

/// A value of [`DUE_HEADER`], with its time if it is valid.
pub(crate) fn due_header(random: &mut Random, now: Millis) -> (String, Option<Millis>) {
    const INVALID: [&str; 5] = [
        "",
        "null",
        "soon",
        "2100-13-01T00:00:00",
        "4102444800000000",
    ];
    const ZONES: [(&str, u64); 5] = [
        ("Z", 0),
        ("", 0),
        ("-0100", 1),
        ("-03:00", 3),
        ("-05:00[America/New_York]", 5),
    ];
    let at = now.0 - 500 + random.below(4_000);
    match random.below(4) {
        0 => (
            random
                .pick(&INVALID)
                .copied()
                .unwrap_or_default()
                .to_owned(),
            None,
        ),
        // Every run begins on this day, and most end on it.
        1 if at / DAY_MS == EPOCH.0 / DAY_MS => {
            let (hour, minute, ms) = (at / 3_600_000 % 24, at / 60_000 % 60, at % 60_000);
            let (zone, behind_hours) = random.pick(&ZONES).copied().unwrap_or_default();
            let text = format!(
                "2023-11-14T{:02}:{minute:02}:{:02}.{:03}{zone}",
                hour - behind_hours,
                ms / 1_000,
                ms % 1_000
            );
            (text, Some(Millis(at)))
        }
        _ => (at.to_string(), Some(Millis(at))),
    }
}

pub(crate) fn delay_ms(random: &mut Random) -> u64 {
    match random.below(16) {
        0 => LONG_DELAY_MS,
        1 | 2 => random.below(2_000),
        _ => 0,
    }
}

pub(crate) fn append(out: &mut Vec<u8>, text: &str) -> Span {
    out.extend(text.bytes());
    span(out.len() - text.len()..out.len())
}

pub(crate) fn encode_fila(out: &mut Vec<u8>, headers: &[(&str, String)], payload: &[u8]) {
    let encoded = encode_content(out, headers.iter().map(|it| (it.0, &it.1)), payload);
    debug_assert!(encoded.is_ok(), "the simulator's messages are small");
}

pub(crate) fn encode_amqp(
    out: &mut Vec<u8>,
    address: [&str; 2],
    headers: &[(&str, String)],
    payload: &[u8],
) {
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

pub(crate) fn span(range: Range<usize>) -> Span {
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

pub(super) fn get(random: &mut Random, queue: String) -> GetSpec {
    let take = match random.one_in(2) {
        true => Take::default(),
        false => Take::Leased {
            max: 3,
            lease_ms: None,
            wait_ms: 0,
        },
    };
    GetSpec {
        queue,
        take,
        ..GetSpec::default()
    }
}

/// Few messages are acknowledged, because only the others can reveal a loss. A rejection in a
/// dead-letter target would discard the message.
pub(crate) fn settlement(random: &mut Random, is_source: bool) -> Settlement {
    match random.below(11) {
        0 => Settlement::Ack,
        1 if is_source => Settlement::Reject,
        2 if is_source => Settlement::Abandon {
            error: Span::default(),
        },
        3 | 4 => Settlement::Nack {
            requeue: !is_source || random.percent(70),
        },
        5 => Settlement::RejectAndRequeue,
        6 => Settlement::Requeue,
        7 => Settlement::Postpone {
            error: Span::default(),
            delay_ms: random.between(1, 1_500),
            cools_key: random.one_in(2),
        },
        _ => Settlement::Fail {
            error: Span::default(),
            retry_after_ms: random.one_in(3).then(|| random.below(500)),
        },
    }
}

pub(crate) fn redrive_step(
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

pub(crate) const fn was_not_executed(event: &Event) -> bool {
    matches!(
        event,
        Event::Unavailable {
            outcome: Outcome::NotExecuted,
            ..
        }
    )
}

/// Whether the values of an update have caused a refusal.
pub(crate) const fn is_invalid(reply: &AdminReply) -> bool {
    matches!(
        reply,
        AdminReply::Updated(Err(UpdateQueueError::InvalidSetting { .. }
            | UpdateQueueError::SourceOnly { .. }
            | UpdateQueueError::Exclusive))
    )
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
