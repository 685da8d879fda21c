//! No input panics a session, and fragmentation has no effect.

use tanda_model::{
    AdminReply, Event, Form, Got, PublishResult, QueueEvent, QueueId, QueueRequest, Request,
    SubRequest, SubscribeError, SubscriptionEnd, TopologyCode,
};
use tanda_wire::amqp::{
    MethodId, PropertyValues, Table, TableWriter, Value, basic, channel, confirm, connection,
    exchange, queue, tx,
};

use super::{
    AmqpConfig, Peer, TUNE_OK, VHOST, client_properties, deliveries, deliveries_of, frame, id,
    message, plain, raw_frame, short, start_ok, topology_error,
};
use crate::Session;
use crate::login::{LoginError, Unrestricted};
use crate::test_random::Random;
use crate::test_replies::{any_results, plain_reply, token_of};

/// The start of every conversation.
fn greeting() -> Vec<Vec<u8>> {
    let open = connection::Open {
        virtual_host: short("/"),
    };
    vec![
        b"AMQP\0\0\x09\x01".to_vec(),
        frame(0, start_ok(&client_properties(), b"\0guest\0guest")),
        frame(0, TUNE_OK),
        frame(0, open),
        frame(1, channel::Open {}),
        frame(2, channel::Open {}),
    ]
}

fn headers() -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = TableWriter::new(&mut out);
    writer.value(short("x-fairness-key"), &Value::text("tenant"));
    writer.array(short("BCC"), |array| {
        array.value(&Value::text("b"));
    });
    writer.array(short("CC"), |array| {
        array.value(&Value::text("c"));
    });
    out
}

/// Messages, settlements and consumers.
fn messages() -> Vec<Vec<u8>> {
    let headers = headers();
    let properties = PropertyValues {
        headers: Some(Table::new(&headers).unwrap()),
        expiration: Some(short("5")),
        ..PropertyValues::default()
    };
    let mandatory = basic::Publish {
        exchange: short("ex"),
        mandatory: true,
        ..basic::Publish::default()
    };
    let consume = basic::Consume {
        queue: short("q"),
        consumer_tag: short("c"),
        ..basic::Consume::default()
    };
    let replies = basic::Consume {
        queue: short("amq.rabbitmq.reply-to"),
        no_ack: true,
        ..consume
    };
    let qos = basic::Qos {
        prefetch_count: 3,
        ..basic::Qos::default()
    };
    let ack = basic::Ack {
        delivery_tag: 0,
        multiple: true,
    };
    let get = basic::Get {
        queue: short("q"),
        no_ack: false,
    };
    vec![
        plain(1, "q", b"hello"),
        plain(1, "q", b""),
        message(2, mandatory, &properties, &[b'x'; 300]),
        frame(1, confirm::Select { no_wait: false }),
        plain(1, "q", b"confirmed"),
        frame(1, qos),
        frame(1, consume),
        frame(1, ack),
        frame(
            1,
            basic::Qos {
                global: true,
                ..qos
            },
        ),
        frame(1, basic::Recover { requeue: true }),
        frame(1, get),
        frame(2, tx::Select {}),
        message(2, mandatory, &properties, b"tx"),
        frame(2, tx::Commit {}),
        frame(2, replies),
        frame(2, tx::Rollback {}),
    ]
}

/// A conversation that uses every family of methods.
fn conversation() -> Vec<Vec<u8>> {
    let declare = queue::Declare {
        queue: short("q"),
        exclusive: true,
        ..queue::Declare::default()
    };
    let cancel = basic::Cancel {
        consumer_tag: short("c"),
        no_wait: false,
    };
    let delete = queue::Delete {
        queue: short("q"),
        ..queue::Delete::default()
    };
    let purge = queue::Purge {
        queue: short("q"),
        no_wait: false,
    };
    let mut all = greeting();
    all.extend([
        frame(1, declare),
        frame(1, exchange::Declare::default()),
        frame(1, queue::Bind::default()),
    ]);
    all.extend(messages());
    all.extend([
        frame(1, cancel),
        frame(1, purge),
        frame(1, delete),
        raw_frame(8, 0, b""),
        frame(1, channel::Close::default()),
        frame(0, connection::Close::default()),
    ]);
    all
}

