//! `flow` during resource alarms.

use tanda_model::{Event, PublishError, PublishResult, QueueEvent};
use tanda_wire::firemq::session::Close;

use super::{FireConfig, Peer, WELCOME, ack, frame, hello, message, stored};
use crate::Session;
use crate::test_peer::guest;

#[test]
fn an_alarm_and_its_end_are_each_announced_once() {
    let mut peer = Peer::open();
    peer.session.on_alarm(peer.now, Some("memory"));
    assert_eq!(peer.lines(), ["flow pause=true"]);
    peer.session.on_alarm(peer.now, Some("disk"));
    assert_eq!(peer.bytes(), b"");
    peer.session.on_alarm(peer.now, None);
    // `pause=false` is the zero value, so it is omitted.
    assert_eq!(peer.lines(), ["flow"]);
    peer.session.on_alarm(peer.now, None);
    assert_eq!(peer.bytes(), b"");
}

#[test]
fn a_client_connecting_during_an_alarm_is_paused_after_welcome() {
    let mut peer = Peer::greeted(FireConfig::default(), &hello());
    peer.session.on_alarm(peer.now, Some("disk"));
    assert_eq!(peer.bytes(), b"");
    peer.session.on_login(peer.now, Ok(guest()));
    peer.enter();
    assert_eq!(peer.lines(), [WELCOME, "flow pause=true"]);
}

#[test]
fn a_paused_publisher_is_not_read_but_deliveries_continue() {
    let mut peer = Peer::open();
    let token = peer.subscribe_q();
    peer.session.on_alarm(peer.now, Some("memory"));
    peer.lines();
    peer.deliver(token, 2);
    let ack = ack(1, false);
    peer.say(&ack);
    peer.settled();
    assert!(peer.session.wants_input());
    peer.send(&message(1, "q", b"x"));
    assert_eq!(peer.requests().len(), 0);
    assert!(!peer.session.wants_input());
    // The session reads ahead a little, to detect that the peer closes.
    assert!(peer.session.wants_read());
    peer.send(&message(2, "q", &vec![b'x'; 300 << 10]));
    assert!(!peer.session.wants_read());
    // Heartbeats are not enforced while the socket is not read.
    peer.pass_ms(1_000_000);
    assert!(!peer.session.is_closing());
    assert_eq!(peer.lines(), ["ping"]);
    peer.session.on_alarm(peer.now, None);
    assert!(peer.session.wants_input());
    peer.session.on_bytes(peer.now, &mut peer.input);
    let (_, batch) = peer.published();
    assert_eq!(batch.items.len(), 2);
    assert_eq!(peer.lines(), ["flow"]);
}

#[test]
fn a_close_during_an_alarm_accepts_the_earlier_publishes() {
    let mut peer = Peer::open();
    peer.session.on_alarm(peer.now, Some("memory"));
    peer.lines();
    let messages = [message(1, "q", b"a"), message(2, "q", b"b")].concat();
    peer.send(&messages);
    assert_eq!(peer.requests().len(), 0);
    peer.send(&frame(&Close::default()));
    let (token, batch) = peer.published();
    assert_eq!(batch.items.len(), 2);
    peer.event(stored(token, 2));
    assert_eq!(peer.lines(), ["confirm upto=2", "close code=200"]);
    assert!(peer.session.is_closing());
}

#[test]
fn a_message_overtaken_by_an_alarm_is_rejected_with_the_cause() {
    let mut peer = Peer::open();
    peer.send(&message(1, "q", b"x"));
    let (token, _) = peer.published();
    peer.session.on_alarm(peer.now, Some("file descriptors"));
    let results = vec![PublishResult::Refused(PublishError::Storage)];
    peer.queue_event(token, QueueEvent::Published(results));
    let nack = "confirm seq=1 nack=true code=506 msg=the broker is low on file descriptors";
    assert_eq!(peer.lines(), ["flow pause=true", nack]);
}

#[test]
fn a_limit_pauses_the_connection_and_a_rejection_has_its_text() {
    let mut peer = Peer::open();
    peer.send(&message(1, "q", b"x"));
    let (token, _) = peer.published();
    peer.event(Event::Blocked(Some("q is large".to_owned())));
    for event in crate::test_replies::limited(token, "q is large") {
        peer.event(event);
    }
    peer.event(Event::Blocked(None));
    let nack = "confirm seq=1 nack=true code=506 msg=q is large";
    assert_eq!(peer.lines(), ["flow pause=true", nack, "flow"]);
}

#[test]
fn a_paused_publisher_is_not_read_to_the_end_of_a_large_message() {
    let mut peer = Peer::open();
    peer.session.on_alarm(peer.now, Some("memory"));
    let large = message(1, "q", &vec![b'x'; 1 << 20]);
    let (start, rest) = large.split_at(300 << 10);
    peer.send(start);
    assert!(peer.session.is_blocked() && !peer.session.wants_read());
    peer.session.on_alarm(peer.now, None);
    peer.send(rest);
    assert_eq!(peer.published().1.items.len(), 1);
}
