//! Drives a session with fragmented, damaged and random input.

use bytes::Buf;
use tanda_model::{
    AdminReply, DeliveryBatch, Event, Form, Got, Outcome, PublishResult, QueueEvent, QueueId,
    QueueRequest, Request, SubRequest, SubscribeError, SubscriptionEnd, TopologyCode,
};

use crate::Session;
use crate::lifecycle::Protocol;
use crate::login::LoginError;
use crate::test_peer::{Peer, guest};
use crate::test_random::Random;
use crate::test_replies::{
    VHOST, any_results, deliveries_of, id, plain_reply, token_of, topology_error,
};

/// What the fuzzer needs to know of a protocol.
pub(crate) trait Fuzzed: Protocol {
    /// False if the session asserts that a stored message has a content.
    const TOLERATES_ANY_CONTENT: bool = true;

    /// Deliveries of the protocol's own messages, whose IDs may start at `first`.
    fn deliveries(first: u64, count: u64) -> DeliveryBatch;

    /// Damages a frame, and usually keeps its length right.
    fn mutate(random: &mut Random, frame: &mut Vec<u8>);

    /// The immediate reply of an engine on which everything succeeds.
    fn answer(request: &Request) -> Vec<Event> {
        let Some(token) = token_of(request) else {
            return Vec::new();
        };
        let events = match request {
            Request::Admin { request, .. } => {
                let reply = Box::new(plain_reply(request));
                return vec![Event::Admin { token, reply }];
            }
            Request::Queue(_, QueueRequest::Publish(batch)) => {
                let results = vec![PublishResult::Unroutable; batch.items.len()];
                vec![QueueEvent::Published(results)]
            }
            Request::Queue(_, QueueRequest::Settle(_)) => vec![QueueEvent::Settled(Vec::new())],
            Request::Queue(_, QueueRequest::Get(_)) => vec![got(Self::deliveries(5, 1))],
            Request::Queue(_, QueueRequest::Transaction(publish, _)) => {
                let results = vec![PublishResult::Stored(id(1)); publish.items.len()];
                vec![QueueEvent::Committed(results, Vec::new())]
            }
            Request::Sub(_, SubRequest::Subscribe(_) | SubRequest::Resume(..)) => vec![
                QueueEvent::Subscribed(1, QueueId(1)),
                QueueEvent::Delivery(Self::deliveries(1, 2)),
            ],
            Request::Conn(..)
            | Request::Sub(..)
            | Request::Kv(..)
            | Request::Watch(..)
            | Request::ScriptDone { .. } => Vec::new(),
        };
        let events = events.into_iter();
        events.map(|it| Event::Queue(token, it)).collect()
    }
}

/// A session's requests and complete output when the engine replies immediately.
pub(crate) fn transcript<P: Fuzzed>(
    mut peer: Peer<P>,
    chunks: &[&[u8]],
) -> (Vec<Request>, Vec<u8>) {
    let (mut requests, mut output) = (Vec::new(), Vec::new());
    for chunk in chunks {
        peer.send(chunk);
        if peer.session.take_login().is_some() {
            peer.session.on_login(peer.now, Ok(guest()));
            peer.send(b"");
        }
        while let Some(request) = peer.session.next_request() {
            for event in P::answer(&request) {
                peer.event(event);
            }
            requests.push(request);
        }
        output.extend(peer.bytes());
    }
    assert!(peer.session.is_closing());
    (requests, output)
}

/// Runs a session with random bytes, events, rejections and clock changes.
pub(crate) fn fuzz<P: Fuzzed>(seed: u64, mut peer: Peer<P>, greeting: &[u8], frames: &[Vec<u8>]) {
    let mut random = Random::new(seed);
    if random.below(8) > 0 {
        peer.send(greeting);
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
                let mut bytes = frames[random.below(frames.len())].clone();
                P::mutate(&mut random, &mut bytes);
                peer.send(&bytes);
            }
            6 => {
                let token = match random.below(4) {
                    0 => u32::try_from(random.below(1 << 20)).unwrap(),
                    _ => tokens[random.below(tokens.len())],
                };
                let event = any_event::<P>(&mut random, token);
                peer.event(event);
            }
            _ => disturb(&mut random, &mut peer),
        }
        answer_login(&mut random, &mut peer);
        for request in peer.all_requests() {
            if random.below(12) == 0 {
                peer.session.on_refused(request);
                continue;
            }
            tokens.extend(token_of(&request));
            if random.below(3) > 0 {
                for event in P::answer(&request) {
                    peer.event(event);
                }
            }
        }
        peer.session.assert_invariants();
    }
    peer.session.close();
    peer.session.assert_invariants();
}

