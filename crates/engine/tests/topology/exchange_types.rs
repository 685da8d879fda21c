//! The `x-consistent-hash`, `x-local-random` and `x-delayed-message` exchanges.

use tanda_model::manage::routing::TestRoute;
use tanda_model::{AdminCall, ExchangeSpec, QueueRequest, Request, TopologyCode};
use tanda_wire::amqp::Value;

use crate::topology::world::{Msg, QUEUES, World, batch_of, durable, table};

const HASH: &str = "x-consistent-hash";
const KEYS: usize = 1000;

fn with_args(kind: &str, args: &[(&str, &'static str)]) -> ExchangeSpec {
    let args: Vec<_> = args.iter().map(|(k, v)| (*k, Value::text(v))).collect();
    ExchangeSpec {
        args: table(&args).into(),
        ..durable("x", kind)
    }
}

/// The one queue that exchange `x` selects for a message.
fn queue_of(w: &mut World, msg: Msg<'_>) -> String {
    let exchange = "x";
    let batch = batch_of(&[Msg { exchange, ..msg }]);
    let reply = TestRoute::from_reply(w.h.admin(TestRoute { batch }.into_request()));
    let queues = reply.unwrap().unwrap().queues;
    assert_eq!(queues.len(), 1, "{queues:?}");
    queues[0].to_string()
}

fn mapping(w: &mut World) -> Vec<String> {
    let of = |n: usize| {
        let key = &format!("key-{n}");
        queue_of(
            w,
            Msg {
                key,
                ..Msg::default()
            },
        )
    };
    (0..KEYS).map(of).collect()
}

fn hashed(weights: &[&str]) -> World {
    let mut w = World::new();
    w.exchange("x", HASH);
    for (queue, weight) in QUEUES.iter().zip(weights) {
        w.bind("x", queue, weight);
    }
    w
}

#[test]
fn keys_are_shared_by_weight_however_large() {
    let huge = [
        "1000000000000000000",
        "2000000000000000000",
        "7000000000000000000",
    ];
    let all = mapping(&mut hashed(&["1", "2", "7"]));
    assert_eq!(mapping(&mut hashed(&huge)), all);
    for (queue, share) in [("q1", 100), ("q2", 200), ("q3", 700)] {
        let count = all.iter().filter(|it| *it == queue).count();
        assert!(count.abs_diff(share) < 50, "{queue} has {count}");
    }
}

/// The expected queues come from an independent implementation of the documented function.
#[test]
fn the_hash_function_never_changes() {
    let all = mapping(&mut hashed(&["1", "1", "2", "3"]));
    assert_eq!(
        all[..40].concat().replace('q', ""),
        "3113134343443424443414144414442414331443"
    );
}

#[test]
fn only_the_keys_of_an_added_or_removed_queue_move() {
    let mut w = hashed(&["1", "3", "1"]);
    let three = mapping(&mut w);
    w.bind("x", "q4", "2");
    let four = mapping(&mut w);
    assert!(four.iter().any(|it| it == "q4"));
    assert!(
        three
            .iter()
            .zip(&four)
            .all(|(was, is)| is == was || is == "q4")
    );
    w.unbind("x", "q2", "3", &[]).unwrap();
    let rest = mapping(&mut w);
    assert!(
        four.iter()
            .zip(&rest)
            .all(|(was, is)| (is == was) != (was == "q2"))
    );
}

#[test]
fn the_mapping_survives_restarts_and_recreated_queues() {
    let mut w = hashed(&["1", "3", "1"]);
    let before = mapping(&mut w);
    w.delete_queue("q1");
    w.h.create_plain("q1");
    w.bind("x", "q1", "1");
    // A second, lighter binding changes nothing.
    w.bind("x", "q2", "2");
    w.h.restart(0);
    assert_eq!(mapping(&mut w), before);
    w.h.take_snapshot();
    w.h.restart(0);
    assert_eq!(mapping(&mut w), before);
}

#[test]
fn a_delayed_exchange_can_hash_a_header_of_any_protocol() {
    let mut w = World::new();
    let args = [("x-delayed-type", HASH), ("hash-header", "h")];
    w.declare(with_args("x-delayed-message", &args)).unwrap();
    for queue in QUEUES {
        w.bind("x", queue, "1");
    }
    w.h.restart(0);
    let headers: Vec<_> = (0..40).map(|n| [("h", Value::I32(n))]).collect();
    let message = |headers| Msg {
        exchange: "x",
        headers,
        ..Msg::default()
    };
    let mut expected = vec![0; QUEUES.len()];
    for (n, headers) in (0..).zip(&headers) {
        let queue = queue_of(&mut w, message(headers));
        let fire = Some(&[0x81, 0xA1, b'h', n][..]);
        assert_eq!(
            queue_of(
                &mut w,
                Msg {
                    fire,
                    key: "other",
                    ..Msg::default()
                }
            ),
            queue
        );
        expected[QUEUES.iter().position(|it| *it == queue).unwrap()] += 1;
    }
    assert!(!expected.contains(&0), "{expected:?}");
    // These messages have one routing key, and must not share a cached route.
    let batch = batch_of(&headers.iter().map(|it| message(it)).collect::<Vec<_>>());
    let reply = w.reply();
    w.h.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
    assert_eq!(w.depths(), expected);
}

#[test]
fn arguments_and_binding_keys_are_validated() {
    let mut w = World::new();
    let delayed = "x-delayed-message";
    for wrong in [
        with_args(HASH, &[("hash-property", "type")]),
        with_args(
            HASH,
            &[("hash-property", "timestamp"), ("hash-header", "h")],
        ),
        with_args(delayed, &[("x-delayed-type", delayed)]),
        with_args(
            delayed,
            &[("x-delayed-type", HASH), ("hash-property", "type")],
        ),
    ] {
        assert_eq!(
            w.declare(wrong).unwrap_err().0,
            TopologyCode::PreconditionFailed
        );
    }
    w.exchange("x", HASH);
    assert!(w.declare(with_args(HASH, &[("hash-header", "h")])).is_err());
    w.exchange("r", "x-local-random");
    let weights = ["", "0", "-1", "1.5", "a", "18446744073709551616"];
    let wrong = weights.map(|key| ("x", "q1", key)).into_iter();
    for (source, to, key) in wrong.chain([("r", "q1", "k"), ("r", "x", "")]) {
        let (code, _) = w.try_bind(source, to, key, &[]).unwrap_err();
        assert_eq!(code, TopologyCode::PreconditionFailed, "{source} {key:?}");
    }
    assert_eq!(w.bindings(), [""; 0]);
}

#[test]
fn an_ordinary_exchange_can_be_redeclared_as_delayed_but_not_the_reverse() {
    let delayed = |kind| with_args("x-delayed-message", &[("x-delayed-type", kind)]);
    let mut w = World::new();
    w.exchange("x", "topic");
    assert_eq!(w.declare(delayed("topic")), Ok(()));
    assert!(w.declare(delayed("direct")).is_err());
    w.delete("x", false).unwrap();
    w.declare(delayed("topic")).unwrap();
    w.h.restart(0);
    let (_, text) = w.declare(durable("x", "topic")).unwrap_err();
    assert!(text.ends_with("current is 'x-delayed-message'"), "{text}");
}

#[test]
fn a_random_exchange_spreads_single_messages_and_batches() {
    for per_batch in [1, 400] {
        let mut w = World::new();
        w.exchange("x", "x-local-random");
        for queue in QUEUES {
            w.bind("x", queue, "");
        }
        let message = Msg {
            exchange: "x",
            ..Msg::default()
        };
        for _ in 0..400 / per_batch {
            let (reply, batch) = (w.reply(), batch_of(&vec![message; per_batch]));
            w.h.handle(Request::Queue(reply, QueueRequest::Publish(batch)));
        }
        let depths = w.depths();
        assert_eq!(depths.iter().sum::<u64>(), 400);
        assert!(depths.iter().all(|it| it.abs_diff(100) < 40), "{depths:?}");
    }
}
