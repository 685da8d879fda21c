//! Consumer options, replies and cancellation.

use tanda_model::{
    AdminReply, AdminRequest, Event, FrameLimit, Held, LeaseMode, MissingThrottleKey, QueueEvent,
    QueueId, QueueRequest, Request, Settlement, SubRequest, SubscribeError, SubscribeSpec,
    SubscriptionEnd, TopologyCode,
};
use tanda_wire::amqp::{Table, TableWriter, Value, basic, channel};

use super::{
    AmqpConfig, Peer, VHOST, basic_ack, channel_close, deliveries, id, line, short, table,
    topology_error,
};
use crate::Session;
use crate::login::Unrestricted;

fn consume(tag: &str) -> basic::Consume<'_> {
    basic::Consume {
        queue: short("q"),
        consumer_tag: short(tag),
        ..basic::Consume::default()
    }
}

/// The subscription that a `basic.consume` requests.
fn spec(peer: &mut Peer, consume: basic::Consume<'_>) -> SubscribeSpec {
    peer.say(1, consume);
    let (_, spec) = peer.subscribe_request();
    spec
}

#[test]
fn consumer_options_are_passed_to_the_engine() {
    let mut peer = Peer::open();
    let expected = SubscribeSpec {
        vhost: VHOST,
        queue: "q".to_owned(),
        credit: Some(1_000_000),
        pool: Some(1),
        lease: LeaseMode::Connection,
        ack_timeout_ms: Some(1_800_000),
        frame_limit: FrameLimit::Amqp(131_072),
        tag: "c".to_owned(),
        channel: 1,
        has_default_credit: true,
        ..SubscribeSpec::default()
    };
    assert_eq!(spec(&mut peer, consume("c")), expected);
    let mut peer = Peer::open();
    let arguments = table(&[
        ("x-priority", Value::I32(-7)),
        ("x-cancel-on-ha-failover", Value::Bool(true)),
    ]);
    let wanted = basic::Consume {
        no_ack: true,
        exclusive: true,
        no_local: true,
        arguments: Table::new(&arguments).unwrap(),
        ..consume("d")
    };
    let expected = SubscribeSpec {
        vhost: VHOST,
        queue: "q".to_owned(),
        lease: LeaseMode::NoAck,
        priority: -7,
        exclusive: true,
        frame_limit: FrameLimit::Amqp(131_072),
        tag: "d".to_owned(),
        channel: 1,
        has_default_credit: true,
        ..SubscribeSpec::default()
    };
    assert_eq!(spec(&mut peer, wanted), expected);
}

#[test]
fn prefetch_applies_to_consumers_started_afterwards() {
    let mut peer = Peer::open();
    peer.say(
        1,
        basic::Qos {
            prefetch_count: 5,
            ..basic::Qos::default()
        },
    );
    assert_eq!(peer.lines(), [line(1, basic::QosOk {})]);
    assert!(peer.requests().is_empty());
    assert_eq!(spec(&mut peer, consume("c")).credit, Some(5));
    let sized = basic::Qos {
        prefetch_size: 1,
        ..basic::Qos::default()
    };
    let mut peer = Peer::open();
    peer.say(1, sized);
    let text = "NOT_IMPLEMENTED - prefetch_size!=0 (1)";
    peer.expect_connection_close(540, text, (60, 10));
    // Prefetch does not apply to a no-ack consumer.
    let mut peer = Peer::open();
    peer.say(
        1,
        basic::Qos {
            prefetch_count: 5,
            ..basic::Qos::default()
        },
    );
    let no_ack = basic::Consume {
        no_ack: true,
        ..consume("c")
    };
    let spec = spec(&mut peer, no_ack);
    assert_eq!((spec.credit, spec.pool), (None, None));
}

#[test]
fn a_new_prefetch_does_not_affect_existing_consumers_or_gets() {
    let prefetch = |prefetch_count| basic::Qos {
        prefetch_count,
        ..basic::Qos::default()
    };
    let mut peer = Peer::open();
    peer.say(1, prefetch(1));
    peer.bytes();
    let token = peer.consume_q();
    peer.deliver(token, 1);
    // The existing consumer keeps its limit, so the engine gets no request.
    peer.say(1, prefetch(7));
    assert_eq!(peer.lines(), [line(1, basic::QosOk {})]);
    assert!(peer.requests().is_empty());
    for (tag, count, credit) in [("d", 7, 7), ("e", 0, 1_000_000)] {
        peer.say(1, prefetch(count));
        peer.say(1, consume(tag));
        let (token, spec) = peer.subscribe_request();
        assert_eq!(spec.credit, Some(credit));
        peer.queue_event(token, QueueEvent::Subscribed(1, QueueId(1)));
    }
    // The consumer is at its limit of one, but a get still succeeds.
    let get = basic::Get {
        queue: short("q"),
        no_ack: false,
    };
    peer.say(1, get);
    assert!(matches!(
        peer.request(),
        Request::Queue(_, QueueRequest::Get(_))
    ));
}

