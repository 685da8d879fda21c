//! Keepalive, backpressure and connection shutdown.

use tanda_model::{ConnRequest, Event, QueueEvent, QueueId, QueueRequest, Request, SubRequest};
use tanda_wire::fila::consume::Consume;
use tanda_wire::fila::control::Disconnect;
use tanda_wire::fila::frame::FrameHeader;
use tanda_wire::fila::queue_admin::ListQueues;
use tanda_wire::fila::{Capabilities, ErrorCode, Opcode};

use super::{Peer, config, deliveries, frame_of, raw_frame, token};
use crate::Session;
use crate::fila::SessionConfig;

#[test]
fn silence_is_pinged_and_no_pong_closes() {
    let mut peer = Peer::open();
    assert_eq!(
        peer.now.until(peer.session.next_deadline().unwrap()),
        15_000
    );
    peer.pass_ms(14_999);
    assert!(peer.frames().is_empty());
    peer.pass_ms(1);
    assert_eq!(
        peer.frame().header,
        FrameHeader::new(Opcode::Ping, 0x8000_0001)
    );
    assert_eq!(
        peer.now.until(peer.session.next_deadline().unwrap()),
        30_000
    );
    // Neither a mismatched pong nor another frame satisfies the ping.
    peer.send(&raw_frame(0x04, 0, 0x8000_0002, &[]));
    peer.send(&raw_frame(0x15, 0, 1, &[0; 4]));
    peer.pass_ms(29_999);
    assert!(!peer.session.is_closing());
    peer.pass_ms(1);
    assert!(peer.session.is_closing());
    assert!(peer.frames().is_empty());
}

#[test]
fn nothing_follows_the_part_of_a_frame_that_a_dead_peer_got() {
    let mut peer = Peer::open();
    let subscription = peer.subscribe(1);
    peer.call(2, &ListQueues {});
    let asked = token(&peer.request());
    peer.pass_ms(15_000);
    let part = peer.session.output().split_to(7).len();
    peer.session.on_written(part);
    peer.pass_ms(30_000);
    assert!(peer.session.is_closing());
    // In-flight replies and a delivery.
    peer.event(Event::StorageFailed { token: asked });
    peer.queue_event(subscription, QueueEvent::Delivery(deliveries(&[b"a"])));
    peer.send(&raw_frame(0x04, 0, 0x8000_0001, &[]));
    assert!(peer.session.output().is_empty());
    peer.session.assert_invariants();
}

#[test]
fn a_pong_or_any_byte_postpones_the_next_ping() {
    let mut peer = Peer::open();
    peer.pass_ms(15_000);
    assert_eq!(peer.frame().header.request_id, 0x8000_0001);
    peer.pass_ms(29_000);
    peer.send(&raw_frame(0x04, 0, 0x8000_0001, &[]));
    peer.pass_ms(14_000);
    peer.send(&[0]);
    peer.pass_ms(14_999);
    assert!(peer.frames().is_empty());
    peer.pass_ms(1);
    assert_eq!(
        peer.frame().header,
        FrameHeader::new(Opcode::Ping, 0x8000_0002)
    );
}

#[test]
fn reprocessing_buffered_input_does_not_reset_the_keepalive() {
    let limits = SessionConfig {
        requests_in_flight_max: 1,
        ..config()
    };
    let mut peer = Peer::open_with(limits, Capabilities::NONE);
    peer.send(&[0]);
    peer.pass_ms(10_000);
    peer.session.on_bytes(peer.now, &mut peer.input);
    peer.pass_ms(5_000);
    assert_eq!(peer.frame().header.opcode, Opcode::Ping);
}

#[test]
fn the_keepalive_pauses_while_the_socket_is_not_read() {
    let limits = SessionConfig {
        requests_in_flight_max: 1,
        ..config()
    };
    let mut peer = Peer::open_with(limits, Capabilities::NONE);
    peer.call(1, &ListQueues {});
    assert!(!peer.session.wants_read());
    let token = token(&peer.request());
    peer.pass_ms(1_000_000);
    assert!(peer.frames().is_empty());
    assert!(!peer.session.is_closing());
    peer.event(Event::StorageFailed { token });
    assert!(peer.session.wants_read());
    assert_eq!(peer.frames().len(), 1);
    assert_eq!(
        peer.now.until(peer.session.next_deadline().unwrap()),
        15_000
    );
}

#[test]
fn requests_beyond_the_bound_wait_in_the_input() {
    let limits = SessionConfig {
        requests_in_flight_max: 2,
        ..config()
    };
    let mut peer = Peer::open_with(limits, Capabilities::NONE);
    let mut out = Vec::new();
    for id in 1..=4 {
        out.extend_from_slice(&raw_frame(0x10, 0, id, &[0; 4]));
    }
    peer.send(&out);
    let requests = peer.requests();
    assert_eq!(requests.len(), 2);
    assert!(!peer.session.wants_read());
    assert_eq!(peer.input.len(), 28);
    peer.queue_event(token(&requests[1]), QueueEvent::Published(vec![]));
    assert_eq!(peer.requests().len(), 1);
    assert_eq!(peer.input.len(), 14);
    peer.queue_event(token(&requests[0]), QueueEvent::Published(vec![]));
    assert_eq!(peer.requests().len(), 1);
    assert!(peer.input.is_empty());
}

