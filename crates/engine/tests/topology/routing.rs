//! Message routing.

use tanda_model::{ExchangeSpec, PublishError, PublishResult};
use tanda_wire::amqp::Value;

use crate::harness::build;
use crate::topology::world::{Msg, World, durable, table};

#[test]
fn the_default_exchange_goes_to_the_queue_of_the_keys_name() {
    let mut w = World::new();
    assert_eq!(w.to("", "q2"), [2]);
    assert_eq!(w.to("", "q9"), [0; 0]);
}

#[test]
fn direct_and_fanout() {
    let mut w = World::new();
    w.exchange("d", "direct");
    w.exchange("f", "fanout");
    for (to, key) in [("q1", "a"), ("q2", "a"), ("q3", "b")] {
        w.bind("d", to, key);
        w.bind("f", to, key);
    }
    assert_eq!(w.to("d", "a"), [1, 2]);
    assert_eq!(w.to("d", "b"), [3]);
    assert_eq!(w.to("d", "c"), [0; 0]);
    assert_eq!(w.to("f", "whatever"), [1, 2, 3]);
}

/// End to end; pattern matching has unit tests next to the topic tree.
#[test]
fn topics() {
    let mut w = World::new();
    w.bind("amq.topic", "q1", "a.*.c.#");
    w.bind("amq.topic", "q2", "#");
    w.bind("amq.topic", "q3", "");
    w.bind("amq.topic", "q4", "*.#");
    assert_eq!(w.to("amq.topic", "a.b.c"), [1, 2, 4]);
    assert_eq!(w.to("amq.topic", ""), [2, 3]);
    assert_eq!(w.to("amq.topic", "."), [2, 4]);
}

