//! Deliveries and `basic.get`.

use tanda_model::{
    ConnRequest, Form, FrameLimit, GetError, Got, MessageId, QueueEvent, QueueRequest, Request,
    SettleBatch, SettleItem, Settlement, SubRequest, Take,
};
use tanda_wire::amqp::{
    Properties, Property, PropertyValues, Table, TableWriter, Value, basic, channel,
};
use tanda_wire::firemq::{self, Props, RawMap, writer::MapWriter};
use tanda_wire::mapping::FireMessage;

use super::{
    AmqpConfig, Peer, TUNE_OK, basic_ack, deliveries, deliveries_of, envelope, frame, id, line,
    short, topology_error,
};
use crate::Session;
use tanda_model::TopologyCode;

fn deliver(
    delivery_tag: u64,
    redelivered: bool,
    exchange: &'static str,
    key: &'static str,
) -> String {
    let deliver = basic::Deliver {
        consumer_tag: short("c"),
        delivery_tag,
        redelivered,
        exchange: short(exchange),
        routing_key: short(key),
    };
    line(1, deliver)
}

#[test]
fn deliveries_are_method_header_and_bodies() {
    let mut peer = Peer::open();
    let token = peer.consume_q();
    let contents = [
        envelope("ex", "key", &[0x10, 0, 2], b"first"),
        envelope("", "q", &[0, 0], b""),
    ];
    let mut batch = deliveries_of(1, Form::Amqp, &contents);
    batch.items[1].deliveries = 2;
    peer.queue_event(token, QueueEvent::Delivery(batch));
    let expected = [
        deliver(1, false, "ex", "key"),
        "1 header 5 \\x10\\x00\\x02".to_owned(),
        "1 body first".to_owned(),
        deliver(2, true, "", "q"),
        // An empty body has no body frame.
        "1 header 0 \\x00\\x00".to_owned(),
    ];
    assert_eq!(peer.lines(), expected);
}

#[test]
fn a_body_is_split_by_the_negotiated_frame_size() {
    let mut peer = Peer::open();
    let token = peer.consume_q();
    let body = vec![b'y'; 300_000];
    let batch = deliveries_of(1, Form::Amqp, &[envelope("", "q", &[0, 0], &body)]);
    peer.queue_event(token, QueueEvent::Delivery(batch));
    let bytes = peer.bytes();
    let mut sizes = Vec::new();
    let mut rest = &bytes[..];
    let mut joined = Vec::new();
    while let Ok(tanda_wire::amqp::Split::Frame(frame)) =
        tanda_wire::amqp::split_frame(rest, 131_072)
    {
        if frame.frame_type == tanda_wire::amqp::FrameType::Body {
            sizes.push(frame.consumed());
            joined.extend_from_slice(frame.payload);
        }
        rest = &rest[frame.consumed()..];
    }
    assert!(rest.is_empty());
    assert_eq!(sizes, [131_072, 131_072, 300_000 - 2 * 131_064 + 8]);
    assert_eq!(joined, body);
}

#[test]
fn written_bytes_are_reported_and_undeliverable_messages_requeued() {
    let mut peer = Peer::open();
    let token = peer.consume_q();
    let batch = deliveries(1, 2);
    let weight = batch.budget_bytes();
    peer.queue_event(token, QueueEvent::Delivery(batch));
    assert!(peer.all_requests().is_empty());
    peer.bytes();
    assert_eq!(peer.session.next_deadline(), Some(peer.now.after_ms(20)));
    peer.pass_ms(20);
    let requests = peer.all_requests();
    assert!(
        matches!(requests[..], [Request::Conn(_, ConnRequest::Drained(bytes))] if bytes == weight),
        "{requests:?}"
    );
    peer.queue_event(token + 1, QueueEvent::Delivery(deliveries(8, 1)));
    assert_eq!(peer.bytes(), b"");
    let (_, batch) = peer.settled();
    assert_eq!(batch.items[0].id, id(8));
}

fn get(no_ack: bool) -> basic::Get<'static> {
    basic::Get {
        queue: short("q"),
        no_ack,
    }
}

fn got(peer: &mut Peer, result: Result<Got, GetError>) {
    let (token, spec) = peer.get_request();
    assert_eq!(spec.queue, "q");
    peer.queue_event(token, QueueEvent::Got(result));
}

