//! `subscribe`, `unsubscribe`, `credit`, `cancelled`.

use tanda_model::{
    AdminRequest, ConnRequest, FrameLimit, Held, LeaseMode, PoolChange, QueueEvent, QueueId,
    QueueRequest, Request, SubRequest, SubscribeError, SubscribeSpec, SubscriptionEnd,
};
use tanda_wire::firemq::consume::{Credit, Subscribe, Unsubscribe};
use tanda_wire::firemq::writer::{ArrayWriter, MapWriter};
use tanda_wire::firemq::{RawMap, Value};

use super::{FireConfig, Peer, VHOST, ack, declared, deliveries, frame, map, to_q};

const UNSUBSCRIBE: Unsubscribe = Unsubscribe { rid: 5, sub: 1 };

/// The subscription that a `subscribe` requests from the engine.
fn spec_of(subscribe: &Subscribe<'_>) -> SubscribeSpec {
    let mut peer = Peer::open();
    peer.say(subscribe);
    let mut requests = peer.requests();
    let Some(Request::Sub(_, SubRequest::Subscribe(spec))) = requests.pop() else {
        panic!("{requests:?} {:?}", peer.lines())
    };
    spec
}

#[test]
fn subscribe_options_reach_the_engine_and_are_answered_with_ok() {
    let args = map(&[("x-priority", Value::Int(-5))]);
    let subscribe = Subscribe {
        rid: 3,
        sub: 9,
        queue: "orders",
        credit: 10,
        no_ack: false,
        exclusive: true,
        tag: "worker",
        args: RawMap::decode(&args).unwrap(),
        offset: None,
    };
    let expected = SubscribeSpec {
        own_ack_timeout_ms: None,
        vhost: VHOST,
        queue: "orders".to_owned(),
        credit: Some(10),
        pool: Some(0),
        lease: LeaseMode::Connection,
        ack_timeout_ms: Some(30 * 60 * 1_000),
        priority: -5,
        exclusive: true,
        frame_limit: FrameLimit::Fire(16 << 20),
        tag: "worker".to_owned(),
        ..SubscribeSpec::default()
    };
    assert_eq!(spec_of(&subscribe), expected);
    let mut peer = Peer::open();
    peer.subscribe(&subscribe);
}

#[test]
fn the_tag_defaults_to_fire_and_the_subscription() {
    assert_eq!(spec_of(&to_q(42)).tag, "fire-42");
}

#[test]
fn messages_without_ack_are_gone_once_sent_and_need_credit_too() {
    let spec = spec_of(&Subscribe {
        no_ack: true,
        credit: 3,
        ..to_q(1)
    });
    assert_eq!((spec.lease, spec.credit), (LeaseMode::NoAck, Some(3)));
    assert_eq!((spec.pool, spec.ack_timeout_ms), (None, None));
}

#[test]
fn credit_0_grants_nothing_and_large_credit_saturates() {
    let zero = Subscribe {
        credit: 0,
        ..to_q(1)
    };
    assert_eq!(spec_of(&zero).credit, Some(0));
    let much = Subscribe {
        credit: u64::MAX,
        ..to_q(1)
    };
    assert_eq!(spec_of(&much).credit, Some(u32::MAX));
}

#[test]
fn credit_is_added() {
    let mut peer = Peer::open();
    let token = peer.subscribe_q();
    for (credit, granted) in [(5, 5), (u64::MAX, u32::MAX)] {
        peer.say(&Credit { sub: 1, credit });
        let request = peer.request();
        let Request::Sub(sub, SubRequest::Grant(credit)) = request else {
            panic!("{request:?}")
        };
        assert_eq!((sub.token, credit), (token, granted));
    }
    // Acknowledgements grant no credit.
    peer.deliver(token, 1);
    peer.say(&ack(1, false));
    let requests = peer.requests();
    let grants = requests
        .iter()
        .filter(|request| matches!(request, Request::Sub(_, SubRequest::Grant(_))));
    assert_eq!(grants.count(), 0);
}

