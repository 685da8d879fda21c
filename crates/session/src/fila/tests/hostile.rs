//! No input panics a session, and fragmentation has no effect.

use bytes::BytesMut;
use tanda_model::{
    AdminReply, ConnRequest, DeliveryBatch, Event, PublishResult, QueueEvent, QueueId,
    QueueNotFound, QueueRequest, Request, SubRequest,
};
use tanda_wire::fila::config::{GetConfig, SetConfig};
use tanda_wire::fila::consume::{CancelConsume, Consume, Credit};
use tanda_wire::fila::control::{Disconnect, Ping};
use tanda_wire::fila::queue_admin::{CreateQueue, ListQueues};
use tanda_wire::fila::stats::GetStats;
use tanda_wire::fila::{Capabilities, Opcode};

use super::{Peer, config, deliveries, frame_of, handshake, id, raw_frame};
use crate::Session;
use crate::fila::Fila;
use crate::fila::SessionConfig;
use crate::test_fuzz::{self, Fuzzed};
use crate::test_random::Random;

/// A conversation that uses every family of frames, some of them wrong.
fn conversation() -> Vec<Vec<u8>> {
    let message = b"\0\0\0\x01\0\x01q\0\x01\0\x01a\0\x01b\0\0\0\x03abc\x01\0\x01k\0\0\0";
    vec![
        handshake(1, Capabilities::from_bits(u32::MAX)),
        frame_of(
            1,
            &CreateQueue {
                name: "q",
                ..CreateQueue::default()
            },
        ),
        raw_frame(0x10, 0, 2, message),
        frame_of(
            3,
            &Consume {
                queue: "q",
                credit: 5,
                ..Consume::default()
            },
        ),
        frame_of(
            3,
            &Credit {
                additional_credit: 2,
            },
        ),
        frame_of(4, &Ping {}),
        raw_frame(0x10, 1, 5, &message[..7]),
        raw_frame(0x17, 0, 6, b"\0\0\0\x01\0\x01q0123456789abcdef"),
        raw_frame(0x10, 0, 5, &message[7..]),
        raw_frame(0x19, 0, 7, b"\0\0\0\x01\0\x01q0123456789abcdef\0\x02no\0"),
        raw_frame(
            0x1B,
            0,
            8,
            b"\0\0\0\x01\0\x01q0123456789abcdef\0\0\0\0\0\0\0\x09",
        ),
        raw_frame(0x99, 0, 9, b"?"),
        raw_frame(0xEE, 0, 9, b"?"),
        frame_of(10, &ListQueues {}),
        frame_of(0, &ListQueues {}),
        frame_of(
            11,
            &SetConfig {
                key: "k",
                value: "v",
            },
        ),
        frame_of(12, &GetConfig { key: "k" }),
        frame_of(13, &GetStats { queue: "q" }),
        raw_frame(0xDD, 0, 14, b"\0\0\0\x02\0\x01q\0\x01r"),
        raw_frame(0xD9, 0, 15, b"\0\x01q\0\0\0\0\0\0\0\x01"),
        raw_frame(0xD5, 0, 16, b""),
        raw_frame(0x10, 0, 17, &[0xFF; 9]),
        frame_of(3, &CancelConsume {}),
        frame_of(0, &Disconnect {}),
    ]
}

fn transcript(chunks: &[&[u8]]) -> (Vec<String>, Vec<u8>) {
    let (asked, said) = test_fuzz::transcript(Peer::accepted(config()), chunks);
    (asked.iter().map(|it| format!("{it:?}")).collect(), said)
}

#[test]
fn fragmentation_does_not_change_a_conversation() {
    let whole = conversation().concat();
    let bytes: Vec<&[u8]> = whole.chunks(1).collect();
    let (asked, said) = transcript(&bytes);
    // Fragmentation changes the order of the replies, but not their content.
    let frames = |said: &[u8]| {
        let mut frames: Vec<_> = super::parse(said)
            .iter()
            .map(|frame| format!("{frame:?}"))
            .collect();
        frames.sort();
        frames
    };
    assert!(asked.len() > 12, "{asked:?}");
    let expected = frames(&said);
    for cut in 0..=whole.len() {
        let (left, right) = whole.split_at(cut);
        let (asked_cut, said_cut) = transcript(&[left, right]);
        assert_eq!(
            without_tokens(&asked_cut),
            without_tokens(&asked),
            "cut at {cut}"
        );
        assert_eq!(frames(&said_cut), expected, "cut at {cut}");
    }
}

/// Strips tokens, which depend on the order of earlier replies.
fn without_tokens(asked: &[String]) -> Vec<String> {
    let strip = |text: &String| {
        let mut parts = text.split("token: ");
        let mut out = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            out.push_str(part.trim_start_matches(|c: char| c.is_ascii_digit()));
        }
        out
    };
    asked.iter().map(strip).collect()
}

