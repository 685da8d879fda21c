//! Authentication, permissions and keys of a running server.

use std::time::{SystemTime, UNIX_EPOCH};

use tanda_test_support::{
    TempDir, TestServer, config,
    fila::{
        CONSUME, CONSUME_OK, DELIVERY, ENQUEUE, ERROR, Frame, HANDSHAKE, PING, Peer,
        api_keys::{REVOKE_KEY, ask, create_key, enter, handshake, revoke, set_acl},
        deliveries, enqueue, string,
    },
    start_error, with_growing_timeout,
};

const LIST_KEYS: u8 = 0xE9;
const OK: u8 = 0;
const UNAUTHORIZED: u8 = 0x0A;
const FORBIDDEN: u8 = 0x0B;
const KEY_NOT_FOUND: u8 = 0x0F;

const BOOTSTRAP: &str = "the-first-key-of-this-test-0123456789";

const AUTH: &[(&str, &str)] = &[("auth.bootstrap_apikey", BOOTSTRAP)];

/// Connects with `key` and returns the handshake response.
fn try_handshake(server: &TestServer, key: Option<&str>) -> (Peer, Frame) {
    let mut peer = server.dial();
    peer.send(HANDSHAKE, 0, &handshake(key));
    let answer = peer.receive();
    (peer, answer)
}

/// Asserts that the handshake with `key` is rejected.
fn assert_rejected(server: &TestServer, key: Option<&str>) {
    let (mut peer, answer) = try_handshake(server, key);
    let head = (answer.opcode, answer.id, answer.body[0]);
    assert_eq!(head, (ERROR, 0, UNAUTHORIZED), "{answer:?}");
    assert!(peer.try_receive().is_none(), "and is closed");
}

/// Codes of an `Enqueue` of one message to each of these queues.
fn enqueue_codes(peer: &mut Peer, queues: &[&str]) -> Vec<u8> {
    let mut body = u32::try_from(queues.len()).unwrap().to_be_bytes().to_vec();
    for queue in queues {
        body.extend(&enqueue(queue, &[b"m"])[4..]);
    }
    let answer = ask(peer, ENQUEUE, &body);
    let items = answer.body[4..].chunks(18).take(queues.len());
    items.map(|item| item[0]).collect()
}

#[test]
fn only_valid_keys_are_accepted() {
    let server = TestServer::start(AUTH);
    for key in [None, Some(""), Some("wrong"), Some(&BOOTSTRAP[1..])] {
        assert_rejected(&server, key);
    }
    let mut root = enter(&server, BOOTSTRAP);
    root.create_queue("q");
    let past = create_key(&mut root, "past", 1, true);
    assert_rejected(&server, Some(&past.secret));
    let worker = create_key(&mut root, "worker", 0, false);
    let mut peer = enter(&server, &worker.secret);
    // A key without grants may do nothing.
    assert_eq!(enqueue_codes(&mut peer, &["q"]), [FORBIDDEN]);
    assert_eq!(ask(&mut peer, LIST_KEYS, &[]).body, [FORBIDDEN, 0, 0, 0, 0]);
    assert_eq!(ask(&mut root, LIST_KEYS, &[]).body[..5], [OK, 0, 0, 0, 3]);
    assert_eq!(
        ask(&mut root, REVOKE_KEY, &string("k99")).body,
        [KEY_NOT_FOUND]
    );
}

