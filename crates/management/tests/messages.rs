//! Fetching, purging, peeking and redriving over HTTP.

use std::io::{Read, Write};

use serde_json::{Value, json};
use tanda_test_support::{
    TestServer, dial,
    fila::api_keys::{create_key, enter, revoke, set_acl},
    http::{basic_auth, bearer},
    wait_for, wait_until,
};

const ROOT: &str = "a-bootstrap-key-that-is-long-enough-for-the-check";

const REDRIVES: &str = "/api/tanda/vhosts/%2F/queues/q.dlq/redrives";

struct Broker {
    server: TestServer,
}

impl Broker {
    /// A broker with the queue `q`, which holds these messages.
    fn with(payloads: &[&[u8]]) -> Self {
        let server = TestServer::start(&[("auth.bootstrap_apikey", ROOT)]);
        let mut peer = enter(&server, ROOT);
        peer.create_queue("q");
        for payload in payloads {
            peer.enqueue("q", payload);
        }
        Self { server }
    }

    fn call_as(&self, key: &str, request: &str, body: &Value) -> (u16, Value) {
        self.server.http(request, &bearer(key), body)
    }

    fn call(&self, request: &str, body: &Value) -> Value {
        let (status, response) = self.call_as(ROOT, request, body);
        assert!(status < 300, "{request}: {status} {response}");
        response
    }

    fn get(&self, queue: &str, count: u32, ackmode: &str) -> Value {
        let body = json!({"count": count, "ackmode": ackmode, "encoding": "auto"});
        self.call(&format!("POST /api/queues/%2F/{queue}/get"), &body)
    }

    /// The waiting and the leased messages of a queue.
    fn counts(&self, queue: &str) -> (u64, u64) {
        let details = self.call(&format!("GET /api/tanda/queues/{queue}"), &Value::Null);
        let count = |name: &str| details["counts"][name].as_u64().unwrap();
        (count("depth"), count("in_flight"))
    }

    /// Polls a redrive of `q.dlq` until `is_reached`.
    fn await_task(&self, task: &Value, is_reached: impl Fn(&Value) -> bool) -> Value {
        let request = format!("GET {REDRIVES}/{}", task["id"].as_str().unwrap());
        let poll = || Some(self.call(&request, &Value::Null)).filter(&is_reached);
        wait_for("the redrive", poll)
    }

    fn redrive_as(&self, key: &str, body: &Value) -> Value {
        let (status, task) = self.call_as(key, &format!("POST {REDRIVES}"), body);
        assert_eq!(status, 201, "{task}");
        self.await_task(&task, |it| it["state"] != "running")
    }

    fn key(&self, grants: &[(&str, &str)]) -> String {
        let mut root = enter(&self.server, ROOT);
        let key = create_key(&mut root, "app", 0, false);
        set_acl(&mut root, &key.id, grants);
        key.secret
    }
}

fn column(list: &Value, name: &str) -> Value {
    let items = list.as_array().unwrap().iter();
    items.map(|it| it[name].clone()).collect()
}

#[test]
fn each_ackmode_settles_as_it_says() {
    let broker = Broker::with(&[b"a", b"b", b"c"]);
    let first = broker.get("q", 2, "ack_requeue_true");
    assert_eq!(column(&first, "payload"), json!(["a", "b"]));
    assert_eq!(column(&first, "message_count"), json!([2, 1]));
    assert_eq!(first[0]["routing_key"], "q");
    assert_eq!(first[0]["properties"]["delivery_mode"], 2);
    let again = broker.get("q", 9, "reject_requeue_true");
    assert_eq!(column(&again, "redelivered"), json!([true, true, false]));
    assert_eq!(broker.counts("q"), (3, 0));
    assert_eq!(broker.get("q", 1, "ack_requeue_false")[0]["payload"], "a");
    assert_eq!(
        broker.get("q", 1, "reject_requeue_false")[0]["payload"],
        "b"
    );
    assert_eq!([broker.counts("q"), broker.counts("q.dlq")], [(1, 0); 2]);
    broker.call("DELETE /api/queues/%2F/q/contents", &Value::Null);
    assert_eq!(broker.get("q", 1, "ack_requeue_false"), json!([]));
}