#[test]
fn credit_for_an_unknown_subscription_is_ignored() {
    let mut peer = Peer::open();
    peer.say(&Credit { sub: 7, credit: 5 });
    peer.subscribe_q();
    peer.say(&Credit { sub: 1, credit: 0 });
    assert_eq!(peer.requests().len(), 0);
    assert_eq!(peer.bytes(), b"");
}

#[test]
fn unacked_deliveries_are_bounded_regardless_of_credit() {
    let mut peer = Peer::open_with(FireConfig {
        unacked_max: 50,
        ..FireConfig::default()
    });
    peer.say(&to_q(1));
    let requests = peer.requests();
    let [
        Request::Conn(
            _,
            ConnRequest::Pool(
                0,
                PoolChange::Set {
                    limit: 50,
                    left: 50,
                },
            ),
        ),
        Request::Sub(sub, SubRequest::Subscribe(_)),
    ] = &requests[..]
    else {
        panic!("{requests:?}")
    };
    let token = sub.token;
    peer.queue_event(token, QueueEvent::Subscribed(5, QueueId(1)));
    peer.deliver(token, 3);
    peer.say(&ack(3, true));
    let requests = peer.requests();
    let [
        Request::Queue(_, QueueRequest::Settle(_)),
        Request::Conn(_, ConnRequest::Pool(_, PoolChange::Add(3))),
    ] = &requests[..]
    else {
        panic!("{requests:?}")
    };
    // The second subscription shares the limit.
    peer.say(&to_q(2));
    assert!(matches!(
        peer.request(),
        Request::Sub(_, SubRequest::Subscribe(_))
    ));
}

#[test]
fn a_sub_is_unique_on_the_connection() {
    let mut peer = Peer::open();
    peer.say(&to_q(1));
    peer.say(&to_q(1));
    let line = "error rid=77 code=530 msg=subscription 1 is in use";
    assert_eq!(peer.lines(), [line]);
    let token = peer.subscribing();
    peer.queue_event(token, QueueEvent::Subscribed(5, QueueId(1)));
    assert_eq!(peer.lines(), ["ok rid=77"]);
    peer.say(&to_q(1));
    assert_eq!(peer.lines(), [line]);
}

#[test]
fn subscriptions_are_bounded() {
    let mut peer = Peer::open_with(FireConfig {
        subscriptions_max: 1,
        ..FireConfig::default()
    });
    peer.subscribe_q();
    peer.say(&to_q(2));
    let msg = "reached maximum (1) of subscriptions per connection";
    assert_eq!(peer.lines(), [format!("error rid=77 code=530 msg={msg}")]);
}

#[test]
fn a_refused_subscription_says_why_and_leaves_no_trace() {
    let text = || "text".to_owned();
    for (error, line) in [
        (
            SubscribeError::QueueNotFound,
            "code=404 msg=no queue 'q' in vhost '/'",
        ),
        (SubscribeError::AccessRefused(text()), "code=405 msg=text"),
        (SubscribeError::ResourceLocked(text()), "code=405 msg=text"),
        (
            SubscribeError::TooMany { max: 3 },
            "code=530 msg=reached maximum (3) of subscriptions per connection",
        ),
        (
            SubscribeError::InvalidThrottle {
                name: text(),
                problem: "no".to_owned(),
            },
            "code=406 msg=invalid arg 'x-throttles': 'text': no",
        ),
        (
            SubscribeError::ThrottleConflict { name: text() },
            "code=406 msg=inequivalent throttle 'text': others declare it with another key or unit",
        ),
        (SubscribeError::TokenInUse, "code=541 msg=token in use"),
    ] {
        let mut peer = Peer::open();
        peer.say(&to_q(1));
        let token = peer.subscribing();
        peer.queue_event(token, QueueEvent::SubscribeFailed(error));
        assert_eq!(peer.lines(), [format!("error rid=77 {line}")]);
        peer.subscribe_q();
    }
}