#[test]
fn an_empty_consumer_tag_is_generated_by_the_server() {
    let mut peer = Peer::open();
    peer.say(1, consume(""));
    let (token, spec) = peer.subscribe_request();
    assert!(
        spec.tag.starts_with("amq.ctag-") && spec.tag.len() == 31,
        "{}",
        spec.tag
    );
    peer.queue_event(token, QueueEvent::Subscribed(1, QueueId(1)));
    let consume_ok = basic::ConsumeOk {
        consumer_tag: short(&spec.tag),
    };
    assert_eq!(peer.lines(), [line(1, consume_ok)]);
    peer.say(1, consume(""));
    let (_, other) = peer.subscribe_request();
    assert_ne!(spec.tag, other.tag);
}

#[test]
fn consumer_tags_are_unique_per_channel() {
    let mut peer = Peer::open();
    peer.consume_q();
    peer.say(1, consume("c"));
    let text = "NOT_ALLOWED - attempt to reuse consumer tag 'c'";
    peer.expect_connection_close(530, text, (60, 20));
    let mut peer = Peer::open();
    peer.consume_q();
    peer.open_channel(2);
    peer.consume(2, consume("c"));
}

#[test]
fn consume_errors_have_their_reply_codes() {
    let vhost = "in vhost '/'";
    let cases = [
        (
            SubscribeError::QueueNotFound,
            404,
            format!("NOT_FOUND - no queue 'q' {vhost}"),
        ),
        (
            SubscribeError::AccessRefused(format!("queue 'q' {vhost} in exclusive use")),
            403,
            format!("ACCESS_REFUSED - queue 'q' {vhost} in exclusive use"),
        ),
        (
            SubscribeError::ResourceLocked("locked".to_owned()),
            405,
            "RESOURCE_LOCKED - locked".to_owned(),
        ),
        (
            SubscribeError::InvalidThrottle {
                name: "t".to_owned(),
                problem: "no".to_owned(),
            },
            406,
            "PRECONDITION_FAILED - invalid arg 'x-throttles': 't': no".to_owned(),
        ),
    ];
    for (error, code, text) in cases {
        let mut peer = Peer::open();
        peer.say(1, consume("c"));
        let (token, _) = peer.subscribe_request();
        peer.queue_event(token, QueueEvent::SubscribeFailed(error));
        peer.expect_channel_close(1, code, &text, (60, 20));
        // The tag is free again.
        peer.consume_q();
    }
}

#[test]
fn cancel_keeps_unacked_messages_and_replies_after_deliveries() {
    let mut peer = Peer::open();
    let token = peer.consume_q();
    peer.deliver(token, 1);
    let cancel = basic::Cancel {
        consumer_tag: short("c"),
        no_wait: false,
    };
    peer.say(1, cancel);
    let requests = peer.requests();
    let [
        Request::Sub(_, SubRequest::Unsubscribe(Held::Keep)),
        Request::Admin { reply, request },
    ] = &requests[..]
    else {
        panic!("{requests:?}")
    };
    assert!(matches!(request, AdminRequest::DeclareQueue(it) if it.passive && it.name == "q"));
    let reply = reply.token;
    // An in-flight delivery is still sent.
    peer.queue_event(token, QueueEvent::Delivery(deliveries(2, 1)));
    assert_eq!(peer.lines().len(), 3);
    let error = topology_error(TopologyCode::NotFound, "gone meanwhile");
    peer.admin(reply, AdminReply::QueueDeclared(error));
    let cancel_ok = basic::CancelOk {
        consumer_tag: short("c"),
    };
    assert_eq!(peer.lines(), [line(1, cancel_ok)]);
    // A delivery after `cancel-ok` is requeued.
    peer.queue_event(token, QueueEvent::Delivery(deliveries(3, 1)));
    assert_eq!(peer.bytes(), b"");
    let (_, batch) = peer.settled();
    assert_eq!(batch.items[0].id, id(3));
    assert!(matches!(
        batch.items[0].settlement,
        Settlement::Unsent { .. }
    ));
    // Both that were delivered can be acknowledged.
    let ack = basic_ack(2, true);
    peer.say(1, ack);
    assert_eq!(peer.settled().1.items.len(), 2);
}

