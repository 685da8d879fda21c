//! How the broker interprets message properties and headers.

use std::sync::Arc;

use tanda_model::{Envelope, PublishBatch, PublishItem, Span, WallOffset};
use tanda_wire::amqp::{
    LongStr, Properties, PropertyValues, ShortStr, Table, TableWriter, Value, basic,
};

use super::{AmqpConfig, Peer, client_properties, message, short, table};
use crate::Session as _;
use crate::login::{Identity, Permission};

fn send(peer: &mut Peer, properties: &PropertyValues<'_>) {
    peer.send(&message(1, basic::Publish::default(), properties, b"x"));
}

/// Publishes with these properties and returns the resulting item.
fn taken(properties: &PropertyValues<'_>) -> (PublishItem, PublishBatch) {
    let mut peer = Peer::open();
    send(&mut peer, properties);
    let (_, batch) = peer.published();
    (batch.items[0], batch)
}

fn with_headers(entries: &[u8]) -> PropertyValues<'_> {
    PropertyValues {
        headers: Some(Table::new(entries).unwrap()),
        ..PropertyValues::default()
    }
}

fn refused(properties: &PropertyValues<'_>, text: &str) {
    let mut peer = Peer::open();
    send(&mut peer, properties);
    peer.expect_channel_close(1, 406, &format!("PRECONDITION_FAILED - {text}"), (60, 40));
    assert!(peer.requests().is_empty());
}

#[test]
fn expiration_must_be_a_number_of_milliseconds() {
    let with = |text: &'static str| PropertyValues {
        expiration: Some(short(text)),
        ..PropertyValues::default()
    };
    for (text, ms) in [
        ("0", 0),
        ("60000", 60_000),
        ("+5", 5),
        ("007", 7),
        ("315360000000", 315_360_000_000),
    ] {
        assert_eq!(taken(&with(text)).0.ttl_ms, Some(ms), "{text}");
    }
    assert_eq!(taken(&PropertyValues::default()).0.ttl_ms, None);
    refused(&with("abc"), "invalid expiration 'abc': no_integer");
    refused(&with(""), "invalid expiration '': no_integer");
    refused(
        &with("1.5"),
        "invalid expiration '1.5': {leftover_string,\".5\"}",
    );
    refused(&with("-1"), "invalid expiration '-1': {value_negative,-1}");
    refused(
        &with("315360000001"),
        "invalid expiration '315360000001': {value_too_large,315360000001}",
    );
    let huge = "99999999999999999999999";
    refused(
        &with(huge),
        &format!("invalid expiration '{huge}': {{value_too_large,{huge}}}"),
    );
}

#[derive(Debug)]
struct Impersonator;

impl Identity for Impersonator {
    fn name(&self) -> &'static str {
        "bridge"
    }

    fn may_impersonate(&self) -> bool {
        true
    }

    fn may_open(&self, _vhost: &str) -> bool {
        true
    }

    fn may(&self, _permission: Permission, _vhost: &str, _name: &str) -> bool {
        true
    }
}

#[test]
fn user_id_must_match_the_authenticated_user() {
    let with = |user: &'static str| PropertyValues {
        user_id: Some(short(user)),
        ..PropertyValues::default()
    };
    taken(&with("guest"));
    let text = "user_id property set to 'eve' but authenticated user was 'guest'";
    refused(&with("eve"), text);
    let properties = client_properties();
    let mut peer = Peer::open_as(AmqpConfig::default(), &properties, Arc::new(Impersonator));
    peer.open_channel(1);
    send(&mut peer, &with("eve"));
    assert_eq!(peer.published().1.items.len(), 1);
}

/// Headers with a string array under each key.
fn arrays(entries: &[(&str, &[&str])]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = TableWriter::new(&mut out);
    for (key, texts) in entries {
        writer.array(short(key), |array| {
            for text in *texts {
                array.value(&Value::text(text));
            }
        });
    }
    out
}

fn keys(batch: &PublishBatch, item: &PublishItem) -> Vec<String> {
    let Span { start, len } = item.extra_keys;
    let range = start as usize..(start + len) as usize;
    let spans = batch.extra_keys[range].iter();
    spans.map(|key| key.text(&batch.data).to_owned()).collect()
}

fn header_names(batch: &PublishBatch, item: &PublishItem) -> Vec<String> {
    let envelope = Envelope::read(item.content.of(&batch.data)).unwrap();
    let properties = Properties::decode(envelope.properties).unwrap();
    let entries = properties.headers().unwrap_or_default().iter();
    entries
        .map(|entry| entry.unwrap().key.to_str().unwrap().to_owned())
        .collect()
}