#[test]
fn get_replies_with_get_ok_or_get_empty() {
    let mut peer = Peer::open();
    peer.say(1, get(false));
    let one = Got {
        batch: Some(deliveries(1, 1)),
        remaining: 4,
    };
    got(&mut peer, Ok(one));
    let get_ok = basic::GetOk {
        delivery_tag: 1,
        redelivered: false,
        exchange: short("ex"),
        routing_key: short("key"),
        message_count: 4,
    };
    let expected = [
        line(1, get_ok),
        "1 header 4 \\x00\\x00".to_owned(),
        "1 body body".to_owned(),
    ];
    assert_eq!(peer.lines(), expected);
    peer.say(1, get(false));
    got(&mut peer, Ok(Got::default()));
    // The reserved short string is present but empty.
    assert_eq!(peer.bytes(), b"\x01\0\x01\0\0\0\x05\0\x3C\0\x48\0\xCE");
    // A get is acked like a delivery, but returns no credit.
    peer.say(1, basic_ack(1, false));
    let requests = peer.requests();
    assert!(
        matches!(requests[..], [Request::Queue(_, QueueRequest::Settle(_))]),
        "{requests:?}"
    );
    peer.say(1, get(true));
    let one = Got {
        batch: Some(deliveries(2, 1)),
        remaining: 0,
    };
    got(&mut peer, Ok(one));
    assert_eq!(peer.lines().len(), 3);
    peer.say(1, basic_ack(2, false));
    let text = "PRECONDITION_FAILED - unknown delivery tag 2";
    peer.expect_channel_close(1, 406, text, (60, 80));
    assert_eq!(
        frame(1, channel::OpenOk {}),
        b"\x01\0\x01\0\0\0\x08\0\x14\0\x0B\0\0\0\0\xCE"
    );
}

#[test]
fn a_get_from_a_missing_or_locked_queue_is_rejected() {
    let mut peer = Peer::open();
    peer.say(1, get(false));
    got(&mut peer, Err(GetError::NotFound));
    peer.expect_channel_close(1, 404, "NOT_FOUND - no queue 'q' in vhost '/'", (60, 70));
    peer.say(1, get(false));
    let locked: Result<Got, _> = topology_error(TopologyCode::ResourceLocked, "locked");
    got(&mut peer, locked.map_err(GetError::Topology));
    peer.expect_channel_close(1, 405, "RESOURCE_LOCKED - locked", (60, 70));
}

#[test]
fn unacked_messages_per_channel_are_bounded() {
    let config = AmqpConfig {
        unacked_max: 2,
        ..AmqpConfig::default()
    };
    let mut peer = Peer::open_with(config);
    peer.open_channel(1);
    let token = peer.consume_q();
    peer.deliver(token, 2);
    peer.say(1, get(false));
    let text = "PRECONDITION_FAILED - the channel holds 2 unacknowledged messages";
    peer.expect_channel_close(1, 406, text, (60, 70));
}

/// The properties of the only delivery of this message.
fn delivered(form: Form, content: Vec<u8>) -> (String, Vec<String>) {
    let mut peer = Peer::open();
    let token = peer.consume_q();
    let batch = deliveries_of(1, form, &[content]);
    peer.queue_event(token, QueueEvent::Delivery(batch));
    let bytes = peer.bytes();
    let lines = super::shown(&bytes);
    let mut rest = &bytes[..];
    let mut shown = String::new();
    while let Ok(tanda_wire::amqp::Split::Frame(frame)) =
        tanda_wire::amqp::split_frame(rest, 131_072)
    {
        if frame.frame_type == tanda_wire::amqp::FrameType::Header {
            let header = tanda_wire::amqp::ContentHeader::decode(frame.payload).unwrap();
            let PropertyValues {
                delivery_mode,
                message_id,
                timestamp,
                content_type,
                ..
            } = header.properties.values();
            shown = format!("{delivery_mode:?} {message_id:?} {timestamp:?} {content_type:?}");
            for entry in header.properties.headers().unwrap_or_default() {
                let entry = entry.unwrap();
                shown.push_str(&format!(
                    " {}={:?}",
                    entry.key,
                    entry.raw_value.escape_ascii().to_string()
                ));
            }
        }
        rest = &rest[frame.consumed()..];
    }
    (shown, lines)
}