#[test]
fn arguments_are_those_of_amqp() {
    let mut args = Vec::new();
    let mut writer = MapWriter::begin(&mut args);
    writer.entry("x-priority", &Value::Uint(7));
    let mut list = ArrayWriter::begin(writer.key("x-throttles"));
    let mut throttle = MapWriter::begin(list.slot());
    throttle.entry("name", &Value::Str("api"));
    throttle.entry("max_deliveries", &Value::Uint(10));
    throttle.entry("window_ms", &Value::Uint(1_000));
    throttle.finish();
    list.finish();
    writer.finish();
    let spec = spec_of(&Subscribe {
        args: RawMap::decode(&args).unwrap(),
        ..to_q(1)
    });
    assert_eq!((spec.priority, spec.throttles.len()), (7, 1));
    assert_eq!(spec.throttles[0].name, "api");
    assert_eq!(spec.throttles[0].limits[0].max_deliveries, 10);
    for (key, msg) in [
        (
            "x-priority",
            "invalid arg 'x-priority' for queue 'q' in vhost '/': {unacceptable_type,longstr}",
        ),
        (
            "x-throttles",
            "invalid arg 'x-throttles': it must be an array of tables",
        ),
    ] {
        let mut peer = Peer::open();
        let args = map(&[(key, Value::Str("high"))]);
        peer.say(&Subscribe {
            args: RawMap::decode(&args).unwrap(),
            ..to_q(1)
        });
        assert_eq!(peer.lines(), [format!("error rid=77 code=406 msg={msg}")]);
    }
}

#[test]
fn a_tag_too_long_for_amqp_is_406() {
    let long = "x".repeat(256);
    let mut peer = Peer::open();
    peer.say(&Subscribe {
        tag: &long,
        ..to_q(1)
    });
    let line = "error rid=77 code=406 msg=a tag has at most 255 bytes";
    assert_eq!(peer.lines(), [line]);
}

/// Unsubscribes and returns the token of the barrier request.
fn unsubscribing(peer: &mut Peer, expected: u32) -> u32 {
    peer.say(&UNSUBSCRIBE);
    let requests = peer.requests();
    let [
        Request::Sub(sub, SubRequest::Unsubscribe(Held::Keep)),
        Request::Admin {
            reply,
            request: AdminRequest::DeclareQueue(declare),
        },
    ] = &requests[..]
    else {
        panic!("{requests:?}")
    };
    assert_eq!((sub.token, declare.passive), (expected, true));
    reply.token
}

#[test]
fn unsubscribe_replies_after_the_last_delivery_and_keeps_unacked() {
    let mut peer = Peer::open();
    let token = peer.subscribe_q();
    let wait = unsubscribing(&mut peer, token);
    let batch = deliveries(1, 1);
    peer.queue_event(token, QueueEvent::Delivery(batch));
    let line = "deliver sub=1 tag=1 exchange=ex key=key | body";
    assert_eq!(peer.lines(), [line]);
    peer.admin(wait, declared("q", 0, 0));
    assert_eq!(peer.lines(), ["ok rid=5"]);
    peer.say(&ack(1, false));
    let (_, batch) = peer.settled();
    assert_eq!(batch.items.len(), 1);
}

#[test]
fn a_delivery_after_unsubscribe_is_requeued() {
    let mut peer = Peer::open();
    let token = peer.subscribe_q();
    let wait = unsubscribing(&mut peer, token);
    peer.admin(wait, declared("q", 0, 0));
    peer.lines();
    let batch = deliveries(1, 2);
    peer.queue_event(token, QueueEvent::Delivery(batch));
    assert_eq!(peer.bytes(), b"");
    let (_, batch) = peer.settled();
    assert_eq!(batch.items.len(), 2);
    let unsent = tanda_model::Settlement::Unsent {
        consumer: 5,
        deliveries: 1,
        redrives: 0,
    };
    assert_eq!(batch.items[0].settlement, unsent);
}

