//! No reply overtakes the result of an earlier publish.

use tanda_model::{
    Event, Outcome, PublishError, PublishResult, QueueEvent, QueueRequest, Request, SubRequest,
};
use tanda_wire::amqp::{basic, channel, confirm, connection, queue, tx};

use super::{Peer, channel_close, frame, line, plain, short, stored};
use crate::Session;
use crate::pending::LARGE_READS_MAX;

fn no_exchange(token: u32) -> Event {
    let result = PublishResult::Refused(PublishError::ExchangeNotFound);
    Event::Queue(token, QueueEvent::Published(vec![result]))
}

fn purge(no_wait: bool) -> Vec<u8> {
    let queue = short("q");
    frame(1, queue::Purge { queue, no_wait })
}

fn closes() -> [(Vec<u8>, String); 2] {
    let (channel, connection) = (channel::Close::default(), connection::Close::default());
    [
        (frame(1, channel), line(1, channel::CloseOk {})),
        (frame(0, connection), line(0, connection::CloseOk {})),
    ]
}

#[test]
fn the_error_replaces_a_reply_and_precedes_a_close_ok() {
    let methods = [
        frame(1, basic::Qos::default()),
        frame(1, basic::Recover { requeue: true }),
        frame(1, channel::Flow { active: true }),
        frame(1, confirm::Select::default()),
        frame(1, tx::Select {}),
        purge(false),
        purge(true),
    ];
    let closes = closes().map(|(close, reply)| (close, Some(reply)));
    for (method, reply) in methods.map(|it| (it, None)).into_iter().chain(closes) {
        let mut peer = Peer::open();
        peer.send(&[plain(1, "q", b"x"), method].concat());
        let (token, _) = peer.published();
        assert_eq!(peer.bytes(), b"");
        peer.event(no_exchange(token));
        let error = channel_close(1, 404, "NOT_FOUND - no exchange '' in vhost '/'", (60, 40));
        assert_eq!(
            peer.lines(),
            Vec::from_iter([error].into_iter().chain(reply))
        );
        assert!(peer.requests().is_empty());
    }
}

#[test]
fn a_method_waits_for_all_publishes_of_its_own_channel_only() {
    let mut peer = Peer::open();
    let [first, second] = [(); 2].map(|()| {
        peer.send(&plain(1, "q", b"x"));
        peer.published().0
    });
    peer.say(1, basic::Qos::default());
    peer.open_channel(2);
    peer.send(&plain(1, "q", b"later"));
    peer.event(stored(second, 1));
    assert!(peer.bytes().is_empty() && peer.requests().is_empty());
    peer.event(stored(first, 1));
    assert_eq!(peer.lines(), [line(1, basic::QosOk {})]);
    peer.published();
}

#[test]
fn a_waiting_close_ends_the_consumers_at_once() {
    for (close, reply) in closes() {
        let mut peer = Peer::open();
        peer.consume_q();
        peer.send(&plain(1, "q", b"x"));
        let (token, outcome) = (peer.published().0, Outcome::Unknown);
        peer.send(&close);
        assert!(matches!(
            peer.request(),
            Request::Sub(_, SubRequest::Unsubscribe(_))
        ));
        peer.event(Event::Unavailable { token, outcome });
        let text = format!("PRECONDITION_FAILED - {outcome}");
        assert_eq!(
            peer.lines(),
            [channel_close(1, 406, &text, (60, 40)), reply]
        );
    }
}

#[test]
fn a_waiting_method_runs_if_the_peer_disconnects() {
    let mut peer = Peer::open();
    peer.send(&[plain(1, "q", b"x"), purge(true)].concat());
    peer.published();
    peer.session.on_end(peer.now);
    peer.asked();
}

#[test]
fn released_methods_keep_to_the_limit_of_large_reads() {
    let mut peer = Peer::open();
    (2..=9).for_each(|number| peer.open_channel(number));
    peer.send(&Vec::from_iter((1..=9).flat_map(|it| plain(it, "q", b"x"))));
    let (token, _) = peer.published();
    let (queue, no_ack) = (short("q"), false);
    (1..=9).for_each(|number| peer.say(number, basic::Get { queue, no_ack }));
    peer.event(stored(token, 9));
    let requests = peer.requests();
    assert_eq!(requests.len(), LARGE_READS_MAX);
    let (token, outcome) = (requests[0].reply_to().unwrap().token, Outcome::NotExecuted);
    peer.event(Event::Unavailable { token, outcome });
    assert!(matches!(
        peer.request(),
        Request::Queue(_, QueueRequest::Get { .. })
    ));
}