#[test]
fn a_fila_message_has_the_default_exchange_and_string_headers() {
    let mut content = b"\0\x01\0\x01h\0\x02vv".to_vec();
    content.extend_from_slice(b"\0\0\0\x03abc");
    let (properties, lines) = delivered(Form::Fila, content);
    assert_eq!(lines[0], deliver(1, false, "", "q"));
    assert_eq!(lines[2], "1 body abc");
    let expected = "Some(2) Some(\"00000000-05dc-0000-0000-000000000001\") Some(1) None \
                    h=\"S\\\\x00\\\\x00\\\\x00\\\\x02vv\"";
    assert_eq!(properties, expected);
}

#[test]
fn a_firemq_message_keeps_its_exchange_key_and_mapped_properties() {
    let mut props = Vec::new();
    let properties = firemq::Properties {
        content_type: "text/plain",
        ..firemq::Properties::default()
    };
    properties.encode(&mut props);
    let mut headers = Vec::new();
    let mut map = MapWriter::begin(&mut headers);
    map.entry("h", &firemq::Value::Str("vv"));
    map.finish();
    for (persistent, mode) in [(true, "Some(2)"), (false, "None")] {
        let message = FireMessage {
            persistent,
            props: Props::decode(&props).unwrap(),
            headers: RawMap::decode(&headers).unwrap(),
        };
        let mut all = Vec::new();
        message.encode(&mut all);
        let (properties, lines) = delivered(Form::Fire, envelope("ex", "key", &all, b"abc"));
        assert_eq!(lines[0], deliver(1, false, "ex", "key"));
        assert_eq!(lines[2], "1 body abc");
        let rest = "None None Some(\"text/plain\") h=\"S\\\\x00\\\\x00\\\\x00\\\\x02vv\"";
        assert_eq!(properties, format!("{mode} {rest}"));
    }
}

/// The ids that a settlement batch returns as oversized for `limit`.
fn oversized(batch: &SettleBatch, limit: FrameLimit) -> Vec<MessageId> {
    let is_oversized = |item: &&SettleItem| {
        let settlement = item.settlement;
        matches!(settlement, Settlement::Oversized { frame_limit, .. } if frame_limit == limit)
    };
    batch
        .items
        .iter()
        .filter(is_oversized)
        .map(|it| it.id)
        .collect()
}

#[test]
fn a_message_with_oversized_headers_is_left_for_other_consumers() {
    let mut content = b"\0\x03".to_vec();
    for name in ["a", "b", "c"] {
        content.extend_from_slice(b"\0\x01");
        content.extend_from_slice(name.as_bytes());
        content.extend_from_slice(&60_000_u16.to_be_bytes());
        content.extend_from_slice(&vec![b'z'; 60_000]);
    }
    content.extend_from_slice(b"\0\0\0\x03abc");
    let mut peer = Peer::open();
    let token = peer.consume_q();
    let batch = deliveries_of(1, Form::Fila, &[content]);
    peer.queue_event(token, QueueEvent::Delivery(batch));
    assert_eq!(peer.lines(), [""; 0]);
    let (_, batch) = peer.settled();
    assert_eq!(oversized(&batch, FrameLimit::Amqp(131_072)), [id(1)]);
}