/// Changes a few bytes of every third frame, but seldom those that delimit it.
pub(crate) fn change_bytes(
    random: &mut Random,
    frame: &mut [u8],
    is_framing: impl Fn(usize) -> bool,
) {
    if random.below(3) > 0 {
        return;
    }
    for _ in 0..random.below(3) {
        let at = random.below(frame.len());
        if !is_framing(at) || random.below(20) == 0 {
            frame[at] = [random.byte(), frame[at].wrapping_add(1)][random.below(2)];
        }
    }
}

/// A random event for any token. The session must tolerate unexpected ones.
fn any_event<P: Fuzzed>(random: &mut Random, token: u32) -> Event {
    let queue = |event| Event::Queue(token, event);
    let ended = |reason| queue(QueueEvent::SubscriptionEnded(reason));
    let reply = |reply| Event::Admin {
        token,
        reply: Box::new(reply),
    };
    let error = topology_error(TopologyCode::NotFound, "why");
    match random.below(17) {
        0 => queue(QueueEvent::Published(any_results(random))),
        1 => queue(QueueEvent::Settled(vec![])),
        2 => queue(QueueEvent::Subscribed(1, QueueId(1))),
        3 => queue(QueueEvent::SubscribeFailed(SubscribeError::QueueNotFound)),
        4 => queue(QueueEvent::Delivery(P::deliveries(1, 3))),
        5 if P::TOLERATES_ANY_CONTENT => {
            let len = random.below(40);
            let contents = [random.bytes(len), vec![0; 3_000]];
            let form = [Form::Fila, Form::Amqp, Form::Fire][random.below(3)];
            queue(QueueEvent::Delivery(deliveries_of(1, form, &contents)))
        }
        6 => ended(SubscriptionEnd::QueueDeleted),
        7 => ended(SubscriptionEnd::AckTimedOut { timeout_ms: 5 }),
        8 => queue(QueueEvent::Committed(any_results(random), vec![])),
        9 => queue(got(P::deliveries(1, 1))),
        10 => reply(AdminReply::Vhost(Ok(VHOST))),
        11 => reply(AdminReply::QueueDeclared(error)),
        12 => reply(AdminReply::Bound(Ok(()))),
        13 => reply(AdminReply::QueuePurged(Ok(1))),
        14 => reply(AdminReply::Queues(vec![])),
        15 => reply(AdminReply::Config(None)),
        _ if random.below(2) == 0 => Event::StorageFailed { token },
        _ => Event::Unavailable {
            token,
            outcome: Outcome::Unknown,
        },
    }
}

fn got(batch: DeliveryBatch) -> QueueEvent {
    QueueEvent::Got(Ok(Got {
        batch: Some(batch),
        remaining: 1,
    }))
}

/// Applies a random input other than bytes or an event.
fn disturb(random: &mut Random, peer: &mut Peer<impl Protocol>) {
    match random.below(8) {
        0 => {
            let ms = random.below(40_000) as u64;
            peer.pass_ms(ms);
        }
        1 => {
            let len = peer.session.output().len();
            let take = random.below(len + 1);
            peer.session.output().advance(take);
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
        7 if random.below(4) == 0 => drop(peer.session.output().split()),
        _ => drop(peer.bytes()),
    }
}

fn answer_login(random: &mut Random, peer: &mut Peer<impl Protocol>) {
    if peer.session.take_login().is_some() {
        let answer = if random.below(20) == 0 {
            Err(LoginError::Refused)
        } else {
            Ok(guest())
        };
        peer.session.on_login(peer.now, answer);
    }
}