#[test]
fn an_id_can_be_used_again_when_its_subscription_has_ended() {
    let mut peer = Peer::open();
    let token = peer.subscribe_q();
    let wait = unsubscribing(&mut peer, token);
    // Both frames wait for the pending unsubscribe.
    peer.send(&[frame(&UNSUBSCRIBE), frame(&to_q(1))].concat());
    assert_eq!(peer.bytes(), b"");
    assert_eq!(peer.requests().len(), 0);
    peer.admin(wait, declared("q", 0, 0));
    assert_eq!(peer.lines(), ["ok rid=5", "ok rid=5"]);
    let again = peer.subscribing();
    assert_ne!(again, token);
}

#[test]
fn unsubscribing_an_unknown_subscription_is_ok() {
    let mut peer = Peer::open();
    peer.say(&UNSUBSCRIBE);
    assert_eq!(peer.lines(), ["ok rid=5"]);
}

#[test]
fn unsubscribing_before_the_answer_gets_both_answers() {
    let mut peer = Peer::open();
    peer.say(&to_q(1));
    let token = peer.subscribing();
    let wait = unsubscribing(&mut peer, token);
    peer.queue_event(token, QueueEvent::Subscribed(5, QueueId(1)));
    peer.admin(wait, declared("q", 0, 0));
    assert_eq!(peer.lines(), ["ok rid=77", "ok rid=5"]);
    peer.say(&to_q(1));
    let token = peer.subscribing();
    let wait = unsubscribing(&mut peer, token);
    let error = SubscribeError::QueueNotFound;
    peer.queue_event(token, QueueEvent::SubscribeFailed(error));
    peer.admin(wait, declared("q", 0, 0));
    let lines = [
        "error rid=77 code=404 msg=no queue 'q' in vhost '/'",
        "ok rid=5",
    ];
    assert_eq!(peer.lines(), lines);
}

#[test]
fn a_subscription_that_the_server_ends_is_cancelled() {
    let mut peer = Peer::open();
    let token = peer.subscribe_q();
    peer.deliver(token, 1);
    let reason = SubscriptionEnd::QueueDeleted;
    peer.queue_event(token, QueueEvent::SubscriptionEnded(reason));
    let line = "cancelled sub=1 code=404 msg=the queue was deleted";
    assert_eq!(peer.lines(), [line]);
    // An ack may cross `cancelled`.
    peer.say(&ack(1, false));
    peer.say(&Credit { sub: 1, credit: 5 });
    assert_eq!(peer.bytes(), b"");
    peer.requests();
    peer.subscribe_q();
}

#[test]
fn a_subscription_that_holds_a_message_too_long_is_cancelled_and_holds_nothing() {
    let mut peer = Peer::open();
    let token = peer.subscribe_q();
    peer.deliver(token, 2);
    let reason = SubscriptionEnd::AckTimedOut { timeout_ms: 900 };
    peer.queue_event(token, QueueEvent::SubscriptionEnded(reason));
    let msg = "a delivery was not acknowledged for 900 ms; all that the subscription held were \
               requeued";
    assert_eq!(
        peer.lines(),
        [format!("cancelled sub=1 code=406 msg={msg}")]
    );
    // Other consumers may hold the messages by now.
    peer.say(&ack(2, true));
    assert_eq!(peer.lines(), ["error code=406 msg=unknown delivery tag 2"]);
}

#[test]
fn a_pending_unsubscribe_suppresses_cancelled() {
    let mut peer = Peer::open();
    let token = peer.subscribe_q();
    let wait = unsubscribing(&mut peer, token);
    let reason = SubscriptionEnd::QueueDeleted;
    peer.queue_event(token, QueueEvent::SubscriptionEnded(reason));
    assert_eq!(peer.bytes(), b"");
    peer.admin(wait, declared("q", 0, 0));
    assert_eq!(peer.lines(), ["ok rid=5"]);
}