/// The conversation's frames plus invalid ones.
fn frames() -> Vec<Vec<u8>> {
    let mut frames = conversation();
    // Otherwise most sessions end early.
    frames.pop();
    let ack = |delivery_tag, multiple| basic::Ack {
        delivery_tag,
        multiple,
    };
    frames.extend([
        frame(1, ack(1, false)),
        frame(1, ack(2, true)),
        frame(2, ack(9, true)),
        frame(1, channel::CloseOk {}),
        frame(2, channel::CloseOk {}),
        frame(3, channel::Open {}),
    ]);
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
        Request::Queue(reply, QueueRequest::Transaction(publish, _)) => vec![Event::Queue(
            reply.token,
            QueueEvent::Committed(
                vec![PublishResult::Stored(id(1)); publish.items.len()],
                Vec::new(),
            ),
        )],
        Request::Conn(..)
        | Request::Sub(_, SubRequest::Grant(_) | SubRequest::Unsubscribe(_))
        | Request::Kv(..)
        | Request::Watch(..)
        | Request::ScriptDone { .. } => Vec::new(),
    }
}

/// A session's complete output when the engine replies immediately.
fn transcript(chunks: &[&[u8]]) -> Vec<u8> {
    let mut peer = Peer::accepted(AmqpConfig::default());
    let mut said = Vec::new();
    for chunk in chunks {
        peer.send(chunk);
        loop {
            if peer.session.take_login().is_some() {
                let identity = std::sync::Arc::new(Unrestricted::new("guest"));
                peer.session.on_login(peer.now, Ok(identity));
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

/// Sorted lines per channel, because the engine decides when confirms and deliveries arrive.
fn by_channel(said: &[u8]) -> Vec<Vec<String>> {
    let mut lines = vec![Vec::new(); 3];
    for line in super::shown(said) {
        let number = usize::from(line.as_bytes()[0] - b'0');
        lines[number].push(line);
    }
    lines.iter_mut().for_each(|lines| lines.sort());
    lines
}

#[test]
fn fragmentation_does_not_change_a_conversation() {
    let whole = conversation().concat();
    let bytes: Vec<&[u8]> = whole.chunks(1).collect();
    let expected = by_channel(&transcript(&bytes));
    assert!(
        expected.iter().map(Vec::len).sum::<usize>() > 30,
        "{expected:#?}"
    );
    for cut in 0..=whole.len() {
        let (left, right) = whole.split_at(cut);
        let said = by_channel(&transcript(&[left, right]));
        assert_eq!(said, expected, "cut at {cut}");
    }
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
                QueueEvent::Delivery(deliveries_of(1, form, &[content])),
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

const LIMITS: fn() -> AmqpConfig = || AmqpConfig {
    max_message_bytes: 2_000,
    partial_bytes_max: 3_000,
    tx_bytes_max: 2_000,
    outbound_bytes_max: 2_000,
    reply_bytes_max: 2_000,
    consumers_max: 3,
    unacked_max: 5,
    requests_in_flight_max: 8,
    publish_bytes_in_flight_max: 4_000,
    ..AmqpConfig::default()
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
        _ => {
            peer.bytes();
        }
    }
}

/// Runs a session with random bytes, events, rejections and clock changes.
fn fuzz_session(seed: u64, frames: &[Vec<u8>]) {
    let mut random = Random::new(seed);
    let mut peer = Peer::accepted(LIMITS());
    if random.below(8) > 0 {
        for frame in greeting() {
            peer.send(&frame);
        }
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
        if peer.session.take_login().is_some() {
            let answer = if random.below(20) == 0 {
                Err(LoginError::Refused)
            } else {
                let identity = Unrestricted::new("guest");
                Ok(std::sync::Arc::new(identity) as std::sync::Arc<dyn crate::login::Identity>)
            };
            peer.session.on_login(peer.now, answer);
        }
        for request in peer.all_requests() {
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
        let is_length = (3..7).contains(&at) || at + 1 == frame.len();
        if at > 0 && (!is_length || random.below(20) == 0) {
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
fn every_method_tolerates_every_short_payload() {
    let mut random = Random::new(5);
    for id in MethodId::all() {
        for len in 0..24 {
            for fill in [0, 1, 0xFF] {
                let mut payload = id.to_bytes().to_vec();
                payload.extend(if fill == 1 {
                    random.bytes(len)
                } else {
                    vec![fill; len]
                });
                for number in [0, 1, 2] {
                    let mut peer = Peer::open();
                    peer.send(&raw_frame(1, number, &payload));
                    peer.all_requests();
                    peer.bytes();
                    peer.session.close();
                }
            }
        }
    }
}
