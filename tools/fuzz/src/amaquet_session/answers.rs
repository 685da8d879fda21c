//! Engine events for an Amaquet session: correct, wrong and unsolicited.

use bytes::Bytes;
use tanda_model::{
    AdminReply, AdminRequest, Datum, DatumForm, Event, Form, GetError, Got, KeyType, KvError,
    KvInput, KvReply, MessageId, Millis, PublishError, PublishResult, QueueEvent, QueueNotFound,
    QueueRequest, Redriven, Request, SettleError, TopologyCode, TopologyError, VersionedDatum,
    VhostCounts, VhostId, WatchEvent, WatchRequest, WatchedMessage,
};

use crate::answers::deliveries;
use crate::script::Script;

fn text(script: &mut Script<'_>) -> String {
    String::from_utf8_lossy(script.short()).into_owned()
}

fn datum(script: &mut Script<'_>) -> Datum {
    // JSON and text were validated when they were stored.
    match script.byte() % 3 {
        0 => Datum::new(DatumForm::Json, b"{\"a\":[1]}"),
        1 => Datum::new(DatumForm::Text, text(script).as_bytes()),
        _ => Datum::new(DatumForm::Bytes, script.short()),
    }
}

fn versioned(script: &mut Script<'_>) -> VersionedDatum {
    VersionedDatum {
        value: datum(script),
        version: script.u64(),
    }
}

fn key_answer(script: &mut Script<'_>) -> KvReply {
    let name = |script: &mut Script<'_>| text(script).into_boxed_str();
    match script.byte() % 20 {
        0 => KvReply::Bool(true),
        1 => KvReply::Kind(KeyType::Map),
        2 => KvReply::ExpiresAt(Millis(script.u64())),
        3 => KvReply::TtlMs(None),
        4 => KvReply::Scanned {
            keys: vec![name(script), name(script)],
            cursor: Some(name(script)),
        },
        5 => KvReply::Version(script.u64()),
        6 => KvReply::Value(versioned(script)),
        7 => KvReply::Values(vec![Some(versioned(script)), None]),
        8 => KvReply::Swapped {
            previous: Some(datum(script)),
            version: 7,
        },
        9 => KvReply::Integer(i64::MIN),
        10 => KvReply::Datum(datum(script)),
        11 => KvReply::Fields(vec![(name(script), datum(script))]),
        12 => KvReply::Count(script.u64()),
        13 => KvReply::Items(vec![datum(script), datum(script)]),
        14 => KvReply::Members(vec![name(script)]),
        15 => KvReply::Score(f64::from_bits(script.u64())),
        16 => KvReply::Ranked(vec![(name(script), -0.5)]),
        17 => KvReply::Locked {
            key: name(script),
            token: 5,
            expires_at: Millis(9),
            waited: false,
        },
        _ => KvReply::Locked {
            key: name(script),
            token: 6,
            expires_at: Millis(9),
            waited: true,
        },
    }
}

fn key_error(script: &mut Script<'_>) -> KvError {
    let found = KeyType::Lock;
    match script.byte() % 16 {
        0 => KvError::NotFound,
        1 => KvError::WrongType { found },
        2 => KvError::Exists,
        3 => KvError::VersionConflict { found: 1 },
        4 => KvError::Overflow { value: 1 },
        5 => KvError::Held { until: Millis(1) },
        6 => KvError::StaleToken,
        7 => KvError::TimedOut,
        8 => KvError::AnswerTooLarge { bytes_max: 1 },
        9 => KvError::BadCursor,
        10 => KvError::VhostNotFound,
        11 => KvError::TooManyKeys { max: 1 },
        12 => KvError::Storage,
        _ => KvError::Cancelled,
    }
}

fn keys(script: &mut Script<'_>, token: u32) -> Event {
    let result = if script.byte() < 180 {
        Ok(key_answer(script))
    } else {
        Err(key_error(script))
    };
    Event::Kv {
        token,
        vhost: VhostId::DEFAULT,
        result,
    }
}

fn topology(script: &mut Script<'_>) -> TopologyError {
    const CODES: [TopologyCode; 5] = [
        TopologyCode::NotFound,
        TopologyCode::WrongType,
        TopologyCode::AccessRefused,
        TopologyCode::Storage,
        TopologyCode::Internal,
    ];
    let code = CODES.get(script.pick(CODES.len())).copied();
    TopologyError {
        code: code.unwrap_or(TopologyCode::NotFound),
        text: format!("no {}", text(script)),
    }
}