#[test]
fn a_mixed_batch_is_refused_item_by_item() {
    let server = TestServer::start(AUTH);
    let mut root = enter(&server, BOOTSTRAP);
    for queue in ["orders.eu", "orders.us", "bills"] {
        root.create_queue(queue);
    }
    let key = create_key(&mut root, "shop", 0, false);
    set_acl(
        &mut root,
        &key.id,
        &[("produce", "orders.*"), ("consume", "orders.eu")],
    );
    let mut peer = enter(&server, &key.secret);
    let queues = ["orders.eu", "bills", "orders.us", "none", "orders.none"];
    let codes = enqueue_codes(&mut peer, &queues);
    assert_eq!(codes, [OK, FORBIDDEN, OK, FORBIDDEN, 1]);
    // The permitted messages were stored.
    peer.consume("orders.eu", 9);
    let delivery = peer.answer();
    let (message, _) = deliveries(&delivery)[0].clone();
    let mut body = 2_u32.to_be_bytes().to_vec();
    for queue in ["bills", "orders.eu"] {
        body.extend(string(queue));
        body.extend(message);
    }
    assert_eq!(ask(&mut peer, 0x17, &body).body[4..], [FORBIDDEN, OK]);
    let mut body = string("orders.us");
    body.extend([0; 6]);
    peer.send(CONSUME, 10, &body);
    let answer = peer.answer();
    assert_eq!((answer.opcode, answer.body[0]), (ERROR, FORBIDDEN));
}

#[test]
fn a_revocation_stops_a_consumer_in_the_middle_of_its_deliveries() {
    let server = TestServer::start(AUTH);
    let mut root = enter(&server, BOOTSTRAP);
    root.create_queue("q");
    let key = create_key(&mut root, "worker", 0, false);
    set_acl(&mut root, &key.id, &[("consume", "q")]);
    let mut peer = enter(&server, &key.secret);
    let mut idle = enter(&server, &key.secret);
    peer.consume("q", 9);
    for _ in 0..50 {
        root.enqueue("q", b"before");
    }
    // Deliveries have started, and most are still unread.
    assert_eq!(peer.answer().opcode, DELIVERY);
    revoke(&mut root, &key.id);
    // From here on nothing may be delivered under the key.
    for _ in 0..50 {
        root.enqueue("q", b"after");
    }
    let mut ended = false;
    while let Some(frame) = peer.try_receive() {
        if frame.opcode == DELIVERY {
            assert!(!ended, "a delivery after the end of its subscription");
            let payloads = deliveries(&frame);
            assert!(payloads.iter().all(|(_, payload)| payload == b"before"));
        } else if frame.opcode == ERROR && frame.id == 9 {
            assert_eq!(frame.body[0], UNAUTHORIZED);
            ended = true;
        }
    }
    assert!(
        ended,
        "its subscription was not ended, and it closed by itself"
    );
    // The next request of another connection with that key.
    idle.send(PING, 5, &[]);
    let answer = idle.receive();
    let head = (answer.opcode, answer.id, answer.body[0]);
    assert!(head == (ERROR, 5, UNAUTHORIZED) || head == (ERROR, 0, UNAUTHORIZED));
    assert!(idle.try_receive().is_none());
    assert_rejected(&server, Some(&key.secret));
    // Other connections are unaffected.
    root.ping();
}

#[test]
fn a_key_expires_on_a_live_connection() {
    let server = TestServer::start(AUTH);
    let mut root = enter(&server, BOOTSTRAP);
    root.create_queue("q");
    with_growing_timeout(|lifetime_ms| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let soon = u64::try_from(now.as_millis()).unwrap() + lifetime_ms;
        let key = create_key(&mut root, "short", soon, false);
        set_acl(&mut root, &key.id, &[("consume", "q")]);
        let (mut peer, accepted) = try_handshake(&server, Some(&key.secret));
        (accepted.opcode != ERROR).then_some(())?;
        peer.send(CONSUME, 9, &[string("q"), vec![0; 6]].concat());
        peer.try_receive().filter(|it| it.opcode == CONSUME_OK)?;
        let answer = peer.answer();
        let head = (answer.opcode, answer.id, answer.body[0]);
        assert_eq!(head, (ERROR, 9, UNAUTHORIZED));
        peer.wait_closed();
        assert_rejected(&server, Some(&key.secret));
        Some(())
    });
}