#[test]
fn cc_and_bcc_add_routing_keys_and_bcc_is_stripped() {
    let headers = arrays(&[("CC", &["a", "b"]), ("BCC", &["c"]), ("other", &[])]);
    let (item, batch) = taken(&with_headers(&headers));
    assert_eq!(keys(&batch, &item), ["a", "b", "c"]);
    assert_eq!(header_names(&batch, &item), ["CC", "other"]);
    let headers = arrays(&[("CC", &["a"])]);
    for headers in [headers, arrays(&[("CC", &["a"]), ("BCC", &[])])] {
        let (item, batch) = taken(&with_headers(&headers));
        assert_eq!(keys(&batch, &item), ["a"]);
        assert_eq!(header_names(&batch, &item), ["CC"]);
    }
    // Keys appended after a message do not corrupt the next one.
    let mut peer = Peer::open();
    peer.confirm_select(1);
    let bcc = arrays(&[("BCC", &["c"])]);
    let publish = basic::Publish {
        mandatory: true,
        ..basic::Publish::default()
    };
    let one = message(1, publish, &with_headers(&bcc), b"one");
    peer.send(&one.repeat(2));
    let (token, batch) = peer.published();
    assert_eq!(keys(&batch, &batch.items[1]), ["c"]);
    let results = vec![tanda_model::PublishResult::Unroutable; 2];
    peer.event(tanda_model::Event::Queue(
        token,
        tanda_model::QueueEvent::Published(results),
    ));
    let lines = peer.lines();
    assert_eq!(
        lines
            .iter()
            .filter(|line| line.ends_with("body one"))
            .count(),
        2,
        "{lines:?}"
    );
}

#[test]
fn cc_and_bcc_of_the_wrong_type_are_406() {
    for name in ["CC", "BCC"] {
        let text = table(&[(name, Value::text("a"))]);
        let reason = format!("invalid message: {{unacceptable_type_in_header,\"{name}\",longstr}}");
        refused(&with_headers(&text), &reason);
        let mut numbers = Vec::new();
        TableWriter::new(&mut numbers).array(short(name), |array| {
            array.value(&Value::I32(5));
        });
        let reason =
            format!("invalid message: {{unacceptable_type_in_header,\"{name}\",signedint}}");
        refused(&with_headers(&numbers), &reason);
    }
}

#[test]
fn cc_and_bcc_share_a_key_limit() {
    let mut headers = Vec::new();
    for name in ["CC", "BCC"] {
        TableWriter::new(&mut headers).array(short(name), |array| {
            for _ in 0..513 {
                array.value(&Value::text(""));
            }
        });
    }
    refused(
        &with_headers(&headers),
        "CC and BCC have 1026 keys: 1024 are allowed",
    );
}

#[test]
fn extension_headers_set_scheduling_metadata() {
    let headers = table(&[
        ("x-fairness-key", Value::text("tenant")),
        ("x-weight", Value::I32(3)),
        ("x-delay", Value::I64(2_500)),
        ("x-idempotency-key", Value::text("once")),
        ("x-other", Value::Void),
    ]);
    let (item, batch) = taken(&with_headers(&headers));
    assert_eq!(item.fairness_key.text(&batch.data), "tenant");
    assert_eq!((item.weight, item.delay_ms), (3, 2_500));
    assert_eq!(item.idempotency_key.unwrap().text(&batch.data), "once");
    let headers = table(&[("x-fairness-key", Value::I32(42))]);
    let (item, batch) = taken(&with_headers(&headers));
    assert_eq!(item.fairness_key.text(&batch.data), "42");
    // The spans are recomputed when the properties are rewritten.
    let mut headers = arrays(&[("BCC", &["c"])]);
    headers.extend(table(&[("x-fairness-key", Value::text("tenant"))]));
    let (item, batch) = taken(&with_headers(&headers));
    assert_eq!(item.fairness_key.text(&batch.data), "tenant");
}

#[test]
fn a_delivery_time_delays_a_message_by_the_wall_clock() {
    const NOW_MS: i64 = 1_800_000_000_000;
    const TIME: &str = "x-opt-delivery-time";
    let after = |ms| (TIME, Value::I64(NOW_MS + ms));
    let delay = ("x-delay", Value::I32(500));
    let never_ms = u64::MAX - NOW_MS.cast_unsigned();
    for (entries, delay_ms) in [
        (&[after(2_500)][..], 2_500),
        (&[(TIME, Value::Timestamp(1_800_000_003))], 3_000),
        (&[(TIME, Value::Timestamp(u64::MAX))], never_ms),
        (&[after(0)], 0),
        (&[after(-1)], 0),
        (&[(TIME, Value::I64(-1))], 0),
        (&[(TIME, Value::text("1800000002500"))], 0),
        (&[after(2_500), (TIME, Value::Void)], 2_500),
        (&[after(2_500), delay], 2_500),
        (&[delay, after(100)], 500),
    ] {
        // `BCC` causes the properties to be rewritten.
        for mut headers in [Vec::new(), arrays(&[("BCC", &["c"])])] {
            headers.extend(table(entries));
            let mut peer = Peer::open();
            let offset = WallOffset(NOW_MS - peer.now.0.cast_signed());
            peer.session.set_wall_offset(offset);
            send(&mut peer, &with_headers(&headers));
            assert_eq!(
                peer.published().1.items[0].delay_ms,
                delay_ms,
                "{entries:?}"
            );
        }
    }
}