#[test]
fn cancelling_an_unknown_consumer_succeeds() {
    let mut peer = Peer::open();
    let cancel = basic::Cancel {
        consumer_tag: short("nobody"),
        no_wait: false,
    };
    peer.say(1, cancel);
    let cancel_ok = basic::CancelOk {
        consumer_tag: short("nobody"),
    };
    assert_eq!(peer.lines(), [line(1, cancel_ok)]);
    peer.say(
        1,
        basic::Cancel {
            no_wait: true,
            ..cancel
        },
    );
    assert_eq!(peer.bytes(), b"");
}

#[test]
fn queue_deletion_sends_cancel_to_clients_that_support_it() {
    let mut peer = Peer::open();
    let token = peer.consume_q();
    let gone = Event::Queue(
        token,
        QueueEvent::SubscriptionEnded(SubscriptionEnd::QueueDeleted),
    );
    peer.event(gone);
    let cancel = basic::Cancel {
        consumer_tag: short("c"),
        no_wait: true,
    };
    assert_eq!(peer.lines(), [line(1, cancel)]);
    // Some clients reply with `cancel-ok`.
    peer.say(
        1,
        basic::CancelOk {
            consumer_tag: short("c"),
        },
    );
    peer.consume_q();
    let identity = std::sync::Arc::new(Unrestricted::new("guest"));
    let mut peer = Peer::open_as(AmqpConfig::default(), &[], identity);
    peer.open_channel(1);
    let token = peer.consume_q();
    peer.queue_event(
        token,
        QueueEvent::SubscriptionEnded(SubscriptionEnd::QueueDeleted),
    );
    assert_eq!(peer.bytes(), b"");
}

#[test]
fn an_ack_timeout_cancels_the_consumer_or_closes_the_channel() {
    let late = |token| {
        Event::Queue(
            token,
            QueueEvent::SubscriptionEnded(SubscriptionEnd::AckTimedOut {
                timeout_ms: 1_800_000,
            }),
        )
    };
    let mut peer = Peer::open();
    let token = peer.consume_q();
    peer.deliver(token, 1);
    peer.event(late(token));
    let cancel = basic::Cancel {
        consumer_tag: short("c"),
        no_wait: true,
    };
    assert_eq!(peer.lines(), [line(1, cancel)]);
    // The late ack is ignored.
    peer.say(1, basic_ack(1, false));
    assert_eq!(peer.bytes(), b"");
    // Another consumer may hold the message, so the ack must not reach the engine.
    let requests = peer.requests();
    let settles = |it: &Request| matches!(it, Request::Queue(_, QueueRequest::Settle(_)));
    assert!(!requests.iter().any(settles), "{requests:?}");
    let identity = std::sync::Arc::new(Unrestricted::new("guest"));
    let mut peer = Peer::open_as(AmqpConfig::default(), &[], identity);
    peer.open_channel(1);
    let token = peer.consume_q();
    peer.event(late(token));
    let text = "PRECONDITION_FAILED - delivery acknowledgement on channel 1 timed out. \
                Timeout value used: 1800000 ms. \
                This timeout value can be configured, see consumers doc guide to learn more";
    assert_eq!(peer.lines(), [channel_close(1, 406, text, (0, 0))]);
}

#[test]
fn a_priority_is_a_number() {
    let arguments = table(&[("x-priority", Value::text("high"))]);
    let wanted = basic::Consume {
        arguments: Table::new(&arguments).unwrap(),
        ..consume("c")
    };
    let mut peer = Peer::open();
    peer.say(1, wanted);
    let text = "PRECONDITION_FAILED - invalid arg 'x-priority' for queue 'q' in vhost '/': \
                {unacceptable_type,longstr}";
    peer.expect_channel_close(1, 406, text, (60, 20));
}

#[test]
fn a_consumer_timeout_is_a_positive_number() {
    let with = |arguments| basic::Consume {
        arguments: Table::new(arguments).unwrap(),
        ..consume("c")
    };
    let valid = table(&[("x-consumer-timeout", Value::I32(500))]);
    let timeout_ms = spec(&mut Peer::open(), with(&valid)).own_ack_timeout_ms;
    assert_eq!(timeout_ms, Some(500));
    let invalid = [(Value::I32(0), "0"), (Value::text("5s"), "longstr")];
    let invalid = invalid.map(|(value, got)| (table(&[("x-consumer-timeout", value)]), got));
    for (arguments, got) in &invalid {
        let mut peer = Peer::open();
        peer.say(1, with(arguments));
        let text = format!(
            "PRECONDITION_FAILED - invalid arg 'x-consumer-timeout' for queue 'q' in vhost '/': \
             expected a positive number of milliseconds, got {got}"
        );
        peer.expect_channel_close(1, 406, &text, (60, 20));
    }
}

