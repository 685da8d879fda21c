//! Concurrent commands on one connection: out-of-order responses, waits, cancellation and limits.

use serde_json::{Value, json};
use tanda_test_support::{
    TestServer,
    amaquet::{CANCEL, COMMAND, HELLO, Peer, RESPONSE, command, of_json, request},
    wait_until,
};

/// Longer than any test.
const LONG_MS: u64 = 240_000;

fn pop(key: &str, wait_ms: u64) -> Value {
    json!({"key": key, "wait_ms": wait_ms})
}

fn push(key: &str, values: Value) -> Value {
    json!({"key": key, "values": values})
}

#[test]
fn answers_come_as_they_are_ready() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    peer.begin(1, "list.pop", pop("a", LONG_MS));
    peer.begin(2, "lock.acquire", json!({"key": "k", "ttl_ms": LONG_MS}));
    peer.begin(u64::MAX, "server.ping", json!({}));
    assert_eq!(peer.answer(u64::MAX).result(), &json!({"pong": true}));
    assert!(peer.answer(2).result()["token"].is_u64());
    peer.begin(3, "list.push", push("a", json!([7])));
    assert_eq!(peer.answer(1).result()["value"], of_json(&json!(7)));
    // The length includes the item that a waiting pop takes.
    assert_eq!(peer.answer(3).opcode, COMMAND);
    // An id is free again once it is answered.
    peer.begin(1, "server.ping", json!({}));
    assert_eq!(peer.answer(1).kind, RESPONSE);
}

#[test]
fn a_command_that_waits_is_cancelled() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    let cancel = |peer: &mut Peer, id: u64| {
        let answer = peer.ask(CANCEL, &json!({"request_id": id}));
        assert_eq!(answer.result()["request_id"], id);
        answer.result()["cancelled"].as_bool().unwrap()
    };
    peer.run("queue.create", json!({"queue": "q"}));
    peer.run("lock.acquire", json!({"key": "k", "ttl_ms": LONG_MS}));
    let waits = [
        ("list.pop", pop("a", LONG_MS)),
        (
            "lock.acquire",
            json!({"key": "k", "ttl_ms": 1000, "wait_ms": LONG_MS}),
        ),
        ("queue.pop", json!({"queue": "q", "wait_ms": LONG_MS})),
    ];
    for (name, arguments) in waits {
        peer.begin(7, name, arguments);
        assert!(cancel(&mut peer, 7), "{name}");
        assert_eq!(peer.answer(7).code(), "CANCELLED", "{name}");
        assert!(!cancel(&mut peer, 7), "{name} is over");
    }
    // The cancelled pop does not consume a later push.
    peer.run("list.push", push("a", json!([1])));
    assert_eq!(
        peer.run("list.pop", pop("a", 0))["value"],
        of_json(&json!(1))
    );
    let item = json!({"queue": "q", "messages": [{"payload": 1}]});
    peer.run("queue.push", item);
    let popped = peer.run("queue.pop", json!({"queue": "q"}));
    assert_eq!(popped["messages"][0]["payload"], of_json(&json!(1)));
    assert!(!cancel(&mut peer, 99), "nobody asked under this id");
    // A cancel that names its own ID.
    peer.send(CANCEL, 5, &json!({"request_id": 5}));
    assert_eq!(peer.answer(5).result()["cancelled"], false);
    assert_eq!(peer.ask(CANCEL, &json!({})).code(), "BAD_REQUEST");
}

#[test]
fn waits_end_in_time_and_are_served_first_come_first_served() {
    let server = TestServer::start(&[("amaquet.limits.max_wait", "1m")]);
    let mut peer = Peer::of(&server);
    assert_eq!(peer.fail("list.pop", pop("a", 1)), "TIMEOUT");
    assert_eq!(peer.fail("list.pop", pop("a", 60_001)), "BAD_REQUEST");
    peer.run("lock.acquire", json!({"key": "k", "ttl_ms": 60_000}));
    let again = json!({"key": "k", "ttl_ms": 60_000, "wait_ms": 1});
    assert_eq!(peer.fail("lock.acquire", again), "TIMEOUT");

    let mut peers: Vec<Peer> = (0..5).map(|_| Peer::of(&server)).collect();
    for (n, waiting) in peers.iter_mut().enumerate() {
        waiting.begin(1, "list.pop", pop("a", 60_000));
        // This later command has been answered, so the pop is already waiting before the next one.
        waiting.run("counter.add", json!({"key": "c"}));
        assert_eq!(peer.run("counter.get", json!({"key": "c"}))["value"], n + 1);
    }
    peer.run("list.push", push("a", json!([0, 1, 2, 3, 4])));
    for (n, waiting) in peers.iter_mut().enumerate() {
        assert_eq!(waiting.answer(1).result()["value"], of_json(&json!(n)));
    }
}

