//! No input panics a session, and fragmentation has no effect.

use tanda_model::DeliveryBatch;
use tanda_wire::firemq::consume::{Credit, Get, Nack, Subscribe, Unsubscribe};
use tanda_wire::firemq::publish::Publish;
use tanda_wire::firemq::session::{Close, Ping};
use tanda_wire::firemq::topology::{
    Bind, DeclareExchange, DeclareQueue, DeleteExchange, DeleteQueue, PurgeQueue, Unbind,
};
use tanda_wire::firemq::{Op, RawMap, Value};

use super::{
    FireConfig, Peer, ack, deliveries, frame, frame_with, hello, map, message, publish, raw_frame,
    to_q,
};
use crate::Session;
use crate::firemq::Fire;
use crate::test_fuzz::{self, Fuzzed};
use crate::test_random::Random;

/// Messages, settlements and subscriptions.
fn messages() -> Vec<Vec<u8>> {
    let headers = map(&[
        ("x-fairness-key", Value::Uint(7)),
        ("x-idempotency-key", Value::Str("once")),
        ("h", Value::Bool(true)),
    ]);
    let mandatory = Publish {
        seq: 2,
        exchange: "ex",
        key: "key",
        mandatory: true,
        persistent: true,
        headers: RawMap::decode(&headers).unwrap(),
        ..Publish::default()
    };
    let get = |rid| Get {
        rid,
        queue: "q",
        no_ack: rid == 3,
    };
    vec![
        message(0, "q", b"hello"),
        message(1, "q", b""),
        frame_with(&mandatory, &[b'x'; 300]),
        message(3, "q", b"confirmed"),
        frame(&to_q(1)),
        frame(&ack(1, false)),
        frame(&Nack {
            tag: 2,
            multiple: true,
            requeue: true,
        }),
        frame(&Credit { sub: 1, credit: 5 }),
        frame(&get(2)),
        frame(&get(3)),
        frame(&Unsubscribe { rid: 4, sub: 1 }),
        frame(&Subscribe {
            no_ack: true,
            ..to_q(1)
        }),
    ]
}

/// A conversation that uses every op of a client.
fn conversation() -> Vec<Vec<u8>> {
    let mut all = vec![
        b"FMQ1".to_vec(),
        frame(&hello()),
        frame(&DeclareExchange {
            rid: 10,
            name: "ex",
            kind: "topic",
            ..DeclareExchange::default()
        }),
        frame(&DeclareQueue {
            rid: 11,
            name: "q",
            exclusive: true,
            ..DeclareQueue::default()
        }),
        frame(&Bind {
            rid: 12,
            exchange: "ex",
            queue: "q",
            ..Bind::default()
        }),
    ];
    all.extend(messages());
    all.extend([
        frame(&Ping {}),
        raw_frame(0x39, b"", b""),
        frame(&Unbind {
            rid: 13,
            exchange: "ex",
            queue: "q",
            ..Unbind::default()
        }),
        frame(&PurgeQueue { rid: 14, name: "q" }),
        frame(&DeleteQueue {
            rid: 15,
            name: "q",
            ..DeleteQueue::default()
        }),
        frame(&DeleteExchange {
            rid: 16,
            name: "ex",
            if_unused: false,
        }),
        frame(&Close::default()),
    ]);
    all
}

/// The conversation's frames plus invalid ones.
fn frames() -> Vec<Vec<u8>> {
    let mut frames = conversation();
    // Otherwise most sessions end early.
    frames.pop();
    frames.remove(0);
    frames.extend((4..10).map(|seq| message(seq, "q", b"next")));
    frames.extend([1, 4, 9].map(|tag| frame(&ack(tag, true))));
    frames.extend([1, 2, 3].map(|sub| frame(&to_q(sub))));
    frames.push(frame(&publish(0, &"k".repeat(300))));
    frames
}

fn transcript(chunks: &[&[u8]]) -> Vec<u8> {
    test_fuzz::transcript(Peer::accepted(FireConfig::default()), chunks).1
}

/// Sorted lines, because the engine decides when confirms and deliveries arrive.
fn lines(said: &[u8]) -> Vec<String> {
    let mut lines = super::shown(said);
    // Confirm grouping varies too, so only the last is compared.
    let is_upto = |line: &String| line.starts_with("confirm upto=");
    let last = lines.iter().rfind(|line| is_upto(line)).cloned();
    lines.retain(|line| !is_upto(line));
    lines.extend(last);
    // Tags depend on timing, so an ack may arrive before its delivery.
    lines.retain(|line| !line.starts_with("error code=406 msg=unknown delivery tag"));
    lines.sort();
    lines
}

#[test]
fn fragmentation_does_not_change_a_conversation() {
    // Drop acks and nacks, which are valid only when frames are sent one at a time.
    let mut all = conversation();
    all.retain(|frame| !matches!(frame.get(4), Some(0x35 | 0x36)));
    let whole = all.concat();
    let bytes: Vec<&[u8]> = whole.chunks(1).collect();
    let expected = lines(&transcript(&bytes));
    assert!(expected.len() > 20, "{expected:#?}");
    for cut in 0..=whole.len() {
        let (left, right) = whole.split_at(cut);
        let said = lines(&transcript(&[left, right]));
        assert_eq!(said, expected, "cut at {cut}");
    }
}

#[test]
fn a_conversation_frame_by_frame_has_no_error_but_the_unknown_op() {
    let all = conversation();
    let frames: Vec<&[u8]> = all.iter().map(Vec::as_slice).collect();
    let said = super::shown(&transcript(&frames));
    let errors: Vec<&String> = said.iter().filter(|it| it.starts_with("error")).collect();
    assert_eq!(errors, ["error code=540 msg=unknown op 0x39"]);
    assert_eq!(said.last().map(String::as_str), Some("close code=200"));
}

const LIMITS: fn() -> FireConfig = || FireConfig {
    max_frame: 2_500,
    max_message_bytes: 2_000,
    outbound_bytes_max: 2_000,
    reply_bytes_max: 2_000,
    subscriptions_max: 3,
    unacked_max: 5,
    requests_in_flight_max: 8,
    publish_bytes_in_flight_max: 4_000,
    ..FireConfig::default()
};

impl Fuzzed for Fire {
    fn deliveries(first: u64, count: u64) -> DeliveryBatch {
        deliveries(first, count)
    }

    fn mutate(random: &mut Random, frame: &mut Vec<u8>) {
        test_fuzz::change_bytes(random, frame, |at| at < 4 || (5..9).contains(&at));
    }
}

#[test]
fn no_bytes_and_no_events_make_a_session_panic() {
    let (greeting, frames) = (conversation()[..2].concat(), frames());
    for seed in 0..4_000 {
        test_fuzz::fuzz(seed, Peer::accepted(LIMITS()), &greeting, &frames);
    }
}

#[test]
fn every_op_tolerates_every_short_header() {
    let mut random = Random::new(5);
    for op in 0..=u8::MAX {
        let is_known = Op::ALL.iter().any(|known| known.to_wire() == op);
        for len in 0..if is_known { 24 } else { 2 } {
            let header = random.bytes(len);
            for open in [true, false] {
                let mut peer = if open {
                    Peer::open()
                } else {
                    let mut peer = Peer::accepted(FireConfig::default());
                    peer.send(b"FMQ1");
                    peer
                };
                peer.send(&raw_frame(op, &header, b"payload"));
                peer.requests();
                // The output must parse.
                peer.lines();
                peer.session.close();
            }
        }
    }
}