#[test]
fn a_republished_delivery_is_neither_delayed_nor_a_duplicate_unless_its_key_is_new() {
    for (key, deduplicates) in [("once", false), ("another", true)] {
        let headers = table(&[
            ("x-idempotency-delivered", Value::text("f490de8fb0995c0b")),
            ("x-idempotency-key", Value::text(key)),
            ("x-delay", Value::I32(-2_500)),
        ]);
        let (item, _) = taken(&with_headers(&headers));
        assert_eq!(item.idempotency_key.is_some(), deduplicates, "{key}");
        assert_eq!(item.delay_ms, 0);
    }
}

#[test]
fn a_key_of_any_type_becomes_text() {
    let bytes = |it: &'static [u8]| LongStr::new(it).unwrap();
    for (value, text) in [
        (Value::Bytes(bytes(b"acme")), "acme"),
        (Value::Bytes(bytes(b"caf\xe9")), "Y2Fm6Q=="),
        (Value::LongString(bytes(b"caf\xe9")), "Y2Fm6Q=="),
        (Value::I64(-7), "-7"),
        (Value::F64(1.5), "1.5"),
        (Value::Bool(true), "true"),
    ] {
        // `BCC` causes the properties to be rewritten.
        for mut headers in [Vec::new(), arrays(&[("BCC", &["c"])])] {
            headers.extend(table(&[
                ("x-fairness-key", value),
                ("x-idempotency-key", value),
            ]));
            let (item, batch) = taken(&with_headers(&headers));
            assert_eq!(item.fairness_key.text(&batch.data), text);
            assert_eq!(item.idempotency_key.unwrap().text(&batch.data), text);
        }
    }
}

#[test]
fn invalid_extension_headers_are_ignored() {
    let headers = table(&[
        ("x-fairness-key", Value::Void),
        ("x-weight", Value::I32(-3)),
        ("x-delay", Value::text("soon")),
        ("x-idempotency-key", Value::Void),
    ]);
    let (item, _) = taken(&with_headers(&headers));
    assert_eq!(
        (item.weight, item.delay_ms, item.fairness_key.len),
        (0, 0, 0)
    );
    assert_eq!(item.idempotency_key, None);
}

#[test]
fn headers_are_forwarded_unchanged_or_rejected() {
    let mut all = Vec::new();
    let values = [
        ("b", Value::I8(-1)),
        ("B", Value::U8(1)),
        ("s", Value::I16(-2)),
        ("u", Value::U16(2)),
        ("l", Value::I64(i64::MIN)),
        ("f", Value::F32(0.5)),
        (
            "D",
            Value::Decimal {
                scale: 2,
                value: -314,
            },
        ),
        ("x", Value::Bytes(LongStr::new(b"\xFF").unwrap())),
        ("T", Value::Timestamp(u64::MAX)),
    ];
    all.extend(table(&values));
    all.extend_from_slice(b"\x01LL\0\0\0\0\0\0\0\x07");
    let (item, batch) = taken(&with_headers(&all));
    let envelope = Envelope::read(item.content.of(&batch.data)).unwrap();
    let properties = Properties::decode(envelope.properties).unwrap();
    assert_eq!(properties.headers().unwrap().as_bytes(), all);
    for (entries, code) in [
        (&b"\x01aU\0\0"[..], 541),
        (b"\x01aS\0\0\0\x09", 502),
        (b"\x05a", 502),
        (b"\x01aF\0\0\0\x02\x09x", 502),
    ] {
        let mut peer = Peer::open();
        send(&mut peer, &with_headers(entries));
        let lines = peer.lines();
        assert!(
            lines[0].contains(&format!("reply_code: {code}")),
            "{entries:?} {lines:?}"
        );
        assert!(lines[0].starts_with("0 "), "the connection ends");
    }
}

#[test]
fn direct_reply_to_needs_a_reply_consumer() {
    let with = PropertyValues {
        reply_to: Some(ShortStr::clip("amq.rabbitmq.reply-to")),
        ..PropertyValues::default()
    };
    refused(&with, "fast reply consumer does not exist");
}