#[test]
fn permissions_that_are_taken_away_end_a_live_subscription() {
    let server = TestServer::start(AUTH);
    let mut root = enter(&server, BOOTSTRAP);
    root.create_queue("q");
    let key = create_key(&mut root, "worker", 0, false);
    set_acl(&mut root, &key.id, &[("consume", "*"), ("produce", "*")]);
    let mut peer = enter(&server, &key.secret);
    peer.consume("q", 9);
    set_acl(&mut root, &key.id, &[("produce", "q")]);
    let answer = peer.answer();
    assert_eq!(
        (answer.opcode, answer.id, answer.body[0]),
        (ERROR, 9, FORBIDDEN)
    );
    assert_eq!(enqueue_codes(&mut peer, &["q"]), [OK]);
}

#[test]
fn keys_and_authentication_survive_a_restart_without_the_option() {
    let server = TestServer::start(AUTH);
    let mut root = enter(&server, BOOTSTRAP);
    root.create_queue("q");
    let kept = create_key(&mut root, "kept", 0, false);
    let gone = create_key(&mut root, "gone", 0, true);
    set_acl(&mut root, &kept.id, &[("produce", "q")]);
    revoke(&mut root, &gone.id);
    root.send(REVOKE_KEY, 9, &string("k1"));
    let refusal = root.answer();
    assert_eq!((refusal.opcode, refusal.body[0]), (ERROR, FORBIDDEN));
    create_key(&mut root, "own", 0, true);
    revoke(&mut root, "k1");
    drop(root);

    let server = server.restart(&[]);
    assert_rejected(&server, None);
    assert_rejected(&server, Some(BOOTSTRAP));
    assert_rejected(&server, Some(&gone.secret));
    let mut peer = enter(&server, &kept.secret);
    assert_eq!(enqueue_codes(&mut peer, &["q", "r"]), [OK, FORBIDDEN]);
    drop(peer);

    // A revoked bootstrap key stays revoked, another one is a new key.
    let server = server.restart(AUTH);
    assert_rejected(&server, Some(BOOTSTRAP));
    let other = "another-first-key-of-this-test-0123456789";
    let server = server.restart(&[("auth.bootstrap_apikey", other)]);
    let mut root = enter(&server, other);
    let next = create_key(&mut root, "next", 0, false);
    assert_eq!(next.id, "k6", "ids are not used again");
    drop(root);
    let server = server.restart(&[("auth.enabled", "false")]);
    server.connect().enqueue("q", b"anybody may");
}

#[test]
fn the_bootstrap_key_can_be_read_from_a_file() {
    let dir = TempDir::new();
    let file = dir.join("bootstrap.key");
    let path = file.display().to_string();
    let data = dir.join("data");
    let options = [("auth.bootstrap_apikey_file", &*path)];
    let error = start_error(config(&data, &options));
    assert!(error.contains("bootstrap.key"), "{error}");
    let short = "short-secret";
    std::fs::write(&file, short).unwrap();
    let error = start_error(config(&data, &options));
    assert!(error.contains("32") && !error.contains(short), "{error}");
    std::fs::write(&file, format!("{BOOTSTRAP}\n")).unwrap();
    let server = TestServer::start_in(&data, &options);
    enter(&server, BOOTSTRAP);
    assert_rejected(&server, None);
}

fn http(server: &TestServer, request: &str, authorization: &str) -> (u16, serde_json::Value) {
    let header = format!("Authorization: {authorization}");
    let header = if authorization.is_empty() {
        ""
    } else {
        &header
    };
    server.http(request, header, &serde_json::Value::Null)
}