#[test]
fn a_conversation_without_answers_is_the_same_to_the_byte() {
    let mut whole = conversation();
    whole.pop();
    let whole = whole.concat();
    let run = |size: usize| {
        let mut peer = Peer::accepted(config());
        for chunk in whole.chunks(size) {
            peer.send(chunk);
        }
        (format!("{:?}", peer.requests()), peer.bytes())
    };
    let at_once = run(whole.len());
    for size in 1..64 {
        assert_eq!(run(size), at_once, "in pieces of {size}");
    }
}

impl Fuzzed for Fila {
    const TOLERATES_ANY_CONTENT: bool = false;

    fn deliveries(_first: u64, count: u64) -> DeliveryBatch {
        deliveries(&vec![&b"x"[..]; usize::try_from(count).unwrap()])
    }

    fn mutate(random: &mut Random, frame: &mut Vec<u8>) {
        for _ in 0..random.below(4) {
            let at = random.below(frame.len());
            if at > 3 || random.below(20) == 0 {
                frame[at] = random.byte();
            }
        }
        if random.below(4) == 0 {
            let len = frame.len() - 10;
            let cut = 10 + random.below(len + 1);
            frame.truncate(cut);
            let length = u32::try_from(cut - 4).unwrap();
            frame[..4].copy_from_slice(&length.to_be_bytes());
        }
    }

    fn answer(request: &Request) -> Vec<Event> {
        let event = match request {
            Request::Queue(reply, QueueRequest::Publish(batch)) => Event::Queue(
                reply.token,
                QueueEvent::Published(vec![PublishResult::Stored(id(1, 1)); batch.items.len()]),
            ),
            Request::Queue(reply, QueueRequest::Settle(batch)) => Event::Queue(
                reply.token,
                QueueEvent::Settled(vec![
                    Err(tanda_model::SettleError::MessageNotFound);
                    batch.items.len()
                ]),
            ),
            Request::Sub(sub, SubRequest::Subscribe(_) | SubRequest::Resume(..)) => {
                Event::Queue(sub.token, QueueEvent::Subscribed(1, QueueId(1)))
            }
            Request::Admin { reply, .. } => Event::Admin {
                token: reply.token,
                reply: Box::new(AdminReply::Inspected(Err(QueueNotFound))),
            },
            Request::Conn(..)
            | Request::Sub(_, SubRequest::Grant(_) | SubRequest::Unsubscribe(_))
            | Request::Queue(_, QueueRequest::Get(_) | QueueRequest::Transaction(..))
            | Request::Kv(..)
            | Request::Watch(..)
            | Request::ScriptDone { .. } => return Vec::new(),
        };
        vec![event]
    }
}

#[test]
fn no_bytes_and_no_events_make_a_session_panic() {
    let frames = conversation();
    let limits = SessionConfig {
        max_frame_size: 4096,
        max_body_bytes: 10_000,
        requests_in_flight_max: 8,
        admin_in_flight_max: 3,
        reply_bytes_max: 2_000,
        outbound_bytes_max: 2_000,
        ..config()
    };
    for seed in 0..4_000 {
        test_fuzz::fuzz(seed, Peer::accepted(limits.clone()), &frames[0], &frames);
    }
}

#[test]
fn every_opcode_tolerates_every_short_body() {
    let mut random = Random::new(5);
    for number in 0..=u8::MAX {
        let mut peer = Peer::open();
        for len in 0..24 {
            for fill in [0, 1, 0xFF] {
                let body = if fill == 1 {
                    random.bytes(len)
                } else {
                    vec![fill; len]
                };
                if Opcode::from_wire(number) == Opcode::Disconnect {
                    continue;
                }
                peer.send(&raw_frame(number, 0, 5, &body));
                for request in peer.requests() {
                    peer.session.on_refused(request);
                }
                peer.bytes();
                assert!(!peer.session.is_closing(), "0x{number:02X} {body:?}");
            }
        }
    }
}

#[test]
fn a_closed_session_produces_no_output() {
    let mut peer = Peer::open();
    peer.subscribe(1);
    peer.session.close();
    let mut input = BytesMut::from(&frame_of(4, &Ping {})[..]);
    peer.session.on_bytes(peer.now, &mut input);
    assert!(input.is_empty());
    assert!(peer.session.output().is_empty());
    peer.session.begin_shutdown(peer.now);
    peer.session.on_written(10);
    peer.pass_ms(100_000);
    assert!(peer.session.output().is_empty());
    assert!(matches!(
        peer.requests()[..],
        [Request::Conn(_, ConnRequest::Disconnect)]
    ));
}
