//! No input panics a session, and fragmentation has no effect.

use std::sync::Arc;

use tanda_model::{
    AdminReply, Event, Form, Got, PublishResult, QueueEvent, QueueId, QueueRequest, Request,
    SubRequest, SubscribeError, SubscriptionEnd, TopologyCode,
};
use tanda_wire::firemq::consume::{Ack, Credit, Get, Nack, Subscribe, Unsubscribe};
use tanda_wire::firemq::publish::Publish;
use tanda_wire::firemq::session::{Close, Ping};
use tanda_wire::firemq::topology::{
    Bind, DeclareExchange, DeclareQueue, DeleteExchange, DeleteQueue, PurgeQueue, Unbind,
};
use tanda_wire::firemq::{Op, RawMap, Value};

use super::{
    FireConfig, Peer, VHOST, deliveries, deliveries_of, frame, frame_with, hello, map, message,
    publish, raw_frame, to_q, topology_error,
};
use crate::Session;
use crate::login::{Identity, LoginError, Unrestricted};
use crate::test_random::Random;
use crate::test_replies::{any_results, plain_reply, token_of};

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
        frame(&Ack {
            tag: 1,
            multiple: false,
        }),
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
    frames.extend([1, 4, 9].map(|tag| {
        frame(&Ack {
            tag,
            multiple: true,
        })
    }));
    frames.extend([1, 2, 3].map(|sub| frame(&to_q(sub))));
    frames.push(frame(&publish(0, &"k".repeat(300))));
    frames
}

/// The immediate reply of an engine on which everything succeeds.
fn plain_answer(request: &Request) -> Vec<Event> {
    match request {
        Request::Queue(reply, QueueRequest::Publish(batch)) => vec![Event::Queue(
            reply.token,
            QueueEvent::Published(vec![PublishResult::Unroutable; batch.items.len()]),
        )],
        Request::Queue(reply, QueueRequest::Settle(_)) => {
            vec![Event::Queue(reply.token, QueueEvent::Settled(Vec::new()))]
        }
        Request::Sub(sub, SubRequest::Subscribe(_)) => vec![
            Event::Queue(sub.token, QueueEvent::Subscribed(1, QueueId(1))),
            Event::Queue(sub.token, QueueEvent::Delivery(deliveries(1, 2))),
        ],
        Request::Admin { reply, request } => vec![Event::Admin {
            token: reply.token,
            reply: Box::new(plain_reply(request)),
        }],
        Request::Queue(reply, QueueRequest::Get(_)) => vec![Event::Queue(
            reply.token,
            QueueEvent::Got(Ok(Got {
                batch: Some(deliveries(5, 1)),
                remaining: 1,
            })),
        )],
        Request::Conn(..)
        | Request::Sub(_, SubRequest::Grant(_) | SubRequest::Unsubscribe(_))
        | Request::Queue(_, QueueRequest::Transaction(..))
        | Request::Kv(..)
        | Request::Watch(..)
        | Request::ScriptDone { .. } => Vec::new(),
    }
}

fn guest() -> Arc<dyn Identity> {
    Arc::new(Unrestricted::new("guest"))
}

