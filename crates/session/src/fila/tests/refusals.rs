//! Behaviour when the engine's inbox is full.

use tanda_model::{ConnRequest, QueueEvent, QueueRequest, Request, SettleBatch, SubRequest};
use tanda_wire::fila::ErrorCode;
use tanda_wire::fila::consume::{CancelConsume, Consume, Credit};
use tanda_wire::fila::error::META_RETRY_AFTER_MS;
use tanda_wire::fila::queue_admin::{DeleteQueue, ListQueues};

use super::{Peer, deliveries, handshake, raw_frame, token};
use crate::Session;

#[test]
fn retryable_requests_fail_with_channel_full() {
    let consume = Consume {
        queue: "q",
        ..Consume::default()
    };
    for bytes in [
        raw_frame(0x10, 0, 5, &[0; 4]),
        raw_frame(0x17, 0, 5, &[0; 4]),
        raw_frame(0x19, 0, 5, &[0; 4]),
        raw_frame(0x1B, 0, 5, &[0; 4]),
        super::frame_of(5, &consume),
        super::frame_of(5, &ListQueues {}),
        super::frame_of(5, &DeleteQueue { queue: "q" }),
    ] {
        let mut peer = Peer::open();
        peer.send(&bytes);
        let request = peer.request();
        let stale = token(&request);
        peer.session.on_refused(request);
        let frame = peer.frame();
        let error = frame.error();
        assert_eq!(frame.header.request_id, 5);
        assert_eq!(error.error_code, ErrorCode::ChannelFull);
        assert_eq!(error.meta(META_RETRY_AFTER_MS), Some("100"));
        assert!(!peer.session.is_closing());
        // The request is finished, so its ID is free.
        peer.call(5, &consume);
        assert!(matches!(
            peer.request(),
            Request::Sub(_, SubRequest::Subscribe(_))
        ));
        peer.queue_event(stale, QueueEvent::Published(vec![]));
        assert!(peer.frames().is_empty());
    }
}

#[test]
fn requests_without_a_reply_are_merged_and_retried() {
    let mut peer = Peer::open();
    let first = peer.subscribe(1);
    let second = peer.subscribe(2);
    for (id, additional_credit) in [(1, 2), (2, 3), (1, 5)] {
        peer.call(id, &Credit { additional_credit });
        let request = peer.request();
        peer.session.on_refused(request);
        assert!(peer.requests().is_empty(), "not again at once");
    }
    peer.call(2, &CancelConsume {});
    let request = peer.request();
    peer.session.on_refused(request);
    // Others are not held up.
    peer.call(9, &ListQueues {});
    assert!(matches!(peer.request(), Request::Admin { .. }));

    let wait = peer.now.until(peer.session.next_deadline().unwrap());
    peer.pass_ms(wait);
    let requests = peer.requests();
    let [
        Request::Sub(a, SubRequest::Grant(7)),
        Request::Sub(b, SubRequest::Grant(3)),
        Request::Sub(c, SubRequest::Unsubscribe(tanda_model::Held::Requeue)),
    ] = &requests[..]
    else {
        panic!("{requests:?}")
    };
    assert_eq!([a.token, b.token, c.token], [first, second, second]);
    assert!(peer.frames().is_empty());
}

#[test]
fn a_refused_connect_holds_everything_back() {
    let mut peer = Peer::accepted(super::config());
    peer.send(&handshake(1, tanda_wire::fila::Capabilities::NONE));
    peer.send(&super::frame_of(9, &ListQueues {}));
    let connect = peer.session.next_request().unwrap();
    assert!(matches!(connect, Request::Conn(_, ConnRequest::Connect(_))));
    peer.session.on_refused(connect);
    assert!(peer.requests().is_empty());
    let wait = peer.now.until(peer.session.next_deadline().unwrap());
    peer.pass_ms(wait);
    let requests = peer.requests();
    assert!(matches!(
        requests[..],
        [
            Request::Conn(_, ConnRequest::Connect(_)),
            Request::Admin { .. }
        ]
    ));
}

#[test]
fn an_unregistered_connection_sends_no_disconnect() {
    let mut peer = Peer::accepted(super::config());
    peer.send(&handshake(1, tanda_wire::fila::Capabilities::NONE));
    let connect = peer.session.next_request().unwrap();
    peer.session.on_refused(connect);
    peer.session.close();
    assert!(peer.requests().is_empty());
}

#[test]
fn requeues_are_not_lost_to_a_full_inbox() {
    let mut peer = Peer::open();
    let token = peer.subscribe(1);
    peer.call(1, &CancelConsume {});
    assert_eq!(peer.requests().len(), 1);
    peer.queue_event(token, QueueEvent::Delivery(deliveries(&[b"a", b"b"])));
    for request in peer.requests() {
        peer.session.on_refused(request);
    }
    assert!(peer.frames().is_empty());
    peer.session.close();
    let requests = peer.requests();
    let [
        Request::Queue(_, QueueRequest::Settle(SettleBatch { items, .. })),
        Request::Conn(_, ConnRequest::Disconnect),
    ] = &requests[..]
    else {
        panic!("{requests:?}")
    };
    assert_eq!(items.len(), 2);
}