#[test]
fn the_http_api_requires_the_same_keys() {
    let server = TestServer::start(AUTH);
    let mut root = enter(&server, BOOTSTRAP);
    for queue in ["a", "b"] {
        root.create_queue(queue);
    }
    let key = create_key(&mut root, "web", 0, false);
    set_acl(&mut root, &key.id, &[("admin", "a"), ("produce", "b*")]);
    let bearer = |secret: &str| format!("Bearer {secret}");
    let (root_key, web) = (bearer(BOOTSTRAP), bearer(&key.secret));
    let status = |request: &str, authorization: &str| {
        let (status, body) = http(&server, request, authorization);
        let code = body["error"]["code"].as_str().unwrap_or("").to_owned();
        (status, code)
    };
    let ok = || (200, String::new());
    let unauthorized = || (401, "unauthorized".to_owned());
    let forbidden = || (403, "forbidden".to_owned());

    assert_eq!(status("GET /api/tanda/health", ""), ok());
    for authorization in ["", "Bearer wrong", "Basic d3Jvbmc6d3Jvbmc=", "Digest x"] {
        for path in [
            "GET /api/tanda/node",
            "GET /api/tanda/backup",
            "GET /nowhere",
        ] {
            assert_eq!(status(path, authorization), unauthorized(), "{path}");
        }
    }
    for path in [
        "node",
        "queues/b",
        "queues/b/explain",
        "queues/none",
        "backup",
    ] {
        assert_eq!(status(&format!("GET /api/tanda/{path}"), &web), forbidden());
    }
    assert_eq!(status("POST /api/tanda/queues/b/purge", &web), forbidden());
    for path in ["queues/a", "queues/a/explain"] {
        assert_eq!(status(&format!("GET /api/tanda/{path}"), &web), ok());
    }
    assert_eq!(status("POST /api/tanda/queues/a/purge", &web), ok());
    let names = |authorization: &str| {
        let (_, body) = http(&server, "GET /api/tanda/queues", authorization);
        let queues = body["queues"].as_array().unwrap().clone();
        let name = |queue: serde_json::Value| queue["name"].as_str().unwrap().to_owned();
        queues.into_iter().map(name).collect::<Vec<_>>()
    };
    assert_eq!(names(&web), ["a", "b", "b.dlq"]);
    assert_eq!(names(&root_key), ["a", "a.dlq", "b", "b.dlq"]);
    assert_eq!(status("GET /api/tanda/node", &root_key), ok());
    // admin:SECRET, as a browser sends it.
    let basic = "Basic YWRtaW46dGhlLWZpcnN0LWtleS1vZi10aGlzLXRlc3QtMDEyMzQ1Njc4OQ==";
    assert_eq!(status("GET /api/tanda/node", basic), ok());
    assert_eq!(status("GET /nowhere", basic).0, 404);

    set_acl(&mut root, &key.id, &[("admin", "*")]);
    assert_eq!(status("GET /api/tanda/node", &web), ok());
    assert_eq!(status("GET /api/tanda/backup", &web), forbidden());
    assert_eq!(status("POST /api/tanda/compaction", &web), forbidden());
    revoke(&mut root, &key.id);
    assert_eq!(status("GET /api/tanda/node", &web), unauthorized());
}

#[test]
fn without_authentication_any_client_can_create_keys() {
    let server = TestServer::start(&[]);
    let mut anyone = server.connect();
    let key = create_key(&mut anyone, "early", 0, true);
    drop(anyone);
    let server = server.restart(&[("auth.enabled", "true")]);
    assert_rejected(&server, None);
    enter(&server, &key.secret);
}

#[test]
fn a_key_is_checked_with_authentication_off() {
    let server = TestServer::start(&[]);
    let mut anyone = enter(&server, "another secret");
    anyone.create_queue("q");
    let key = create_key(&mut anyone, "worker", 0, false);
    set_acl(&mut anyone, &key.id, &[("produce", "q")]);
    let mut peer = enter(&server, &key.secret);
    assert_eq!(enqueue_codes(&mut peer, &["q", "r"]), [OK, FORBIDDEN]);
    revoke(&mut anyone, &key.id);
    assert_rejected(&server, Some(&key.secret));
    assert_rejected(&server, Some("tanda_unknown"));
}