#[test]
fn throttles_are_declared_in_an_argument() {
    let mut arguments = Vec::new();
    TableWriter::new(&mut arguments).array(short("x-throttles"), |array| {
        array.table(|table| {
            table.value(short("name"), &Value::text("api"));
            table.value(short("max_deliveries"), &Value::I32(10));
            table.value(short("window_ms"), &Value::I64(1_000));
            table.array(short("key"), |key| {
                key.value(&Value::text("tenant"));
            });
            table.value(short("when_key_missing"), &Value::text("unthrottled"));
        });
    });
    let wanted = basic::Consume {
        arguments: Table::new(&arguments).unwrap(),
        ..consume("c")
    };
    let mut peer = Peer::open();
    let spec = spec(&mut peer, wanted);
    let [throttle] = &spec.throttles[..] else {
        panic!("{spec:?}")
    };
    assert_eq!(
        (throttle.name.as_str(), throttle.missing),
        ("api", MissingThrottleKey::Unthrottled)
    );
    assert_eq!(
        (
            throttle.limits[0].max_deliveries,
            throttle.limits[0].window_ms
        ),
        (10, 1_000)
    );
    assert_eq!(throttle.key[0].name, "tenant");
    let bad = table(&[("x-throttles", Value::Bool(true))]);
    let wanted = basic::Consume {
        arguments: Table::new(&bad).unwrap(),
        ..consume("c")
    };
    let mut peer = Peer::open();
    peer.say(1, wanted);
    let text = "PRECONDITION_FAILED - invalid arg 'x-throttles': it must be an array of tables";
    peer.expect_channel_close(1, 406, text, (60, 20));
}

#[test]
fn consumers_of_a_connection_are_bounded() {
    let config = AmqpConfig {
        consumers_max: 1,
        ..AmqpConfig::default()
    };
    let mut peer = Peer::open_with(config);
    peer.open_channel(1);
    peer.consume_q();
    peer.say(1, consume("d"));
    let text = "NOT_ALLOWED - reached maximum (1) of consumers per connection";
    peer.expect_connection_close(530, text, (60, 20));
}

#[test]
fn a_starting_consumer_is_dropped_when_its_channel_closes() {
    // Without cancel notifications, another consumer's timeout closes the channel.
    let identity = std::sync::Arc::new(Unrestricted::new("guest"));
    let mut peer = Peer::open_as(AmqpConfig::default(), &[], identity);
    peer.open_channel(1);
    let other = peer.consume_q();
    peer.say(1, consume("d"));
    let Request::Sub(sub, SubRequest::Subscribe(_)) = peer.request() else {
        panic!("no subscription")
    };
    let (sub, end) = (sub.token, SubscriptionEnd::AckTimedOut { timeout_ms: 1 });
    peer.queue_event(other, QueueEvent::SubscriptionEnded(end));
    assert_eq!(peer.lines().len(), 1);
    assert!(matches!(
        peer.requests()[..],
        [_, Request::Sub(id, SubRequest::Unsubscribe(Held::Requeue))] if id.token == sub
    ));
    // The peer's `close-ok` waits for the engine's reply.
    peer.say(1, channel::CloseOk {});
    peer.queue_event(sub, QueueEvent::Delivery(deliveries(1, 1)));
    peer.queue_event(sub, QueueEvent::Subscribed(1, QueueId(1)));
    assert_eq!(peer.bytes(), b"");
    assert_eq!(peer.settled().1.items.len(), 1);
    peer.open_channel(1);
    peer.consume_q();
    assert!(peer.session.next_deadline().is_some());
}

#[test]
fn a_commit_fails_if_it_acks_a_message_that_has_timed_out() {
    use tanda_wire::amqp::tx;
    for is_acked_first in [true, false] {
        let mut peer = Peer::open();
        let token = peer.consume_q();
        peer.deliver(token, 1);
        peer.say(1, tx::Select {});
        for acks in [is_acked_first, !is_acked_first] {
            if acks {
                peer.say(1, basic_ack(1, false));
            } else {
                let end = SubscriptionEnd::AckTimedOut { timeout_ms: 1 };
                peer.queue_event(token, QueueEvent::SubscriptionEnded(end));
            }
        }
        peer.say(1, tx::Commit {});
        assert!(
            peer.lines()
                .last()
                .unwrap()
                .contains("nothing was committed")
        );
        assert!(
            !peer
                .requests()
                .iter()
                .any(|it| matches!(it, Request::Queue(..)))
        );
    }
}
