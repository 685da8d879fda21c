//! Many idle or stalled connections, and many keys.

use std::{collections::BTreeSet, net::TcpStream};

use serde_json::json;
use tanda_test_support::{
    PATIENCE, TestServer,
    amaquet::{COMMAND, Peer, command, header, request},
};

/// Both ends of each are in this process.
const CONNECTIONS: usize = 400;

#[test]
fn partial_frames_and_idle_connections_do_not_block_new_clients() {
    let server = TestServer::start(&[("limits.connections_max", "500")]);
    let mut peer = Peer::of(&server);
    peer.run("counter.add", json!({"key": "c"}));
    let idle: Vec<Peer> = (0..CONNECTIONS / 2).map(|_| Peer::of(&server)).collect();
    let mut halves = Vec::new();
    for n in 0..CONNECTIONS {
        let mut half = Peer::of(&server);
        // Half a header, or a full header with part of its payload.
        let bytes = [&header(COMMAND, 1, 64 << 10), &b"{\"command\":"[..]].concat();
        half.send_bytes(&bytes[..12 + n % 20]);
        halves.push(half);
    }
    // Over the limit, new connections evict idle ones.
    let mut other = Peer::of(&server);
    assert_eq!(other.run("counter.add", json!({"key": "c"}))["value"], 2);
    assert_eq!(peer.run("counter.get", json!({"key": "c"}))["value"], 2);
    drop((idle, halves));
    assert!(server.stop());
}

/// If the backlog overflowed, the OS would make the client retry after a second.
#[test]
fn many_clients_connect_at_once_while_the_listener_is_busy() {
    let server = TestServer::start(&[]);
    for listener in ["fila", "amqp", "firemq", "amaquet", "http"] {
        let addr = server.address(listener);
        server.while_busy(|| {
            let connect = |_| TcpStream::connect_timeout(&addr, PATIENCE);
            let connected: Result<Vec<_>, _> = (0..CONNECTIONS).map(connect).collect();
            assert_eq!(
                connected.map(|all| all.len()).ok(),
                Some(CONNECTIONS),
                "{listener}"
            );
        });
    }
    assert_eq!(
        Peer::of(&server).run("server.ping", json!({})),
        json!({"pong": true})
    );
    assert!(server.stop());
}

#[test]
fn many_keys_are_scanned_while_they_are_written() {
    const KEYS: u64 = 100_000;
    let server = TestServer::start(&[]);
    let mut writer = Peer::of(&server);
    let mut write = |keys: std::ops::Range<u64>| {
        for chunk in keys.collect::<Vec<_>>().chunks(200) {
            let frame = |n: &u64| {
                let add = command("counter.add", json!({"key": format!("k{n:07}")}));
                request(COMMAND, *n, add.to_string().as_bytes())
            };
            writer.send_bytes(&chunk.iter().flat_map(frame).collect::<Vec<u8>>());
            for _ in chunk {
                assert_eq!(writer.receive().result()["value"], 1);
            }
        }
    };
    write(0..KEYS);
    let mut peer = Peer::of(&server);
    let mut arguments = json!({"limit": 10_000});
    let mut found = BTreeSet::new();
    let mut next = KEYS;
    loop {
        let page = peer.run("key.scan", arguments.clone());
        let keys = page["keys"].as_array().unwrap();
        found.extend(keys.iter().map(|it| it.as_str().unwrap().to_owned()));
        if page["cursor"].is_null() {
            break;
        }
        arguments["cursor"] = page["cursor"].clone();
        write(next..next + 1000);
        next += 1000;
    }
    let stayed = (0..KEYS).map(|n| format!("k{n:07}"));
    assert!(stayed.into_iter().all(|key| found.contains(&key)));
}

#[test]
fn an_exhausted_reservation_does_not_block_small_commands() {
    let options = [
        ("amaquet.limits.max_payload", "1MiB"),
        ("amaquet.limits.payload_reservation", "1MiB"),
    ];
    let server = TestServer::start(&options);
    let mut hog = Peer::of(&server);
    let mut wait = command("list.pop", json!({"key": "l", "wait_ms": 240_000})).to_string();
    wait.push_str(&" ".repeat((1 << 20) - wait.len()));
    hog.send_bytes(&request(COMMAND, 1, wait.as_bytes()));
    hog.run("server.ping", json!({}));
    // The response proves that the header after it was read, so this peer holds the whole
    // reservation.
    let ping = request(COMMAND, 2, br#"{"command":"server.ping"}"#);
    hog.send_bytes(&[ping, header(COMMAND, 3, 1 << 20)].concat());
    hog.answer(2).result();
    let mut other = Peer::of(&server);
    assert_eq!(other.run("counter.add", json!({"key": "c"}))["value"], 1);
    hog.send_bytes(wait.replace("list.pop", "key.kind").as_bytes());
    assert_eq!(hog.answer(3).code(), "NOT_FOUND");
}

#[test]
fn every_name_has_a_length_limit() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    let long = "x".repeat(65_536);
    let all = peer.run("server.commands", json!({}));
    let mut tried = 0;
    for it in all["commands"].as_array().unwrap() {
        let first = it["arguments"][0]["name"].as_str();
        if let Some(field @ ("key" | "queue")) = first {
            let answer = peer.try_run(it["name"].as_str().unwrap(), json!({field: long}));
            let said = answer.payload["error"]["message"].as_str().unwrap();
            assert!(
                said.starts_with(field) && said.contains("65536 bytes"),
                "{said}"
            );
            tried += 1;
        }
    }
    assert!(tried >= 50, "{tried} commands");
    let longest = "q".repeat(255);
    peer.run("queue.create", json!({"queue": longest}));
    peer.run("queue.stats", json!({"queue": format!("{longest}.dlq")}));
    let messages = json!([{"payload": 1, "fairness_key": long}]);
    let push = json!({"queue": longest, "messages": messages});
    assert_eq!(peer.fail("queue.push", push), "BAD_REQUEST");
}

/// `serde_json`, which parses the responses here, has a depth limit of 128.
#[test]
fn the_deepest_payload_that_is_taken_can_be_read_in_every_answer() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    let deep = |depth| (0..depth).fold(json!(0), |inner, _| json!([inner]));
    let set = |depth| json!({"key": "v", "value": deep(depth)});
    assert_eq!(peer.fail("value.set", set(120)), "BAD_REQUEST");
    peer.run("value.set", set(119));
    let got = peer.run("value.get_many", json!({"keys": ["v"]}));
    assert_eq!(got["values"][0]["value"]["data"], deep(119));
    peer.run("queue.create", json!({"queue": "q"}));
    let messages = json!([{"payload": deep(117)}]);
    peer.run("queue.push", json!({"queue": "q", "messages": messages}));
    let popped = peer.run("queue.pop", json!({"queue": "q"}));
    assert_eq!(popped["messages"][0]["payload"]["data"], deep(117));
}