/// Properties with a content type and these headers.
fn with_headers(write: impl FnOnce(&mut TableWriter<'_>)) -> Vec<u8> {
    let mut headers = Vec::new();
    write(&mut TableWriter::new(&mut headers));
    let set = [
        Property::ContentType(short("t")),
        Property::Headers(Table::new(&headers).unwrap()),
    ];
    let mut properties = Vec::new();
    Properties::EMPTY.edited(&mut properties, &set, &[]);
    properties
}

const SMALLEST: FrameLimit = FrameLimit::Amqp(4096);

/// A peer with the smallest frames.
fn with_small_frames() -> Peer {
    let mut peer = Peer::tuned(tanda_wire::amqp::connection::TuneOk {
        frame_max: 4096,
        ..TUNE_OK
    });
    peer.open_channel(1);
    peer
}

/// A message whose properties have the given size.
fn of_properties(bytes: usize) -> Vec<u8> {
    let of_text = |text: &str| {
        with_headers(|out| {
            out.value(short("x-death"), &Value::text(text));
        })
    };
    let properties = of_text(&"d".repeat(bytes - of_text("").len()));
    assert_eq!(properties.len(), bytes);
    envelope("", "q", &properties, b"x")
}

#[test]
fn headers_over_a_clients_frame_max_are_not_delivered_to_it() {
    let mut peer = with_small_frames();
    let token = peer.consume_q();
    // The frame adds 8 bytes and the content header 12.
    let contents = [4076, 4077, 200].map(of_properties);
    let batch = deliveries_of(1, Form::Amqp, &contents);
    peer.queue_event(token, QueueEvent::Delivery(batch));
    let lines = peer.lines();
    let methods: Vec<_> = lines.iter().step_by(3).map(String::as_str).collect();
    let expected = [deliver(1, false, "", "q"), deliver(2, false, "", "q")];
    assert_eq!(methods, expected);
    let requests = peer.requests();
    let [
        Request::Queue(_, QueueRequest::Settle(batch)),
        Request::Sub(_, SubRequest::Grant(1)),
    ] = &requests[..]
    else {
        panic!("{requests:?}")
    };
    assert_eq!(oversized(batch, SMALLEST), [id(2)]);
    assert_eq!(batch.items.len(), 1);
}

#[test]
fn headers_added_on_delivery_count_against_frame_max() {
    let mut peer = with_small_frames();
    let token = peer.consume_q();
    let mut batch = deliveries_of(1, Form::Amqp, &[of_properties(4076)]);
    batch.delivery_count = tanda_model::DeliveryCount::Requeues;
    batch.items[0].deliveries = 2;
    peer.queue_event(token, QueueEvent::Delivery(batch));
    assert_eq!(peer.lines(), [""; 0]);
    let (_, batch) = peer.settled();
    assert_eq!(oversized(&batch, SMALLEST), [id(1)]);
}

#[test]
fn get_skips_messages_over_frame_max() {
    for no_ack in [false, true] {
        let mut peer = with_small_frames();
        let get = basic::Get {
            queue: short("q"),
            no_ack,
        };
        peer.say(1, get);
        let Request::Queue(reply, QueueRequest::Get(_)) = peer.request() else {
            panic!("no get");
        };
        let mut batch = deliveries_of(1, Form::Amqp, &[of_properties(4077)]);
        batch.items[0].is_leased = true;
        let result = Ok(Got {
            batch: Some(batch),
            remaining: 1,
        });
        let token = reply.token;
        peer.queue_event(token, QueueEvent::Got(result));
        assert_eq!(peer.lines(), [""; 0]);
        let requests = peer.requests();
        let [
            Request::Queue(_, QueueRequest::Settle(batch)),
            Request::Queue(reply, QueueRequest::Get(spec)),
        ] = &requests[..]
        else {
            panic!("{requests:?}")
        };
        assert_eq!(oversized(batch, SMALLEST), [id(1)]);
        assert_eq!(spec.frame_limit, SMALLEST);
        assert_eq!(spec.take == Take::NoAck, no_ack);
        let token = reply.token;
        let result = Ok(Got::default());
        peer.queue_event(token, QueueEvent::Got(result));
        assert_eq!(peer.lines().len(), 1);
    }
}

#[test]
fn the_session_settles_possibly_oversized_no_ack_deliveries() {
    let mut peer = with_small_frames();
    let consume = basic::Consume {
        queue: short("q"),
        consumer_tag: short("c"),
        no_ack: true,
        ..basic::Consume::default()
    };
    let token = peer.consume(1, consume);
    let mut batch = deliveries_of(1, Form::Amqp, &[4076, 4077, 100].map(of_properties));
    for item in batch.items.iter_mut().take(2) {
        item.is_leased = true;
    }
    peer.queue_event(token, QueueEvent::Delivery(batch));
    assert_eq!(peer.lines().len(), 6);
    let requests = peer.requests();
    let [Request::Queue(_, QueueRequest::Settle(batch))] = &requests[..] else {
        panic!("{requests:?}")
    };
    assert_eq!(oversized(batch, SMALLEST), [id(2)]);
    let [sent, _] = &batch.items[..] else {
        panic!("{batch:?}")
    };
    assert_eq!((sent.id, sent.settlement), (id(1), Settlement::Ack));
}

#[test]
fn a_requeued_message_carries_x_delivery_count() {
    let mut peer = Peer::open();
    let token = peer.consume_q();
    let count = |out: &mut TableWriter<'_>, number| {
        out.value(short("x-delivery-count"), &Value::I64(number));
    };
    let own = |out: &mut TableWriter<'_>| {
        out.value(short("own"), &Value::I32(7));
    };
    let properties = with_headers(own);
    let told = with_headers(|out| {
        count(out, 1);
        own(out);
    });
    let contents = [properties, told, vec![0, 0]].map(|it| envelope("", "q", &it, b""));
    for counts_returns in [true, false] {
        let mut batch = deliveries_of(1, Form::Amqp, &contents);
        if counts_returns {
            batch.delivery_count = tanda_model::DeliveryCount::Requeues;
        }
        for (item, deliveries) in batch.items.iter_mut().zip([1, 3, 2]) {
            item.deliveries = deliveries;
        }
        peer.queue_event(token, QueueEvent::Delivery(batch));
        let lines = peer.lines();
        let headers: Vec<&str> = lines
            .iter()
            .skip(1)
            .step_by(2)
            .map(String::as_str)
            .collect();
        let header = |properties: &[u8]| format!("1 header 0 {}", properties.escape_ascii());
        let mut expected = contents.clone().map(|it| {
            let envelope = tanda_model::Envelope::read(&it).unwrap();
            header(envelope.properties)
        });
        if counts_returns {
            expected[1] = header(&with_headers(|out| {
                own(out);
                count(out, 2);
            }));
            let mut alone = vec![0x20, 0];
            let mut entries = Vec::new();
            count(&mut TableWriter::new(&mut entries), 1);
            alone.extend_from_slice(&u32::try_from(entries.len()).unwrap().to_be_bytes());
            alone.extend_from_slice(&entries);
            expected[2] = header(&alone);
        }
        assert_eq!(headers, expected, "{counts_returns}");
    }
}