#[test]
fn a_disconnected_waiter_leaves_its_item_to_others() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    let mut gone = Peer::of(&server);
    gone.begin(1, "list.pop", pop("a", LONG_MS));
    gone.run("server.ping", json!({}));
    let mut waiting = Peer::of(&server);
    waiting.begin(1, "list.pop", pop("a", LONG_MS));
    waiting.run("server.ping", json!({}));
    drop(gone);
    wait_until(|| peer.run("server.info", json!({}))["connections"] == 2);
    for n in 0..10 {
        peer.run("list.push", push("a", json!([n])));
        waiting.answer(1);
        waiting.begin(1, "list.pop", pop("a", LONG_MS));
        waiting.run("server.ping", json!({}));
    }
    waiting.send(CANCEL, 2, &json!({"request_id": 1}));
    assert_eq!(waiting.answer(1).code(), "CANCELLED");
    assert_eq!(peer.fail("list.length", json!({"key": "a"})), "NOT_FOUND");
}

/// The disconnect races with the response; either way the item ends up in exactly one place.
#[test]
fn an_item_popped_during_a_disconnect_is_delivered_or_returned() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    peer.run("queue.create", json!({"queue": "q"}));
    let message = json!({"queue": "q", "messages": [{"payload": 1}]});
    let pop_message = json!({"queue": "q", "wait_ms": 20_000});
    for (put, take) in [
        (
            ("list.push", push("a", json!([1]))),
            ("list.pop", pop("a", 20_000)),
        ),
        (("queue.push", message), ("queue.pop", pop_message)),
    ] {
        for _ in 0..20 {
            peer.run(put.0, put.1.clone());
            let mut ending = Peer::of(&server);
            ending.begin(1, take.0, take.1.clone());
            ending.half_close();
            let answer = ending.answer(1);
            if answer.payload["ok"] == false {
                assert_eq!(answer.code(), "CANCELLED");
                let again = peer.run(take.0, take.1.clone());
                assert_ne!(again["messages"], json!([]));
            }
        }
    }
    assert_eq!(peer.fail("list.length", json!({"key": "a"})), "NOT_FOUND");
    assert_eq!(peer.run("queue.stats", json!({"queue": "q"}))["depth"], 0);
}

#[test]
fn exceeding_a_connections_active_commands_returns_overloaded() {
    let options = [("amaquet.limits.active_per_connection", "4")];
    let server = TestServer::start(&options);
    let mut peer = Peer::of(&server);
    for id in 1..=4 {
        peer.begin(id, "list.pop", pop("a", LONG_MS));
    }
    overloaded(&mut peer);
    // The other opcodes work.
    assert_eq!(peer.ask(HELLO, &json!({})).result()["protocol"], 1);
    assert_eq!(
        peer.ask(CANCEL, &json!({"request_id": 2})).result()["cancelled"],
        true
    );
    assert_eq!(peer.answer(2).code(), "CANCELLED");
    assert_eq!(peer.run("server.ping", json!({})), json!({"pong": true}));
    // Other connections have their own limit.
    assert_eq!(
        Peer::of(&server).run("server.ping", json!({})),
        json!({"pong": true})
    );
}

#[test]
fn exceeding_the_total_active_commands_overloads_all_connections() {
    let server = TestServer::start(&[("amaquet.limits.active_total", "4")]);
    let mut peer = Peer::of(&server);
    for id in 1..=4 {
        peer.begin(id, "list.pop", pop("a", LONG_MS));
    }
    peer.ask(HELLO, &json!({}));
    let mut other = Peer::of(&server);
    overloaded(&mut other);
    drop(peer);
    // The closed connection's commands soon end.
    wait_until(|| other.try_run("server.ping", json!({})).payload["ok"] == true);
}

fn overloaded(peer: &mut Peer) {
    let answer = peer.try_run("server.ping", json!({}));
    assert_eq!(answer.code(), "OVERLOADED");
    let retry = &answer.payload["error"]["retry_after_ms"];
    assert!(retry.as_u64().unwrap() > 0, "{answer:?}");
}

#[test]
fn everything_sent_at_once_is_answered_once() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    // Stay within the limit of active commands.
    for round in 0..20_u64 {
        let ids = round * 250..(round + 1) * 250;
        let add = command("counter.add", json!({"key": "c"})).to_string();
        let all: Vec<u8> = ids
            .clone()
            .flat_map(|id| request(COMMAND, id, add.as_bytes()))
            .collect();
        peer.send_bytes(&all);
        let mut seen: Vec<u64> = ids.clone().map(|_| peer.receive().id).collect();
        seen.sort_unstable();
        assert!(seen.into_iter().eq(ids));
    }
    assert_eq!(peer.run("counter.get", json!({"key": "c"}))["value"], 5000);
}