fn admin_reply(script: &mut Script<'_>, request: Option<&AdminRequest>) -> AdminReply {
    if let Some(AdminRequest::OpenVhost { .. }) = request {
        return AdminReply::Vhost(if script.byte() < 200 {
            Ok(VhostId(3))
        } else {
            Err(topology(script))
        });
    }
    match script.byte() % 8 {
        0 => AdminReply::Created(Ok("q1".to_owned())),
        1 => AdminReply::Inspected(Err(QueueNotFound)),
        2 => AdminReply::Deleted(Ok(())),
        3 => AdminReply::Redriven(Ok(Redriven::default())),
        4 => AdminReply::Channels(Ok(vec![text(script)])),
        5 => AdminReply::Channels(Err(topology(script))),
        6 => AdminReply::VhostCounts(VhostCounts::default()),
        _ => AdminReply::RebalancingSet,
    }
}

fn published(script: &mut Script<'_>, count: usize) -> Vec<PublishResult> {
    let count = if script.byte() == 0 { count + 1 } else { count };
    let any = |script: &mut Script<'_>| match script.byte() % 8 {
        0 => PublishResult::Unroutable,
        1 => PublishResult::Refused(PublishError::QueueFull),
        2 => PublishResult::Refused(PublishError::QueueNotFound),
        3 => PublishResult::Refused(PublishError::ExchangeNotTopic),
        4 => PublishResult::Duplicate(MessageId(1)),
        5 => PublishResult::Sent { receivers: 3 },
        _ => PublishResult::Stored(MessageId(1)),
    };
    (0..count).map(|_| any(script)).collect()
}

fn got(script: &mut Script<'_>, token: u32) -> Event {
    let result = match script.byte() {
        0..=20 => Err(GetError::NotFound),
        21..=70 => Ok(Got::default()),
        how => {
            let count = 1 + script.pick(4);
            let mut batch = deliveries(script, count);
            batch.lease_expires_at = Millis(u64::from(how & 1));
            Ok(Got {
                batch: Some(batch),
                remaining: 1,
            })
        }
    };
    Event::Queue(token, QueueEvent::Got(result))
}

/// Generates a response, if the request has one.
pub(super) fn answer(script: &mut Script<'_>, request: &Request) -> Option<Event> {
    let event = if let Request::Kv(reply, KvInput::Command(_)) = request {
        keys(script, reply.token)
    } else if let Request::Queue(reply, QueueRequest::Publish(batch)) = request {
        let token = reply.token;
        let results = published(script, batch.items.len());
        Event::Queue(token, QueueEvent::Published(results))
    } else if let Request::Queue(reply, QueueRequest::Get(_)) = request {
        got(script, reply.token)
    } else if let Request::Queue(reply, QueueRequest::Settle(batch)) = request {
        let any = |script: &mut Script<'_>| match script.byte() {
            0..=100 => Err(SettleError::MessageNotFound),
            _ => Ok(Millis(7)),
        };
        let results = batch.items.iter().map(|_| any(script)).collect();
        let token = reply.token;
        Event::Queue(token, QueueEvent::Settled(results))
    } else if let Request::Admin { reply, request } = request {
        let token = reply.token;
        let reply = Box::new(admin_reply(script, Some(request)));
        Event::Admin { token, reply }
    } else if let Request::Watch(sub, WatchRequest::Start(_)) = request {
        let result = match script.byte() {
            0..=200 => Ok(()),
            _ => Err(topology(script)),
        };
        let token = sub.token;
        Event::Watch(token, WatchEvent::Started(result))
    } else {
        return None;
    };
    Some(event)
}

/// Any event for a token.
pub(super) fn any(script: &mut Script<'_>, token: u32) -> Event {
    match script.byte() % 8 {
        0 => keys(script, token),
        1 => got(script, token),
        2 => {
            let results = published(script, 1);
            Event::Queue(token, QueueEvent::Published(results))
        }
        3 => {
            let reply = Box::new(admin_reply(script, None));
            Event::Admin { token, reply }
        }
        4 => Event::Watch(token, WatchEvent::Ended),
        5 => Event::Queue(token, QueueEvent::Settled(vec![Ok(Millis(1))])),
        6 => Event::Watch(token, WatchEvent::Started(Err(topology(script)))),
        _ => Event::StorageFailed { token },
    }
}

/// A message for a subscription.
pub(super) fn watched(script: &mut Script<'_>) -> WatchedMessage {
    const FORMS: [Form; 3] = [Form::Amqp, Form::Fila, Form::Fire];
    let content = if script.byte() < 128 {
        Bytes::from_static(b"\x02ex\x03key\0\0\0\x02\0\0\0\0\0\x04body")
    } else {
        Bytes::copy_from_slice(script.short())
    };
    let form = FORMS.get(script.pick(FORMS.len())).copied();
    WatchedMessage {
        content,
        form: form.unwrap_or_default(),
        channel: text(script).into(),
        published_at: Millis(script.u64()),
        dropped: u64::from(script.byte()),
    }
}
