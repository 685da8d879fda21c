//! `connection.blocked`: an alarm blocks publishers and nothing else.

use std::sync::Arc;

use tanda_model::{Event, PublishError, PublishResult, QueueEvent};
use tanda_wire::amqp::{basic, connection};

use super::{AmqpConfig, Peer, basic_ack, frame, line, plain, raw_frame, short};
use crate::Session;
use crate::login::Unrestricted;
use crate::test_peer::guest;

fn blocked() -> String {
    line(
        0,
        connection::Blocked {
            reason: short("low on memory"),
        },
    )
}

#[test]
fn a_publisher_is_notified_once_and_blocked() {
    let mut peer = Peer::open();
    peer.send(&plain(1, "q", b"before"));
    let (token, _) = peer.published();
    peer.event(super::stored(token, 1));
    peer.session.on_alarm(peer.now, Some("memory"));
    assert_eq!(peer.lines(), [blocked()]);
    peer.session.on_alarm(peer.now, Some("disk"));
    assert_eq!(peer.bytes(), b"");
    peer.send(&[frame(1, basic::Qos::default()), plain(1, "q", b"waits")].concat());
    // Frames before the publish were processed.
    assert_eq!(peer.lines(), [line(1, basic::QosOk {})]);
    assert!(peer.requests().is_empty());
    assert!(!peer.session.wants_input());
    peer.session.on_alarm(peer.now, None);
    assert_eq!(peer.lines(), [line(0, connection::Unblocked {})]);
    assert!(peer.session.wants_input());
    peer.send(b"");
    assert_eq!(peer.published().1.items.len(), 1);
}

#[test]
fn an_alarm_does_not_block_a_consumer() {
    let mut peer = Peer::open();
    peer.session.on_alarm(peer.now, Some("memory"));
    assert_eq!(peer.bytes(), b"");
    let token = peer.consume_q();
    peer.deliver(token, 1);
    peer.say(1, basic_ack(1, false));
    assert_eq!(peer.settled().1.items.len(), 1);
    // The notification comes with the first publish.
    peer.send(&plain(1, "q", b"x"));
    assert_eq!(peer.lines(), [blocked()]);
    assert!(peer.requests().is_empty());
}

#[test]
fn clients_without_the_capability_are_blocked_silently() {
    let mut peer = Peer::open_as(AmqpConfig::default(), &[], guest());
    peer.open_channel(1);
    peer.session.on_alarm(peer.now, Some("memory"));
    peer.send(&plain(1, "q", b"x"));
    assert_eq!(peer.bytes(), b"");
    assert!(peer.requests().is_empty());
    peer.session.on_alarm(peer.now, None);
    assert_eq!(peer.bytes(), b"");
    peer.send(b"");
    assert_eq!(peer.published().1.items.len(), 1);
}

#[test]
fn heartbeats_and_close_work_while_blocked() {
    let mut peer = Peer::open();
    peer.session.on_alarm(peer.now, Some("memory"));
    peer.send(&plain(1, "q", b"x"));
    peer.bytes();
    for _ in 0..10 {
        assert!(peer.session.wants_read());
        peer.pass_ms(30_000);
        peer.send(&raw_frame(8, 0, b""));
    }
    assert!(!peer.session.is_closing());
    assert!(peer.lines().len() > 5);
    peer.say(0, connection::Close::default());
    assert_eq!(peer.lines(), [line(0, connection::CloseOk {})]);
    assert!(peer.session.is_closing());
    assert!(
        peer.requests().is_empty(),
        "the message that waited goes with it"
    );
}

#[test]
fn read_ahead_is_bounded_while_blocked() {
    let mut peer = Peer::open();
    peer.session.on_alarm(peer.now, Some("memory"));
    for _ in 0..3 {
        assert!(peer.session.wants_read());
        peer.send(&plain(1, "q", &[0; 100_000]));
    }
    assert!(!peer.session.wants_read());
    // Heartbeats are not enforced while the socket is not read.
    peer.pass_ms(1_000_000);
    assert!(!peer.session.is_closing());
}