#[test]
fn headers_match_all_or_any_with_or_without_x_headers() {
    let mut w = World::new();
    let (one, text) = (("n", Value::I32(1)), ("t", Value::text("x")));
    let with_x = ("x-key", Value::Bool(true));
    let how = |mode| ("x-match", Value::text(mode));
    for (to, args) in [
        ("q1", &[one, text, with_x][..]),
        ("q2", &[how("any"), one, text, with_x]),
        ("q3", &[how("all-with-x"), one, text, with_x]),
        ("q4", &[how("any-with-x"), one, text, with_x]),
    ] {
        assert_eq!(w.try_bind("amq.match", to, "ignored", args), Ok(()));
    }
    let mut to = |headers: &[(&str, Value<'_>)]| {
        w.route(&Msg {
            exchange: "amq.match",
            headers,
            ..Msg::default()
        })
    };
    assert_eq!(to(&[]), [0; 0]);
    assert_eq!(to(&[one]), [2, 4]);
    // Integers match by value at any width, and never match text.
    assert_eq!(to(&[("n", Value::I64(1)), text]), [1, 2, 4]);
    assert_eq!(to(&[("n", Value::text("1"))]), [0; 0]);
    assert_eq!(to(&[("t", Value::text("y")), one]), [2, 4]);
    assert_eq!(to(&[with_x]), [4]);
    assert_eq!(to(&[with_x, one, text]), [1, 2, 3, 4]);
}

#[test]
fn headers_without_arguments_or_values() {
    let mut w = World::new();
    let any = ("x-match", Value::text("any"));
    assert_eq!(w.try_bind("amq.headers", "q1", "", &[]), Ok(()));
    assert_eq!(w.try_bind("amq.headers", "q2", "", &[any]), Ok(()));
    let there = [("h", Value::Void)];
    assert_eq!(w.try_bind("amq.headers", "q3", "", &there), Ok(()));
    let mut to = |headers: &[(&str, Value<'_>)]| {
        w.route(&Msg {
            exchange: "amq.headers",
            headers,
            ..Msg::default()
        })
    };
    assert_eq!(to(&[]), [1], "all of none match, none of none does");
    assert_eq!(to(&[("h", Value::I32(7))]), [1, 3]);
    assert_eq!(to(&[("h", Value::Void)]), [1, 3]);
    assert_eq!(to(&[("other", Value::Void)]), [1]);
}

#[test]
fn a_queue_gets_one_copy_and_cycles_end() {
    let mut w = World::new();
    for name in ["a", "b", "c"] {
        w.exchange(name, "fanout");
    }
    for (from, to) in [("a", "b"), ("b", "c"), ("c", "a"), ("a", "c"), ("a", "a")] {
        w.bind(from, to, "");
    }
    w.bind("a", "q1", "");
    w.bind("b", "q1", "");
    w.bind("c", "q2", "x");
    w.bind("c", "q2", "y");
    for start in ["a", "b", "c"] {
        assert_eq!(w.to(start, "k"), [1, 2]);
    }
    let other = [("n", Value::I32(1))];
    assert_eq!(w.try_bind("a", "q1", "", &other), Ok(()));
    assert_eq!(w.to("a", "k"), [1, 2]);
}

#[test]
fn missing_and_internal_exchanges_refuse() {
    let mut w = World::new();
    let internal = ExchangeSpec {
        internal: true,
        ..durable("inner", "fanout")
    };
    assert_eq!(w.declare(internal), Ok(()));
    w.exchange("outer", "fanout");
    w.bind("outer", "inner", "");
    w.bind("inner", "q3", "");
    let mut result = |exchange| {
        w.publish(&Msg {
            exchange,
            ..Msg::default()
        })
        .0
    };
    let refused = PublishResult::Refused;
    assert_eq!(result("nope"), refused(PublishError::ExchangeNotFound));
    assert_eq!(result("inner"), refused(PublishError::ExchangeInternal));
    assert_eq!(w.to("outer", "k"), [3]);
}

#[test]
fn unroutable_messages_go_to_the_alternate_exchange() {
    let mut w = World::new();
    let with = |name: &str, kind: &str, alternate: &str| ExchangeSpec {
        args: table(&[("alternate-exchange", Value::text(alternate))]).into(),
        ..durable(name, kind)
    };
    assert_eq!(w.declare(with("x", "direct", "y")), Ok(()));
    // The alternate exchange need not exist.
    assert_eq!(w.to("x", "k"), [0; 0]);
    assert_eq!(w.declare(with("y", "topic", "z")), Ok(()));
    // A cycle.
    assert_eq!(w.declare(with("z", "topic", "x")), Ok(()));
    w.bind("z", "q4", "#.last");
    assert_eq!(w.to("x", "k.last"), [4]);
    assert_eq!(w.to("x", "k"), [0; 0]);
    w.bind("x", "q1", "k");
    assert_eq!(w.to("x", "k"), [1]);
    w.bind("y", "q2", "#");
    assert_eq!(w.to("x", "k"), [1]);
    assert_eq!(w.to("x", "k.last"), [2]);
    // Reaching another exchange counts as routed, even if that one has no bindings.
    w.exchange("empty", "fanout");
    w.bind("x", "empty", "e");
    assert_eq!(w.to("x", "e"), [0; 0]);
}

#[test]
fn more_keys_lead_to_more_queues() {
    let mut w = World::new();
    let extra = &["q3", "q2", "q3"][..];
    let keys = |exchange| Msg {
        exchange,
        key: "q2",
        extra,
        ..Msg::default()
    };
    assert_eq!(w.route(&keys("")), [2, 3]);
    w.bind("amq.direct", "q1", "q3");
    assert_eq!(w.route(&keys("amq.direct")), [1]);
    w.bind("amq.topic", "q4", "*");
    assert_eq!(w.route(&keys("amq.topic")), [4]);
}

#[test]
fn a_body_is_logged_once_and_the_reply_waits_for_all_queues() {
    let mut w = World::new();
    for to in ["q1", "q2", "q3"] {
        w.bind("amq.fanout", to, "");
    }
    let before = w.h.journal.records.len();
    let (result, after) = w.publish(&Msg {
        exchange: "amq.fanout",
        ..Msg::default()
    });
    assert!(matches!(result, PublishResult::Stored(_)), "{result:?}");
    assert_eq!(after, w.h.journal.end);
    let records = &w.h.journal.records[before..];
    // One record, so a replay that moves it also moves the body.
    let [(_, record)] = records else {
        panic!("{} records", records.len())
    };
    let bodies = record.windows(4).filter(|it| it == b"body");
    assert_eq!(bodies.count(), 1);
    w.h.restart(0);
    assert_eq!(w.depths(), [1, 1, 1, 0]);
}

/// The publisher still gets the rejection.
#[test]
fn a_full_queue_refuses_and_the_others_get_it() {
    let mut w = World::new();
    w.h.create(tanda_model::QueueSpec {
        name: "full".to_owned(),
        max_length: Some(build::max_length(0, tanda_model::Overflow::Reject)),
        ..tanda_model::QueueSpec::default()
    });
    w.bind("amq.fanout", "q1", "");
    let mut spec = crate::topology::world::binding("amq.fanout", "q9", "", &[]);
    spec.destination = tanda_model::Destination::Queue("full".to_owned());
    assert_eq!(w.ask(tanda_model::AdminRequest::Bind(spec)), Ok(()));
    let (result, _) = w.publish(&Msg {
        exchange: "amq.fanout",
        ..Msg::default()
    });
    assert_eq!(result, PublishResult::Refused(PublishError::QueueFull));
    assert_eq!(w.depths(), [1, 0, 0, 0]);
}

#[test]
fn headers_of_firemq_match_as_those_of_amqp_do() {
    let mut w = World::new();
    let (one, text) = (("n", Value::I32(1)), ("t", Value::text("x")));
    assert_eq!(w.try_bind("amq.headers", "q1", "", &[one, text]), Ok(()));
    let mut to = |headers: &[u8]| {
        w.route(&Msg {
            exchange: "amq.headers",
            fire: Some(headers),
            ..Msg::default()
        })
    };
    // {"n": 1, "t": "x"}, then "n" in a longer encoding, as text, and no map.
    assert_eq!(to(b"\x82\xa1n\x01\xa1t\xa1x"), [1]);
    assert_eq!(to(b"\x82\xa1n\xcd\0\x01\xa1t\xa1x"), [1]);
    assert_eq!(to(b"\x82\xa1n\xa11\xa1t\xa1x"), [0; 0]);
    assert_eq!(to(b"\xc1"), [0; 0]);
}

#[test]
fn transient_messages_do_not_wait_for_a_flush() {
    let mut w = World::new();
    w.bind("amq.fanout", "q1", "");
    w.bind("amq.fanout", "q2", "");
    let end = w.h.journal.end;
    let msg = Msg {
        exchange: "amq.fanout",
        transient: true,
        ..Msg::default()
    };
    let (result, after) = w.publish(&msg);
    assert!(matches!(result, PublishResult::Stored(_)), "{result:?}");
    assert_eq!(w.h.journal.end, end, "nothing is written");
    assert!(after <= end);
    assert_eq!(w.depths(), [1, 1, 0, 0]);
}