#[test]
fn input_pauses_while_get_replies_are_unread() {
    let mut peer = Peer::open_with(AmqpConfig {
        reply_bytes_max: 2_000,
        ..AmqpConfig::default()
    });
    peer.open_channel(1);
    let mut gets = 0;
    while Session::wants_input(&peer.session) {
        gets += 1;
        assert!(gets < 100, "answers pile up");
        let batch = Some(deliveries(gets, 1));
        let result = Ok(Got {
            batch,
            remaining: 0,
        });
        peer.say(1, get(false));
        got(&mut peer, result);
    }
    peer.bytes();
    assert!(Session::wants_input(&peer.session));
}

#[test]
fn a_large_body_is_not_copied_into_the_connection() {
    let mut peer = Peer::open();
    let token = peer.consume_q();
    let body = crate::test_replies::large_body();
    let contents = [&body[..], b"next"].map(|it| envelope("", "q", &[0, 0], it));
    let batch = deliveries_of(1, Form::Amqp, &contents);
    peer.queue_event(token, QueueEvent::Delivery(batch));
    assert!(peer.session.held_bytes() < 1_000);
    let mut expected = vec![
        deliver(1, false, "", "q"),
        format!("1 header {} \\x00\\x00", body.len()),
    ];
    let frames = body.chunks(131_072 - 8);
    expected.extend(frames.flat_map(|part| super::shown(&super::raw_frame(3, 1, part))));
    expected.push(deliver(2, false, "", "q"));
    assert!(peer.lines().starts_with(&expected));
}

#[test]
fn a_peer_that_is_not_read_for_lack_of_memory_does_not_miss_heartbeats() {
    let mut peer = Peer::open();
    let message = super::plain(1, "q", &vec![0; 300_000]);
    peer.send(&message[..200_000]);
    let buffers = peer.session.buffers();
    assert!(buffers.partial_bytes > 0 && buffers.partial_bytes + buffers.missing_bytes > 300_000);
    peer.session.pause_reading(peer.now, true);
    assert!(!peer.session.wants_read());
    (0..20).for_each(|_| peer.pass_ms(30_000));
    peer.session.pause_reading(peer.now, false);
    peer.send(&message[200_000..]);
    assert!(peer.session.buffers().unanswered_bytes > 300_000);
    peer.published();
}