#[test]
fn a_message_that_has_begun_is_finished() {
    let mut peer = Peer::open();
    let whole = plain(1, "q", b"begun");
    let (left, right) = whole.split_at(40);
    peer.send(left);
    peer.session.on_alarm(peer.now, Some("memory"));
    peer.send(right);
    assert_eq!(peer.published().1.items.len(), 1);
}

#[test]
fn an_alarm_from_before_the_connection_counts() {
    let mut peer = Peer::logging_in(AmqpConfig::default(), &super::client_properties());
    peer.session.on_alarm(peer.now, Some("memory"));
    peer.session
        .on_login(peer.now, Ok(Arc::new(Unrestricted::new("guest"))));
    let open = connection::Open {
        virtual_host: short("/"),
    };
    peer.send(&[frame(0, super::TUNE_OK), frame(0, open)].concat());
    let requests = peer.requests();
    let [_, tanda_model::Request::Admin { reply, .. }] = &requests[..] else {
        panic!("{requests:?}")
    };
    peer.admin(
        reply.token,
        tanda_model::AdminReply::Vhost(Ok(super::VHOST)),
    );
    peer.bytes();
    peer.open_channel(1);
    peer.send(&plain(1, "q", b"x"));
    assert_eq!(peer.lines(), [blocked()]);
}

#[test]
fn a_message_overtaken_by_an_alarm_is_rejected_with_the_cause() {
    let mut peer = Peer::open();
    peer.send(&plain(1, "q", b"x"));
    let (token, _) = peer.published();
    peer.session.on_alarm(peer.now, Some("memory"));
    let results = vec![PublishResult::Refused(PublishError::Storage)];
    peer.queue_event(token, QueueEvent::Published(results));
    let close = peer.lines().pop().unwrap();
    assert!(close.contains("the broker is low on memory"), "{close}");
}

#[test]
fn a_connection_that_the_engine_blocks_resumes_only_without_an_alarm() {
    let mut peer = Peer::open();
    peer.send(&plain(1, "q", b"before"));
    peer.published();
    peer.event(Event::Blocked(Some("queue 'q'".to_owned())));
    let reason = short("queue 'q'");
    assert_eq!(peer.lines(), [line(0, connection::Blocked { reason })]);
    peer.send(&plain(1, "q", b"waits"));
    assert!(peer.requests().is_empty() && peer.session.is_blocked());
    assert_eq!(peer.session.status().blocked_reason.unwrap(), "queue 'q'");
    peer.session.on_alarm(peer.now, Some("disk"));
    peer.session.on_alarm(peer.now, None);
    peer.session.on_alarm(peer.now, Some("memory"));
    peer.event(Event::Blocked(None));
    assert_eq!(peer.bytes(), b"");
    peer.session.on_alarm(peer.now, None);
    assert_eq!(peer.lines(), [line(0, connection::Unblocked {})]);
    peer.send(b"");
    assert!(peer.published().1.blockable.is_some());
}

#[test]
fn a_limit_closes_a_channel_without_confirms_with_its_text() {
    let mut peer = Peer::open();
    peer.send(&plain(1, "q", b"x"));
    let (token, _) = peer.published();
    for event in crate::test_replies::limited(token, "queue 'q' is large") {
        peer.event(event);
    }
    let close = peer.lines().pop().unwrap();
    assert!(close.contains("is large"), "{close}");
}

#[test]
fn the_probes_of_a_blocked_publisher_become_rarer_in_each_pause() {
    let mut peer = Peer::open();
    for _ in 0..2 {
        peer.session.on_alarm(peer.now, Some("memory"));
        let sent = (1..100).filter(|_| {
            peer.session.probe();
            !peer.bytes().is_empty()
        });
        assert_eq!(sent.collect::<Vec<_>>(), [1, 2, 4, 8, 16, 32, 64, 96]);
        peer.session.on_alarm(peer.now, None);
    }
}