#[test]
fn get_encodes_truncates_and_rejects_bad_options() {
    let broker = Broker::with(&[b"hello", b"\xff\xfe\xfd"]);
    let request = "POST /api/queues/%2F/q/get";
    let body =
        json!({"count": "2", "ackmode": "ack_requeue_true", "encoding": "auto", "truncate": 2});
    let got = broker.call(request, &body);
    assert_eq!(column(&got, "payload"), json!(["he", "//4="]));
    assert_eq!(column(&got, "payload_bytes"), json!([5, 3]));
    assert_eq!(
        column(&got, "payload_encoding"),
        json!(["string", "base64"])
    );
    for field in ["count", "ackmode", "encoding", "truncate"] {
        let mut body = body.clone();
        body[field] = json!("-1");
        let (status, error) = broker.call_as(ROOT, request, &body);
        assert_eq!(status, 400);
        assert!(
            error["reason"].as_str().unwrap().starts_with(field),
            "{error}"
        );
    }
    let missing = broker.call_as(ROOT, "POST /api/queues/%2F/none/get", &body);
    assert_eq!(missing.0, 404);
}

#[test]
fn an_abandoned_get_leaves_its_messages_in_the_queue() {
    // The response is too large for the socket's buffers.
    let large = vec![0; 512 << 10];
    let broker = Broker::with(&[large.as_slice(); 8]);
    let body = r#"{"count":8,"ackmode":"ack_requeue_false","encoding":"auto"}"#;
    let mut stream = dial(broker.server.address("http"));
    let request = format!(
        "POST /api/queues/%2F/q/get HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {ROOT}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).unwrap();
    stream.read_exact(&mut [0; 12]).unwrap();
    drop(stream);
    wait_until(|| broker.counts("q").1 == 0);
    assert_eq!(broker.counts("q"), (8, 0));
}

#[test]
fn messages_need_the_permission_to_consume() {
    let broker = Broker::with(&[b"a"]);
    let (producer, consumer) = (
        broker.key(&[("produce", "*")]),
        broker.key(&[("consume", "q")]),
    );
    let get = json!({"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"});
    for (request, body) in [
        ("POST /api/queues/%2F/q/get", &get),
        ("GET /api/tanda/queues/q/messages", &Value::Null),
        ("GET /api/tanda/queues/q/redrives", &Value::Null),
        ("POST /api/tanda/queues/q/redrives", &Value::Null),
        ("DELETE /api/queues/%2F/q/contents", &Value::Null),
    ] {
        assert_eq!(broker.call_as(&producer, request, body).0, 403, "{request}");
        assert!(
            broker.call_as(&consumer, request, body).0 < 300,
            "{request}"
        );
    }
}

#[test]
fn a_monitoring_user_sees_no_payload() {
    let broker = Broker::with(&[b"a"]);
    let user = json!({"password": "pw", "tags": "monitoring"});
    broker.call("PUT /api/users/eye", &user);
    let (path, login) = ("/api/tanda/queues/q/messages", basic_auth("eye:pw"));
    let peek = || broker.server.get_with(path, &login);
    assert_eq!(peek().0, 403);
    let read = json!({"configure": "", "write": "", "read": "^q$"});
    broker.call("PUT /api/permissions/%2F/eye", &read);
    assert_eq!(peek().1["messages"][0]["payload"], "a");
}

#[test]
fn a_peek_is_paged_filtered_and_truncated() {
    let broker = Broker::with(&[b"one fish", b"two", b"red fish"]);
    let path = "GET /api/tanda/vhosts/%2F/queues/q/messages";
    let peek = |query: &str| broker.call(&format!("{path}?{query}"), &Value::Null);
    let first = peek("limit=1&contains=+fish&payload_bytes=3&state=ready");
    let message = &first["messages"][0];
    let shown = ["payload", "payload_bytes", "truncated"].map(|it| message[it].clone());
    assert_eq!(json!(shown), json!(["one", 8, true]));
    // The cursor stays valid when earlier messages leave.
    assert_eq!(
        broker.get("q", 1, "ack_requeue_false")[0]["redelivered"],
        false
    );
    let rest = peek(&format!(
        "contains=fish&cursor={}",
        first["next_cursor"].as_str().unwrap()
    ));
    assert_eq!(column(&rest["messages"], "payload"), json!(["red fish"]));
    assert_eq!(rest["next_cursor"], Value::Null);
    for query in [
        "limit=0",
        "limit=1001",
        "cursor=x",
        "state=x",
        "header=x",
        "colour=red",
    ] {
        let (status, _) = broker.call_as(ROOT, &format!("{path}?{query}"), &Value::Null);
        assert_eq!(status, 400, "{query}");
    }
}

#[test]
fn a_redrive_is_filtered_counted_and_needs_the_permission_to_write() {
    let broker = Broker::with(&[b"a1", b"b", b"a2", b"a3"]);
    broker.get("q", 4, "reject_requeue_false");
    let mut body = json!({"filter": {"contains": "a", "reason": "rejected"}, "dry_run": true});
    let task = broker.redrive_as(ROOT, &body);
    assert_eq!(task["destinations"], json!([{"queue": "q", "count": 3}]));
    body["dry_run"] = false.into();
    let reader = broker.key(&[("consume", "q.dlq")]);
    let task = broker.redrive_as(&reader, &body);
    assert_eq!(
        column(&task["skipped_reasons"], "reason"),
        json!(["destination_forbidden"])
    );
    assert_eq!(broker.counts("q.dlq"), (4, 0));
    body["count"] = 2.into();
    assert_eq!(broker.redrive_as(ROOT, &body)["moved"], 2);
    let moved = broker.get("q", 9, "ack_requeue_false");
    assert_eq!(column(&moved, "payload"), json!(["a1", "a2"]));
    let start = |key, body: Value| broker.call_as(key, &format!("POST {REDRIVES}"), &body).0;
    assert_eq!(start(&reader, json!({"to": "q"})), 403);
    assert_eq!(start(ROOT, json!({"dryrun": true})), 400);
    assert_eq!(start(ROOT, json!({"rate": 0})), 400);
}

#[test]
fn a_slow_redrive_ends_when_it_is_cancelled_or_its_key_is_revoked() {
    let broker = Broker::with(&[b"m".as_slice(); 60]);
    broker.get("q", 60, "reject_requeue_false");
    let (start, slow) = (format!("POST {REDRIVES}"), json!({"rate": 2}));
    let task = broker.await_task(&broker.call(&start, &slow), |it| it["moved"] != 0);
    assert_eq!(broker.call_as(ROOT, &start, &slow).0, 409);
    let cancel = format!("DELETE {REDRIVES}/{}", task["id"].as_str().unwrap());
    let task = broker.call(&cancel, &Value::Null);
    assert_eq!(task["state"], "cancelled");
    assert_eq!(task["moved"], broker.counts("q").0);

    let mut root = enter(&broker.server, ROOT);
    let key = create_key(&mut root, "admin", 0, true);
    let (_, task) = broker.call_as(&key.secret, &start, &slow);
    revoke(&mut root, &key.id);
    let task = broker.await_task(&task, |it| it["state"] != "running");
    assert_eq!(task["state"], "failed");
    let list = broker.call(&format!("GET {REDRIVES}"), &Value::Null);
    assert_eq!(
        column(&list["redrives"], "state"),
        json!(["cancelled", "failed"])
    );
}