#[test]
fn admin_requests_have_a_separate_limit() {
    let limits = SessionConfig {
        admin_in_flight_max: 1,
        ..config()
    };
    let mut peer = Peer::open_with(limits, Capabilities::NONE);
    peer.send(&raw_frame(0x10, 0, 1, &[0; 4]));
    assert!(peer.session.wants_read());
    peer.call(2, &ListQueues {});
    assert!(!peer.session.wants_read());
}

#[test]
fn unread_replies_stop_decoding() {
    let limits = SessionConfig {
        reply_bytes_max: 50,
        ..config()
    };
    let mut peer = Peer::open_with(limits, Capabilities::NONE);
    let mut out = Vec::new();
    for id in 1..=9 {
        out.extend_from_slice(&raw_frame(0x03, 0, id, &[]));
    }
    peer.send(&out);
    assert!(!peer.session.wants_read());
    assert_eq!(peer.input.len(), 30);
    assert_eq!(peer.frames().len(), 6);
    assert!(peer.session.wants_read());
    peer.session.on_bytes(peer.now, &mut peer.input);
    assert_eq!(peer.frames().len(), 3);
}

#[test]
fn unread_deliveries_do_not_stop_decoding() {
    let limits = SessionConfig {
        reply_bytes_max: 50,
        ..config()
    };
    let mut peer = Peer::open_with(limits, Capabilities::NONE);
    let token = peer.subscribe(1);
    peer.queue_event(token, QueueEvent::Delivery(deliveries(&[&[0; 1000]])));
    assert!(peer.session.wants_read());
    peer.send(&raw_frame(0x17, 0, 2, &[0; 4]));
    assert_eq!(peer.requests().len(), 1);
}

#[test]
fn disconnect_finishes_in_flight_requests() {
    let mut peer = Peer::open();
    let sub = peer.subscribe(7);
    peer.send(&raw_frame(0x10, 0, 1, &[0; 4]));
    peer.call(
        8,
        &Consume {
            queue: "q",
            ..Consume::default()
        },
    );
    let mut last = frame_of(0, &Disconnect {});
    last.extend_from_slice(&raw_frame(0x10, 0, 2, &[0; 4]));
    peer.send(&last);
    let requests = peer.requests();
    let [
        Request::Queue(reply, QueueRequest::Publish(_)),
        Request::Sub(wanted, SubRequest::Subscribe(_)),
        Request::Sub(first, SubRequest::Unsubscribe(tanda_model::Held::Requeue)),
        Request::Sub(second, SubRequest::Unsubscribe(tanda_model::Held::Requeue)),
    ] = &requests[..]
    else {
        panic!("{requests:?}")
    };
    assert_eq!([first.token, second.token], [sub, wanted.token]);
    assert!(!peer.session.is_closing());
    assert!(peer.session.wants_read());
    peer.send(&raw_frame(0x03, 0, 3, &[]));
    assert!(peer.frames().is_empty());
    peer.queue_event(wanted.token, QueueEvent::Subscribed(1, QueueId(1)));
    assert_eq!(peer.frame().header.opcode, Opcode::ConsumeOk);
    assert!(!peer.session.is_closing());
    peer.queue_event(reply.token, QueueEvent::Published(vec![]));
    assert!(peer.session.is_closing());
    assert_eq!(
        peer.frame().header,
        FrameHeader::new(Opcode::EnqueueResult, 1)
    );
    peer.session.close();
    assert!(matches!(
        peer.request(),
        Request::Conn(_, ConnRequest::Disconnect)
    ));
    assert!(!peer.session.wants_read());
    assert_eq!(peer.session.next_deadline(), None);
    peer.session.close();
    assert!(peer.requests().is_empty());
}

#[test]
fn the_end_of_the_input_is_like_a_disconnect() {
    let mut peer = Peer::open();
    let subscribed = peer.subscribe(1);
    peer.call(2, &ListQueues {});
    let asked = token(&peer.request());
    // A partial frame, then end of input.
    peer.send(&[0, 0, 0, 100, 0x10]);
    peer.session.on_end(peer.now);
    let request = peer.request();
    assert!(
        matches!(request, Request::Sub(sub, SubRequest::Unsubscribe(_)) if sub.token == subscribed)
    );
    assert!(!peer.session.is_closing());
    peer.event(Event::StorageFailed { token: asked });
    assert_eq!(peer.frame().header, FrameHeader::new(Opcode::Error, 2));
    assert!(peer.session.is_closing());
    // Before the handshake there is nothing to wait for.
    let mut silent = Peer::accepted(config());
    silent.session.on_end(silent.now);
    assert!(silent.session.is_closing());
}

