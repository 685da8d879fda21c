//! What operators see of a connection, and closing it on their request.

use std::sync::Arc;

use tanda_model::{Held, QueueEvent, Request, SubRequest};
use tanda_wire::amqp::{TableWriter, Value, basic, channel};

use super::{AmqpConfig, Peer, basic_ack, connection_close, deliveries, plain, short, table};
use crate::Session;
use crate::login::Unrestricted;
use crate::status::ChannelStatus;

#[test]
fn the_status_has_the_settings_and_counters_of_each_channel() {
    let mut peer = Peer::open();
    let opened = peer.session.summary().unwrap();
    peer.confirm_select(1);
    assert_ne!(peer.session.summary(), Some(opened));
    let token = peer.consume_q();
    let configured = peer.session.summary();
    // The second and third take the fast path.
    peer.send(&plain(1, "q", b"body").repeat(3));
    peer.deliver(token, 4);
    let (delivery_tag, multiple) = (2, true);
    let ack = basic_ack(delivery_tag, multiple);
    peer.say(1, ack);
    let reject = basic::Reject {
        delivery_tag: 3,
        requeue: true,
    };
    peer.say(1, reject);
    assert_eq!(peer.session.summary(), configured, "messages change it");
    let status = peer.session.status();
    assert_eq!((&*status.user, &*status.vhost), ("guest", "/"));
    assert_eq!((status.mechanism, status.heartbeat_ms), ("PLAIN", 60_000));
    let expected = ChannelStatus {
        number: 1,
        epoch: 1,
        confirm: true,
        consumers: 1,
        unacked: 1,
        unconfirmed: 3,
        published: 3,
        delivered: 4,
        acked: 2,
        ..ChannelStatus::default()
    };
    assert_eq!(status.channels, [expected]);
    peer.say(2, channel::Open::default());
    let summary = peer.session.summary().unwrap();
    assert_eq!((summary.channels, summary.channels_opened), (2, 2));
}

#[test]
fn client_properties_that_are_too_long_or_mistyped_are_dropped() {
    let long = "x".repeat(3000);
    let mut sent = table(&[
        ("notes", Value::text(&long)),
        ("connection_name", Value::text("billing")),
        ("version", Value::I32(3)),
        ("pid", Value::I32(7)),
    ]);
    for name in ["capabilities", "nested"] {
        TableWriter::new(&mut sent).table(short(name), |table| {
            table.value(short("basic.nack"), &Value::text("yes"));
        });
    }
    let guest = Arc::new(Unrestricted::new("guest"));
    let peer = Peer::open_as(AmqpConfig::default(), &sent, guest);
    let kept = table(&[
        ("connection_name", Value::text("billing")),
        ("pid", Value::I32(7)),
    ]);
    assert_eq!(peer.session.status().client_properties, kept);
}

#[test]
fn a_forced_close_of_a_blocked_connection_waits_one_second() {
    let mut peer = Peer::open();
    peer.session.on_alarm(peer.now, Some("memory"));
    peer.send(&plain(1, "q", b"waits"));
    peer.bytes();
    assert!(peer.session.summary().unwrap().is_blocked);
    peer.session.on_forced_close(peer.now, "maintenance");
    let close = connection_close(320, "CONNECTION_FORCED - maintenance", (0, 0));
    assert_eq!(peer.lines(), [close]);
    assert_eq!(peer.session.summary(), None);
    peer.send(b"");
    assert!(peer.requests().is_empty());
    peer.pass_ms(999);
    assert!(!peer.session.is_closing());
    peer.pass_ms(1);
    assert!(peer.session.is_closing());
}

/// The deliveries are discarded, so a no-ack consumer would lose its whole queue.
#[test]
fn a_closing_connection_stops_the_deliveries_to_its_consumers() {
    let closes: [fn(&mut Peer); 4] = [
        |peer| peer.session.on_forced_close(peer.now, "maintenance"),
        |peer| peer.session.on_dismissed(peer.now, "user deleted"),
        |peer| peer.session.on_overload(peer.now),
        |peer| peer.say(9, basic::Qos::default()),
    ];
    for close in closes {
        let mut peer = Peer::open();
        let token = peer.consume_q();
        close(&mut peer);
        assert_eq!(peer.session.summary(), None);
        peer.queue_event(token, QueueEvent::Delivery(deliveries(1, 1)));
        let request = peer.request();
        let Request::Sub(sub, SubRequest::Unsubscribe(Held::Requeue)) = request else {
            panic!("{request:?}")
        };
        assert_eq!(sub.token, token);
    }
}