/// A session's complete output when the engine replies immediately.
fn transcript(chunks: &[&[u8]]) -> Vec<u8> {
    let mut peer = Peer::accepted(FireConfig::default());
    let mut said = Vec::new();
    for chunk in chunks {
        peer.send(chunk);
        loop {
            if peer.session.take_login().is_some() {
                peer.session.on_login(peer.now, Ok(guest()));
                peer.send(b"");
            }
            let requests = peer.requests();
            if requests.is_empty() {
                break;
            }
            for request in requests {
                for event in plain_answer(&request) {
                    peer.event(event);
                }
            }
        }
        said.extend_from_slice(&peer.bytes());
    }
    assert!(peer.session.is_closing());
    said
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

/// A random event for any token. The session must tolerate unexpected ones.
fn any_event(random: &mut Random, token: u32) -> Event {
    let error = || topology_error(TopologyCode::NotFound, "why");
    let reply = |reply| Event::Admin {
        token,
        reply: Box::new(reply),
    };
    match random.below(14) {
        0 => Event::Queue(token, QueueEvent::Published(any_results(random))),
        1 => Event::Queue(token, QueueEvent::Settled(vec![])),
        2 => Event::Queue(token, QueueEvent::Subscribed(1, QueueId(1))),
        3 => Event::Queue(
            token,
            QueueEvent::SubscribeFailed(SubscribeError::QueueNotFound),
        ),
        4 => Event::Queue(token, QueueEvent::Delivery(deliveries(1, 3))),
        5 => {
            let len = random.below(40);
            let content = random.bytes(len);
            let form = [Form::Fila, Form::Amqp, Form::Fire][random.below(3)];
            Event::Queue(
                token,
                QueueEvent::Delivery(deliveries_of(1, form, &[content, vec![0; 3_000]])),
            )
        }
        6 => Event::Queue(
            token,
            QueueEvent::SubscriptionEnded(SubscriptionEnd::QueueDeleted),
        ),
        7 => Event::Queue(
            token,
            QueueEvent::SubscriptionEnded(SubscriptionEnd::AckTimedOut { timeout_ms: 5 }),
        ),
        8 => Event::Queue(token, QueueEvent::Committed(any_results(random), vec![])),
        9 => Event::Queue(
            token,
            QueueEvent::Got(Ok(Got {
                batch: Some(deliveries(1, 1)),
                remaining: 1,
            })),
        ),
        10 => reply(AdminReply::Vhost(Ok(VHOST))),
        11 => reply(AdminReply::QueueDeclared(error())),
        12 => reply(AdminReply::Bound(Ok(()))),
        _ if random.below(4) == 0 => Event::StorageFailed { token },
        _ if random.below(2) == 0 => Event::Unavailable {
            token,
            outcome: tanda_model::Outcome::Unknown,
        },
        _ => reply(AdminReply::QueuePurged(Ok(1))),
    }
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

/// Applies a random input other than bytes or an event.
fn disturb(random: &mut Random, peer: &mut Peer) {
    match random.below(8) {
        0 => {
            let ms = random.below(40_000) as u64;
            peer.pass_ms(ms);
        }
        1 => {
            let len = peer.session.output().len();
            let take = random.below(len + 1);
            bytes::Buf::advance(peer.session.output(), take);
            peer.session.on_written(take);
        }
        2 => {
            let reason = [None, Some("memory")][random.below(2)];
            peer.session.on_alarm(peer.now, reason);
        }
        3 if random.below(20) == 0 => peer.session.close(),
        4 if random.below(20) == 0 => peer.session.begin_shutdown(peer.now),
        5 if random.below(20) == 0 => peer.session.on_end(peer.now),
        6 if random.below(20) == 0 => peer.session.on_overload(peer.now),
        _ => drop(peer.session.output().split()),
    }
}

fn let_in(random: &mut Random, peer: &mut Peer) {
    if peer.session.take_login().is_some() {
        let answer = if random.below(20) == 0 {
            Err(LoginError::Refused)
        } else {
            Ok(guest())
        };
        peer.session.on_login(peer.now, answer);
    }
}

/// Runs a session with random bytes, events, rejections and clock changes.
fn fuzz_session(seed: u64, frames: &[Vec<u8>]) {
    let mut random = Random::new(seed);
    let mut peer = Peer::accepted(LIMITS());
    if random.below(8) > 0 {
        peer.send(b"FMQ1");
        peer.say(&hello());
    }
    let mut tokens = vec![0];
    for _ in 0..80 {
        match random.below(10) {
            0 if random.below(20) == 0 => {
                let len = random.below(40);
                let bytes = random.bytes(len);
                peer.send(&bytes);
            }
            0..=5 => {
                let bytes = mutated(&mut random, frames);
                peer.send(&bytes);
            }
            6 => {
                let token = match random.below(4) {
                    0 => u32::try_from(random.below(1 << 20)).unwrap(),
                    _ => tokens[random.below(tokens.len())],
                };
                let event = any_event(&mut random, token);
                peer.event(event);
            }
            _ => disturb(&mut random, &mut peer),
        }
        let_in(&mut random, &mut peer);
        while let Some(request) = peer.session.next_request() {
            if random.below(12) == 0 {
                peer.session.on_refused(request);
                continue;
            }
            tokens.extend(token_of(&request));
            if random.below(3) > 0 {
                for event in plain_answer(&request) {
                    peer.event(event);
                }
            }
        }
        peer.session.assert_invariants();
    }
    peer.session.close();
    peer.session.assert_invariants();
}

/// A frame of the conversation with some bytes changed, its length usually kept right.
fn mutated(random: &mut Random, frames: &[Vec<u8>]) -> Vec<u8> {
    let mut frame = frames[random.below(frames.len())].clone();
    if random.below(3) > 0 {
        return frame;
    }
    for _ in 0..random.below(3) {
        let at = random.below(frame.len());
        let is_length = at < 4 || (5..9).contains(&at);
        if !is_length || random.below(20) == 0 {
            frame[at] = if random.below(2) == 0 {
                random.byte()
            } else {
                frame[at].wrapping_add(1)
            };
        }
    }
    frame
}

#[test]
fn no_bytes_and_no_events_make_a_session_panic() {
    let frames = frames();
    for seed in 0..4_000 {
        fuzz_session(seed, &frames);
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