#[test]
fn missing_replies_do_not_keep_a_closing_connection_open() {
    let mut peer = Peer::open();
    peer.send(&raw_frame(0x10, 0, 1, &[0; 4]));
    peer.call(0, &Disconnect {});
    assert_eq!(
        peer.now.until(peer.session.next_deadline().unwrap()),
        30_000
    );
    peer.pass_ms(29_999);
    assert!(!peer.session.is_closing());
    peer.pass_ms(1);
    assert!(peer.session.is_closing());
}

#[test]
fn a_shutdown_that_times_out_reports_each_outcome_as_unknown() {
    let mut peer = Peer::open();
    // The second ack is merged into the first.
    let ack = |id| raw_frame(0x17, 0, id, b"\0\0\0\x01\0\x01qaaaaaaaaaaaaaaaa");
    peer.send(&[raw_frame(0x10, 0, 1, &[0; 4]), ack(2), ack(3)].concat());
    peer.session.begin_shutdown(peer.now);
    // A cluster node shortens the wait for other protocols' consumers in this way.
    peer.session.on_forced_close(peer.now, "");
    peer.pass_ms(2_000);
    assert!(!peer.session.is_closing());
    // The listeners wait for 6 s.
    peer.pass_ms(3_000);
    assert!(peer.session.is_closing());
    let mut frames = peer.frames();
    frames.pop().unwrap().decode::<Disconnect>();
    frames.sort_by_key(|it| it.header.request_id);
    let outcomes = frames
        .iter()
        .map(|it| (it.header.request_id, it.error().meta("outcome")));
    assert_eq!(
        Vec::from_iter(outcomes),
        [1, 2, 3].map(|id| (id, Some("unknown")))
    );
}

#[test]
fn a_shutdown_refuses_new_requests_and_sends_disconnect_last() {
    let mut peer = Peer::open();
    peer.send(&raw_frame(0x10, 0, 1, &[0; 4]));
    let token = token(&peer.request());
    peer.session.begin_shutdown(peer.now);
    assert!(peer.frames().is_empty());
    // The first frame of a request, and credit, have no reply.
    peer.send(
        &[
            raw_frame(0x10, 1, 2, &[0; 2]),
            raw_frame(0x15, 0, 7, &[0; 4]),
        ]
        .concat(),
    );
    assert!(peer.frames().is_empty());
    peer.send(&raw_frame(0x10, 0, 2, &[0; 2]));
    let refusal = peer.frame();
    assert_eq!(refusal.error().error_code, ErrorCode::NodeNotReady);
    assert_eq!(refusal.error().meta("outcome"), None);
    assert!(peer.requests().is_empty());
    assert!(!peer.session.is_closing());
    peer.queue_event(token, QueueEvent::Published(vec![]));
    let opcodes = Vec::from_iter(peer.frames().iter().map(|it| it.header.opcode));
    assert_eq!(opcodes, [Opcode::EnqueueResult, Opcode::Disconnect]);
    assert!(peer.session.is_closing());
    peer.send(&raw_frame(0x10, 0, 3, &[0; 4]));
    assert!(peer.frames().is_empty());
    // No `Disconnect` is sent before the handshake.
    let mut peer = Peer::accepted(config());
    peer.session.begin_shutdown(peer.now);
    assert!(peer.session.is_closing());
    assert!(peer.frames().is_empty());
}

#[test]
fn requests_received_before_a_close_reach_the_engine() {
    let mut peer = Peer::open();
    let sub = peer.subscribe(7);
    peer.send(&raw_frame(0x17, 0, 1, &[0; 4]));
    peer.send(&raw_frame(0x15, 0, 7, &[0, 0, 0, 1]));
    peer.queue_event(sub, QueueEvent::Delivery(deliveries(&[b"unsent"])));
    peer.session.close();
    let requests = peer.requests();
    assert!(
        matches!(
            requests[..],
            [
                Request::Queue(_, QueueRequest::Settle(_)),
                Request::Conn(_, ConnRequest::Disconnect)
            ]
        ),
        "{requests:?}"
    );
    peer.queue_event(token(&requests[0]), QueueEvent::Settled(vec![]));
    assert!(peer.frames().is_empty());
    assert!(peer.session.is_closing());
}

#[test]
fn a_forced_close_sends_the_reason_and_ends_subscriptions() {
    let mut peer = Peer::open();
    peer.subscribe(7);
    assert_eq!(peer.session.status().user, "anonymous");
    peer.session.on_forced_close(peer.now, "maintenance");
    assert_eq!(peer.session.summary(), None);
    let frames = peer.frames();
    let text = "an operator closed the connection: maintenance";
    assert_eq!(frames[0].error().message, text);
    assert_eq!(frames[1].header.opcode, Opcode::Disconnect);
    let request = peer.request();
    let stops = matches!(request, Request::Sub(_, SubRequest::Unsubscribe(_)));
    assert!(stops, "{request:?}");
    assert!(peer.session.is_closing());
}
