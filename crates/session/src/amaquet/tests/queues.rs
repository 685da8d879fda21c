//! `queue.*` and `server.info`: the engine requests and the encoding of their replies.

use bytes::Bytes;
use tanda_model::manage::settings::ImportQueue;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, CreateQueueError, DeleteQueueError, DeliveryBatch,
    DeliveryItem, Form, GetError, Got, KeyKind, MessageId, PublishError, PublishResult,
    PublishTarget, QueueCounts, QueueDetails, QueueEvent, QueueId, QueueNotFound, QueueRequest,
    QueueSpec, RedriveError, Redriven, Request, SettleError, VhostCounts, VhostId,
};
use tanda_wire::amaquet::command::TextFields;
use tanda_wire::amaquet::{Opcode, Payload};
use tanda_wire::fila::headers::Headers;

use super::*;
use crate::amaquet::message::{Address, write_message};

const ID: &str = "00000000-05dc-0000-0000-000000000001";
const MESSAGE: MessageId = MessageId(1_500 << 80 | 1);

fn ok(result: &str) -> String {
    format!(r#"COMMAND 5 {{"ok":true,"result":{result}}}"#)
}

fn failed(code: &str, message: &str) -> String {
    format!(r#"COMMAND 5 {{"ok":false,"error":{{"code":"{code}","message":"{message}"}}}}"#)
}

/// A delivery batch of one message with this content.
pub(super) fn popped(form: Form, content: Vec<u8>) -> DeliveryBatch {
    let len = u32::try_from(content.len()).unwrap();
    let item = DeliveryItem {
        id: MESSAGE,
        form,
        at: DeliveryItem::RESOLVED,
        len,
        deliveries: 1,
        attempts: 2,
        ..DeliveryItem::default()
    };
    DeliveryBatch {
        consumer: 4,
        queue_id: QueueId(3),
        lease_expires_at: Millis(9),
        items: vec![item],
        chunks: vec![Bytes::from(content)],
        ..DeliveryBatch::default()
    }
}

/// The stored content of an Amaquet message.
pub(super) fn content(payload: &Payload<'_>, headers: &[(&'static str, &'static str)]) -> Vec<u8> {
    let headers = headers.iter().map(|(a, b)| ((*a).into(), (*b).into()));
    let mut data = Vec::new();
    let address = Address {
        exchange: "",
        key: "q",
    };
    write_message(&mut data, address, payload, &TextFields(headers.collect())).unwrap();
    data
}

impl Peer {
    /// Sends a command and checks the resulting admin request.
    fn ask_admin(&mut self, command: &str, expected: &AdminRequest) -> u32 {
        self.ask(5, command);
        self.expect_admin(expected)
    }

    fn expect_admin(&mut self, expected: &AdminRequest) -> u32 {
        let request = self.session.next_request();
        let Some(Request::Admin { reply, request }) = request else {
            panic!("{request:?}, {:?}", self.read())
        };
        assert_eq!(format!("{request:?}"), format!("{expected:?}"));
        reply.token
    }

    fn answer(&mut self, token: u32, reply: AdminReply) -> Vec<String> {
        self.admin(token, reply);
        self.read()
    }

    /// The token and rendering of the only `Get` request.
    fn get_request(&mut self) -> (u32, String) {
        let request = self.session.next_request();
        let Some(Request::Queue(reply, QueueRequest::Get(spec))) = request else {
            panic!("{request:?}")
        };
        (reply.token, format!("{:?}", spec.take))
    }

    fn got(&mut self, token: u32, result: Result<Option<DeliveryBatch>, GetError>) -> Vec<String> {
        let result = result.map(|batch| Got {
            batch,
            remaining: 0,
        });
        self.queue_event(token, QueueEvent::Got(result));
        self.read()
    }
}

fn create_one(command: &str, spec: QueueSpec) {
    let mut peer = Peer::open();
    let token = peer.ask_admin(command, &ImportQueue::of(spec).into_request());
    let created = AdminReply::Created(Ok("q1".to_owned()));
    assert_eq!(peer.answer(token, created), [ok(r#"{"queue":"a"}"#)]);
}

#[test]
fn queues_are_created() {
    let name = || "a".to_owned();
    create_one(
        r#"{"command":"queue.create","queue":"a"}"#,
        QueueSpec {
            name: name(),
            ..QueueSpec::default()
        },
    );
    let part = |kind, name: &str| tanda_model::KeyPart {
        kind,
        name: name.to_owned(),
    };
    create_one(
        r#"{"command":"queue.create","queue":"a","visibility_timeout_ms":1,"max_attempts":0,
            "backoff":"fixed","backoff_initial_ms":2,"backoff_max_ms":3,
            "ordering_key":["header:t:x","fairness_key","attribute:u"],
            "dedup_key":["idempotency_key","payload","headers"],"dedup_window_ms":4,
            "delivery_durability":"fast"}"#,
        QueueSpec {
            name: name(),
            lease_ms: 1,
            max_attempts: u32::MAX,
            backoff: Some(tanda_model::Backoff::Fixed),
            backoff_initial_ms: 2,
            backoff_max_ms: 3,
            ordering: tanda_model::Ordering::Key {
                key: vec![
                    part(KeyKind::Header, "t:x"),
                    part(KeyKind::FairnessKey, ""),
                    part(KeyKind::Attribute, "u"),
                ],
                missing: tanda_model::MissingOrderingKey::Reject,
            },
            dedup_key: Some(vec![
                part(KeyKind::IdempotencyKey, ""),
                part(KeyKind::Payload, ""),
                part(KeyKind::AllHeaders, ""),
            ]),
            dedup_window_ms: 4,
            durability: tanda_model::DeliveryDurability::Fast,
            ..QueueSpec::default()
        },
    );
}

#[test]
fn queue_creation_errors_are_reported() {
    let mut peer = Peer::open();
    peer.ask(
        5,
        r#"{"command":"queue.create","queue":"a","ordering_key":["fairness_key","payload"]}"#,
    );
    let text = "ordering_key[1] is \\\"payload\\\"; it must be \\\"header:NAME\\\", \
                \\\"fairness_key\\\" or \\\"attribute:NAME\\\"";
    assert_eq!(peer.read(), [failed("BAD_REQUEST", text)]);
    peer.ask(
        5,
        r#"{"command":"queue.create","queue":"a","dedup_key":[]}"#,
    );
    let text = "dedup_key is empty; it must be an array of key parts";
    assert_eq!(peer.read(), [failed("BAD_REQUEST", text)]);
    for (error, code, text) in [
        (
            CreateQueueError::AlreadyExists,
            "EXISTS",
            r#"the queue \"a\" or its dead-letter queue exists"#,
        ),
        (
            CreateQueueError::ReservedName,
            "BAD_REQUEST",
            r#"queue is \"a\"; the .dlq suffix is reserved for dead-letter queues"#,
        ),
        (
            CreateQueueError::InvalidSetting {
                setting: "name".to_owned(),
                problem: "too long".to_owned(),
            },
            "BAD_REQUEST",
            "queue: too long",
        ),
    ] {
        let spec = QueueSpec {
            name: "a".to_owned(),
            ..QueueSpec::default()
        };
        let request = ImportQueue::of(spec).into_request();
        let token = peer.ask_admin(r#"{"command":"queue.create","queue":"a"}"#, &request);
        let told = peer.answer(token, AdminReply::Created(Err(error)));
        assert_eq!(told, [failed(code, text)]);
    }
}

#[test]
fn pushed_messages_use_the_shared_envelope() {
    let mut peer = Peer::open();
    peer.ask(
        5,
        r#"{"command":"queue.push","queue":"q","messages":[
            {"payload":{"a": 1},"headers":{"h":"x","g":"1","h":"y"},"fairness_key":"f","weight":3,
             "delay_ms":7,"idempotency_key":"i"},
            {"payload":{"type":"text","data":"t"}},
            {"payload":{"type":"bytes","data":"AAE="}}]}"#,
    );
    let request = peer.session.next_request();
    let Some(Request::Queue(reply, QueueRequest::Publish(batch))) = request else {
        panic!("{request:?}")
    };
    assert!(batch.confirm);
    let data = &batch.data;
    let shown: Vec<String> = batch
        .items
        .iter()
        .map(|item| {
            let PublishTarget::Name(queue) = item.target else {
                panic!("{item:?}")
            };
            assert_eq!((item.form, item.transient), (Form::Amqp, false));
            let content = item.content.of(data).escape_ascii();
            let idempotency_key = item.idempotency_key.map(|key| key.text(data));
            let (queue, key) = (queue.text(data), item.fairness_key.text(data));
            let (weight, delay_ms) = (item.weight, item.delay_ms);
            format!("{queue} {key} {weight} {delay_ms} {idempotency_key:?} {content}")
        })
        .collect();
    let expected = [
        // Properties: content type (0x8000), headers (0x2000), delivery mode (0x1000).
        "q f 3 7 Some(\"i\") \\x00\\x01q\\x00\\x00\\x00(\\xb0\\x00\\x10application/json\\x00\\x\
            00\\x00\\x10\\x01gS\\x00\\x00\\x00\\x011\\x01hS\\x00\\x00\\x00\\x01y\\x02\\x00\\x0\
            0\\x00\\x08{\\\"a\\\": 1}",
        "q  0 0 None \\x00\\x01q\\x00\\x00\\x00\\x1d\\x90\\x00\\x19text/plain; charset=utf-8\\x\
            02\\x00\\x00\\x00\\x01t",
        "q  0 0 None \\x00\\x01q\\x00\\x00\\x00\\x1c\\x90\\x00\\x18application/octet-stream\\x\
            02\\x00\\x00\\x00\\x02\\x00\\x01",
    ];
    assert_eq!(shown, expected);
    peer.queue_event(
        reply.token,
        QueueEvent::Published(vec![
            PublishResult::Stored(MESSAGE),
            PublishResult::Duplicate(MESSAGE),
            PublishResult::Refused(PublishError::QueueFull),
        ]),
    );
    let told = format!(
        "{{\"messages\":[{{\"id\":\"{ID}\",\"duplicate\":false}},{{\"id\":\"{ID}\",\"duplicate\
            \":true}},{{\"error\":{{\"code\":\"OVERLOADED\",\"message\":\"the queue is full\",\
            \"retry_after_ms\":100}}}}]}}"
    );
    assert_eq!(peer.read(), [ok(&told)]);
}

#[test]
fn a_push_to_an_invalid_queue_fails_as_a_whole() {
    let push = r#"{"command":"queue.push","queue":"q","messages":[{"payload":1},{"payload":2}]}"#;
    for (error, code, text) in [
        (
            PublishError::QueueNotFound,
            "NOT_FOUND",
            r#"there is no queue \"q\""#,
        ),
        (
            PublishError::ReservedQueueName,
            "BAD_REQUEST",
            r#"queue is \"q\"; dead-letter queues take no messages"#,
        ),
    ] {
        let mut peer = Peer::open();
        peer.ask(5, push);
        let Some(Request::Queue(reply, QueueRequest::Publish(_))) = peer.session.next_request()
        else {
            panic!("no publish")
        };
        let results = vec![PublishResult::Refused(error); 2];
        let token = reply.token;
        peer.queue_event(token, QueueEvent::Published(results));
        assert_eq!(peer.read(), [failed(code, text)]);
    }
    let mut peer = Peer::open();
    let inspect = AdminRequest::InspectQueue {
        vhost: VhostId::DEFAULT,
        name: "q".to_owned(),
    };
    let nothing = r#"{"command":"queue.push","queue":"q","messages":[]}"#;
    let token = peer.ask_admin(nothing, &inspect);
    let told = peer.answer(token, inspected(QueueCounts::default()));
    assert_eq!(told, [ok(r#"{"messages":[]}"#)]);
    let long = "x".repeat(256);
    let headers = format!(r#"{{"payload":1,"headers":{{"{long}":"v"}}}}"#);
    peer.ask(
        5,
        &format!(
            r#"{{"command":"queue.push","queue":"q","messages":[{{"payload":1}},{headers}]}}"#
        ),
    );
    let text = "messages[1].headers is with a name of 256 bytes; it must be with names of at m\
        ost 255 bytes";
    assert_eq!(peer.read(), [failed("BAD_REQUEST", text)]);
    assert_eq!(peer.requests(), [""; 0]);
}

#[test]
fn amaquet_messages_are_popped_as_they_were_pushed() {
    for (payload, headers, shown, shown_headers) in [
        (
            Payload::Json("[1]".into()),
            &[("h", "x")][..],
            r#"{"type":"json","data":[1]}"#,
            r#"{"h":"x"}"#,
        ),
        (
            Payload::Text("t".into()),
            &[],
            r#"{"type":"text","data":"t"}"#,
            "{}",
        ),
        (
            Payload::Bytes(b"\0\x01"[..].into()),
            &[],
            r#"{"type":"bytes","data":"AAE="}"#,
            "{}",
        ),
    ] {
        let mut peer = Peer::open();
        peer.ask(
            5,
            r#"{"command":"queue.pop","queue":"q","max":3,"wait_ms":7,"lease_ms":8}"#,
        );
        let (token, take) = peer.get_request();
        assert_eq!(take, "Leased { max: 3, lease_ms: Some(8), wait_ms: 7 }");
        let batch = popped(Form::Amqp, content(&payload, headers));
        let told = format!(
            "{{\"messages\":[{{\"id\":\"{ID}\",\"payload\":{shown},\"headers\":{shown_headers}\
                ,\"attempts\":2,\"fairness_key\":null,\"enqueued_at\":1500,\"lease_expires_at\
                \":9}}]}}"
        );
        assert_eq!(peer.got(token, Ok(Some(batch))), [ok(&told)]);
        // The engine is notified that they were written.
        peer.pass_ms(20);
        let drained = peer.requests();
        assert!(drained[0].starts_with("Drained"), "{drained:?}");
    }
}

#[test]
fn a_message_of_fila_is_bytes_with_its_headers() {
    let mut bytes = Vec::new();
    Headers::encode_pairs(
        &mut bytes,
        [("amqp.delivery_mode", "2")].iter().map(|(a, b)| (a, b)),
    )
    .unwrap();
    bytes.extend_from_slice(b"\0\0\0\x01x");
    let mut batch = popped(Form::Fila, bytes);
    batch.lease_expires_at = Millis(0);
    batch.keys = b"key".to_vec();
    batch.items[0].fairness_key.len = 3;
    let mut peer = Peer::open();
    peer.ask(5, r#"{"command":"queue.peek","queue":"q"}"#);
    let (token, take) = peer.get_request();
    assert_eq!(take, "PeekNext { max: 1 }");
    let told = format!(
        "{{\"messages\":[{{\"id\":\"{ID}\",\"payload\":{{\"type\":\"bytes\",\"data\":\"eA==\"\
            }},\"headers\":{{\"amqp.delivery_mode\":\"2\"}},\"attempts\":2,\"fairness_key\":\"\
            key\",\"enqueued_at\":1500,\"lease_expires_at\":null}}]}}"
    );
    assert_eq!(peer.got(token, Ok(Some(batch))), [ok(&told)]);
}

#[test]
fn a_pop_is_empty_on_an_empty_queue_and_fails_on_a_missing_one() {
    let mut peer = Peer::open();
    peer.ask(5, r#"{"command":"queue.pop","queue":"q","wait_ms":9}"#);
    let (token, _) = peer.get_request();
    assert_eq!(peer.got(token, Ok(None)), [ok(r#"{"messages":[]}"#)]);
    peer.ask(5, r#"{"command":"queue.pop","queue":"q"}"#);
    let (token, _) = peer.get_request();
    let none = failed("NOT_FOUND", r#"there is no queue \"q\""#);
    assert_eq!(peer.got(token, Err(GetError::NotFound)), [none]);
    peer.ask(5, r#"{"command":"queue.pop","queue":"q","wait_ms":9}"#);
    let (token, _) = peer.get_request();
    peer.say(Opcode::Cancel, 6, r#"{"request_id":5}"#);
    assert!(peer.requests()[0].starts_with("CancelWait"));
    let told = r#"CANCEL 6 {"ok":true,"result":{"request_id":5,"cancelled":true}}"#;
    let cancelled = failed("CANCELLED", "the command was cancelled");
    assert_eq!(peer.got(token, Ok(None)), [told.to_owned(), cancelled]);
}

#[test]
fn unwritten_popped_messages_are_requeued() {
    let mut peer = Peer::open();
    peer.ask(5, r#"{"command":"queue.pop","queue":"q"}"#);
    let (token, _) = peer.get_request();
    let batch = popped(Form::Amqp, content(&Payload::Text("t".into()), &[]));
    let result = Ok(Got {
        batch: Some(batch),
        remaining: 0,
    });
    peer.queue_event(token, QueueEvent::Got(result));
    peer.session.close();
    let back = peer.requests();
    assert!(back[0].starts_with("GotUndelivered"), "{back:?}");
    assert!(back[0].contains("chunks: []"), "{back:?}");
    assert!(back[1].starts_with("Disconnect"), "{back:?}");
    assert_eq!(back.len(), 2);
}

#[test]
fn oversized_messages_are_requeued_and_the_rest_delivered() {
    let small = popped(Form::Amqp, content(&Payload::Text("t".into()), &[]));
    let mut batch = popped(
        Form::Amqp,
        content(&Payload::Text("\u{1}".repeat(12 << 20).into()), &[]),
    );
    let mut item = small.items[0];
    (item.id, item.chunk) = (MessageId(1_500 << 80 | 2), 1);
    batch.items.push(item);
    batch.chunks.extend(small.chunks);
    let mut peer = Peer::open();
    peer.ask(5, r#"{"command":"queue.pop","queue":"q","max":2}"#);
    let (token, _) = peer.get_request();
    let told = peer.got(token, Ok(Some(batch.clone())));
    assert!(
        told[0].starts_with(r#"COMMAND 5 {"ok":true"#) && told[0].len() < 300,
        "{told:?}"
    );
    assert!(told[0].contains("000000000002"), "{told:?}");
    let back = peer.requests();
    assert!(
        back[0].contains("Unsent { consumer: 4, deliveries: 1, redrives: 0 }"),
        "{back:?}"
    );
    batch.items.truncate(1);
    peer.ask(5, r#"{"command":"queue.pop","queue":"q"}"#);
    let (token, _) = peer.get_request();
    let told = peer.got(token, Ok(Some(batch)));
    assert_eq!(told, [""; 0]);
    let asked = peer.requests();
    let place = |word| asked.iter().position(|it| it.contains(word)).unwrap();
    assert!(place("Oversized") < place("GetSpec"), "{asked:?}");
}

#[test]
fn concurrent_large_reads_are_limited() {
    for read in [
        "queue.peek",
        "queue.stats",
        "set.members",
        "map.all",
        "key.scan",
    ] {
        let mut peer = Peer::open();
        for id in 10..20 {
            peer.ask(
                id,
                &format!(r#"{{"command":"{read}","queue":"q","key":"k"}}"#),
            );
        }
        assert_eq!(peer.requests().len(), 4, "{read}");
        assert_eq!(peer.read(), [""; 0], "the others wait, and are not refused");
    }
}

#[test]
fn settlements_are_answered_one_by_one() {
    for (command, settlement, lease) in [
        (r#""command":"queue.ack""#, "Ack", ""),
        (
            r#""command":"queue.nack","error":"why","retry_after_ms":6"#,
            "Fail { error: Span { start: 0, len: 3 }, retry_after_ms: Some(6) }",
            "",
        ),
        (
            r#""command":"queue.extend","extend_by_ms":6"#,
            "Extend { by_ms: 6 }",
            r#","lease_expires_at":77"#,
        ),
    ] {
        let mut peer = Peer::open();
        peer.ask(
            5,
            &format!(r#"{{{command},"queue":"q","ids":["{ID}","x","{ID}"]}}"#),
        );
        let request = peer.session.next_request();
        let Some(Request::Queue(reply, QueueRequest::Settle(batch))) = request else {
            panic!("{request:?}")
        };
        let asked: Vec<String> = batch
            .items
            .iter()
            .map(|item| {
                assert_eq!(item.id, MESSAGE);
                format!("{:?}", item.settlement)
            })
            .collect();
        assert_eq!(asked, [settlement; 2]);
        let token = reply.token;
        let results = vec![Ok(Millis(77)), Err(SettleError::MessageNotFound)];
        peer.queue_event(token, QueueEvent::Settled(results));
        let told = format!(
            "{{\"results\":[{{\"id\":\"{ID}\",\"ok\":true{lease}}},{{\"id\":\"x\",\"error\":{{\
                \"code\":\"BAD_REQUEST\",\"message\":\"it is no id of a message\"}}}},{{\"id\"\
                :\"{ID}\",\"error\":{{\"code\":\"NOT_FOUND\",\"message\":\"the message is not \
                leased from this queue\"}}}}]}}"
        );
        assert_eq!(peer.read(), [ok(&told)]);
    }
}

fn inspected(counts: QueueCounts) -> AdminReply {
    AdminReply::Inspected(Ok(QueueDetails {
        id: "q1".to_owned(),
        name: "q".to_owned(),
        dead_letter_queue: None,
        parent: None,
        config: QueueSpec::default().resolve(&tanda_model::EngineConfig::default().defaults),
        own_config: None,
        counts,
    }))
}

#[test]
fn queues_are_counted() {
    let name = || "q".to_owned();
    let counts = QueueCounts {
        depth: 1,
        in_flight: 2,
        delayed: 3,
        throttled: 4,
        unclassified: 5,
        active_consumers: 6,
        active_fairness_keys: 7,
        ..QueueCounts::default()
    };
    let inspect = AdminRequest::InspectQueue {
        vhost: VhostId::DEFAULT,
        name: name(),
    };
    let mut peer = Peer::open();
    let token = peer.ask_admin(r#"{"command":"queue.stats","queue":"q"}"#, &inspect);
    assert_eq!(peer.answer(token, inspected(counts)), [""; 0]);
    let (token, take) = peer.get_request();
    assert_eq!(take, "Oldest");
    let batch = popped(Form::Amqp, Vec::new());
    let told = "{\"depth\":1,\"in_flight\":2,\"delayed\":3,\"throttled\":4,\"unclassified\":5,\
        \"consumers\":6,\"fairness_keys\":7,\"oldest_message_age_ms\":998500}";
    assert_eq!(peer.got(token, Ok(Some(batch))), [ok(told)]);
    let none = failed("NOT_FOUND", r#"there is no queue \"q\""#);
    let token = peer.ask_admin(r#"{"command":"queue.stats","queue":"q"}"#, &inspect);
    let told = peer.answer(token, AdminReply::Inspected(Err(QueueNotFound)));
    assert_eq!(told, [none]);
}

#[test]
fn queues_are_deleted() {
    let mut peer = Peer::open();
    let name = "q".to_owned();
    let delete = AdminRequest::DeleteQueue {
        vhost: VhostId::DEFAULT,
        name,
    };
    let command = r#"{"command":"queue.delete","queue":"q"}"#;
    let text = r#"queue is \"q\"; a dead-letter queue is deleted with its queue"#;
    for (result, told) in [
        (Ok(()), ok(r#"{"deleted":true}"#)),
        (Err(DeleteQueueError::NotFound), ok(r#"{"deleted":false}"#)),
        (
            Err(DeleteQueueError::ReservedName),
            failed("BAD_REQUEST", text),
        ),
    ] {
        let token = peer.ask_admin(command, &delete);
        assert_eq!(peer.answer(token, AdminReply::Deleted(result)), [told]);
    }
}

#[test]
fn dead_letters_are_redriven() {
    let mut peer = Peer::open();
    let name = || "q".to_owned();
    let counts = QueueCounts {
        depth: 1,
        in_flight: 2,
        ..QueueCounts::default()
    };
    let inspect = AdminRequest::InspectQueue {
        vhost: VhostId::DEFAULT,
        name: name(),
    };
    let redrive = AdminRequest::Redrive {
        vhost: VhostId::DEFAULT,
        name: name(),
        count: 2,
        reclassify: tanda_model::Reclassify::All,
    };
    let command = r#"{"command":"queue.redrive","queue":"q","count":2}"#;
    let token = peer.ask_admin(command, &redrive);
    let done = Redriven {
        redriven: 2,
        ..Redriven::default()
    };
    assert_eq!(peer.answer(token, AdminReply::Redriven(Ok(done))), [""; 0]);
    let token = peer.expect_admin(&inspect);
    let told = ok(r#"{"redriven":2,"left":3}"#);
    assert_eq!(peer.answer(token, inspected(counts)), [told]);
    let text = r#"queue is \"q\"; it must be a dead-letter queue"#;
    for (error, told) in [
        (
            RedriveError::NotDeadLetterQueue,
            failed("BAD_REQUEST", text),
        ),
        (
            RedriveError::NotFound,
            failed("NOT_FOUND", r#"there is no queue \"q\""#),
        ),
    ] {
        let token = peer.ask_admin(command, &redrive);
        assert_eq!(peer.answer(token, AdminReply::Redriven(Err(error))), [told]);
    }
}

#[test]
fn server_info_is_reported() {
    let mut peer = Peer::open();
    let vhost = VhostId::DEFAULT;
    let token = peer.ask_admin(
        r#"{"command":"server.info"}"#,
        &AdminRequest::CountVhost { vhost },
    );
    let counts = VhostCounts { keys: 1, queues: 2 };
    let told = "{\"version\":\"0.1.0\",\"uptime_ms\":5000,\"keys\":1,\"connections\":3,\"memor\
        y_bytes\":1048576,\"queues\":2}";
    assert_eq!(
        peer.answer(token, AdminReply::VhostCounts(counts)),
        [ok(told)]
    );
    // A reply of the wrong type.
    let token = peer.ask_admin(
        r#"{"command":"server.info"}"#,
        &AdminRequest::CountVhost { vhost },
    );
    let told = failed(
        "INTERNAL",
        "internal error: unexpected reply from the engine",
    );
    assert_eq!(peer.answer(token, AdminReply::RebalancingSet), [told]);
}

#[test]
fn a_large_payload_of_any_type_is_not_copied_into_the_connection() {
    let body = crate::test_replies::large_body();
    let text = String::from_utf8(body.clone()).unwrap();
    let json = format!("[\"{}\"]", "x".repeat(body.len()));
    for payload in [
        Payload::Bytes(body.into()),
        Payload::Text(text.into()),
        Payload::Json(json.into()),
    ] {
        let mut peer = Peer::open();
        peer.ask(5, r#"{"command":"queue.pop","queue":"q"}"#);
        let (token, _) = peer.get_request();
        let (batch, remaining) = (Some(popped(Form::Amqp, content(&payload, &[]))), 0);
        peer.queue_event(token, QueueEvent::Got(Ok(Got { batch, remaining })));
        assert!(peer.session.held_bytes() < 1_000);
        let mut field = br#""payload":"#.to_vec();
        payload.write(&mut tanda_wire::amaquet::json::Writer::new(&mut field));
        let field = String::from_utf8(field).unwrap() + r#","headers":{}"#;
        assert!(peer.read()[0].contains(&field));
    }
}
