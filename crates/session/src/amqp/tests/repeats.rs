//! The fast path for repeated publishes must match the regular path, which feeding one frame at a
//! time forces.

use tanda_model::{PublishItem, QueueRequest, Request, Span};
use tanda_wire::amqp::{
    LongStr, PropertyValues, Split, Table, TableWriter, Value, basic, split_frame,
};

use super::{Peer, message, short, stored, table};
use crate::test_random::Random;

/// A published message, independent of its offset in the request.
type PublishedMessage = (Vec<u8>, String, String, Vec<String>);

/// The engine requests and the output.
#[derive(Debug, Default, PartialEq)]
struct Transcript {
    messages: Vec<PublishedMessage>,
    lines: Vec<String>,
}

fn drain(peer: &mut Peer, outcome: &mut Transcript) {
    for request in peer.requests() {
        let Request::Queue(reply, QueueRequest::Publish(batch)) = request else {
            panic!("{request:?}")
        };
        for item in &batch.items {
            let keys = item.extra_keys;
            let keys = batch.extra_keys.iter().skip(keys.start as usize);
            let keys = keys.take(item.extra_keys.len as usize);
            let placeless = PublishItem {
                content: Span::default(),
                fairness_key: Span::default(),
                idempotency_key: None,
                extra_keys: Span::default(),
                ..*item
            };
            let taken = (
                item.content.of(&batch.data).to_vec(),
                format!("{placeless:?}"),
                item.fairness_key.text(&batch.data).to_owned(),
                keys.map(|key| key.text(&batch.data).to_owned()).collect(),
            );
            outcome.messages.push(taken);
        }
        peer.event(stored(reply.token, batch.items.len()));
    }
    // Confirm grouping depends on batching, but the last tag does not.
    let lines = peer.lines();
    outcome
        .lines
        .extend(lines.into_iter().filter(|line| !line.contains("Ack(")));
}

fn drawn(draw: &mut Random) -> Vec<u8> {
    let headers = table(&[
        ("x-fairness-key", Value::LongString(LongStr::clip("tenant"))),
        ("n", Value::I32(7)),
    ]);
    let mut copies = Vec::new();
    let mut writer = TableWriter::new(&mut copies);
    writer.array(short("CC"), |keys| {
        keys.value(&Value::LongString(LongStr::clip("copy")));
    });
    let mut all = Vec::new();
    let channel = 1 + u16::try_from(draw.below(2)).unwrap();
    let publish = basic::Publish {
        exchange: short(["", "x"][draw.below(2)]),
        routing_key: short(["q", "other"][draw.below(2)]),
        mandatory: draw.below(4) == 0,
        ..basic::Publish::default()
    };
    let properties = PropertyValues {
        delivery_mode: (draw.below(2) == 0).then_some(2),
        headers: match draw.below(5) {
            0 => Some(Table::new(&headers).unwrap()),
            1 => Some(Table::new(&copies).unwrap()),
            _ => None,
        },
        expiration: (draw.below(8) == 0).then(|| short("1000")),
        ..PropertyValues::default()
    };
    for _ in 0..draw.below(6) {
        let size = match draw.below(20) {
            0 => 200_000,
            1 => 0,
            other => other * 3,
        };
        let body: Vec<u8> = (0..size)
            .map(|_| u8::try_from(draw.below(256)).unwrap())
            .collect();
        all.extend(message(channel, publish, &properties, &body));
    }
    all
}

fn run(all: &[u8], cut: impl Fn(&[u8]) -> usize) -> Transcript {
    let mut peer = Peer::open();
    peer.open_channel(2);
    peer.confirm_select(2);
    let mut outcome = Transcript::default();
    let mut rest = all;
    while !rest.is_empty() {
        let (part, others) = rest.split_at(cut(rest).min(rest.len()));
        peer.send(part);
        drain(&mut peer, &mut outcome);
        rest = others;
    }
    outcome
}

fn one_frame(bytes: &[u8]) -> usize {
    match split_frame(bytes, u32::MAX).unwrap() {
        Split::Frame(frame) => frame.consumed(),
        Split::Incomplete { .. } => bytes.len(),
    }
}

#[test]
fn the_repeat_fast_path_matches_the_regular_path() {
    for seed in 0..60 {
        let mut draw = Random::new(seed);
        let all: Vec<u8> = (0..12).flat_map(|_| drawn(&mut draw)).collect();
        let expected = run(&all, one_frame);
        assert_eq!(run(&all, <[u8]>::len), expected, "in one read, seed {seed}");
        let size = 1 + draw.below(300);
        assert_eq!(
            run(&all, |_| size),
            expected,
            "in reads of {size}, seed {seed}"
        );
    }
}

#[test]
fn an_interleaved_method_of_another_channel_is_not_cached() {
    let publish = |channel, key| {
        let publish = basic::Publish {
            routing_key: short(key),
            ..basic::Publish::default()
        };
        message(channel, publish, &PropertyValues::default(), b"body")
    };
    let (one, two) = (publish(1, "first"), publish(2, "second"));
    let (a, b) = (one_frame(&one), one_frame(&two));
    // Both methods, then both contents.
    let woven = [&one[..a], &two[..b], &two[b..], &one[a..]].concat();
    let all = woven.repeat(3);
    let expected = run(&all, one_frame);
    assert_eq!(expected.messages.len(), 6);
    assert_eq!(run(&all, <[u8]>::len), expected);
}

#[test]
fn the_repeat_fast_path_checks_the_frame_end() {
    let plain = |body: &[u8]| super::plain(1, "q", body);
    let mut bad = plain(b"12345");
    let at = bad.len() - 1;
    bad[at] = 0;
    let all = [plain(b"1"), plain(b"22"), bad].concat();
    let mut peer = Peer::open();
    peer.send(&all);
    assert!(peer.lines()[0].contains("reply_code: 501"));
}
