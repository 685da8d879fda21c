//! The HTTP API over real sockets.

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use serde_json::{Value, json};
use tanda_test_support::{TempDir, TestServer, config, dial, start_error, wait_until};

fn code(answer: &(u16, Value)) -> (u16, &str) {
    let code = answer.1["error"]["code"].as_str();
    (answer.0, code.unwrap_or_default())
}

#[test]
fn health_and_node_statistics() {
    let server = TestServer::start(&[]);
    let _peer = server.connect();
    let (status, health) = server.get("/api/tanda/health");
    assert_eq!(status, 200);
    assert_eq!(health["status"], "ok");
    assert_eq!(health["ready"], true);
    assert_eq!(health["version"], env!("CARGO_PKG_VERSION"));
    assert!(health["uptime_ms"].is_u64());
    let (status, node) = server.get("/api/tanda/node");
    assert_eq!(status, 200);
    assert_eq!(node["connections"]["fila"], 1);
    assert_eq!(node["limits"]["connections_max"], 10_000);
    assert!(node["resident_bytes"].as_u64().unwrap() > 0);
}

#[test]
fn a_disk_alarm_shows_in_health_and_queue_details() {
    // No disk has this much free space.
    let server = TestServer::start(&[("disk.alarm", "1024TiB")]);
    let mut peer = server.connect();
    peer.create_queue("q");
    // The free space is polled shortly after startup.
    wait_until(|| server.get("/api/tanda/health").1["status"] != "ok");
    let (status, health) = server.get("/api/tanda/health");
    assert_eq!(status, 200);
    assert_eq!(health["status"], "alarm");
    assert_eq!(health["ready"], true);
    let (_, queue) = server.get("/api/tanda/queues/q");
    for answer in [health, queue] {
        assert_eq!(answer["alarms"], serde_json::json!(["disk"]));
    }
    let (_, node) = server.get("/api/tanda/node");
    assert_eq!(node["storage_low"], true);
    assert_eq!(node["storage_full"], false);
    // The alarm does not block Fila publishers.
    peer.enqueue("q", b"hello");
}

#[test]
fn queues_are_listed_shown_explained_and_purged() {
    let server = TestServer::start(&[]);
    let mut peer = server.connect();
    // A name that must be escaped in a path.
    peer.create_queue("mail/out 1");
    let id = peer.enqueue("mail/out 1", b"hello");
    let (status, queues) = server.get("/api/tanda/queues");
    assert_eq!(status, 200);
    let names: Vec<&Value> = queues["queues"]
        .as_array()
        .unwrap()
        .iter()
        .map(|q| &q["name"])
        .collect();
    assert!(names.contains(&&Value::from("mail/out 1")), "{queues}");
    let (status, queue) = server.get("/api/tanda/queues/mail%2Fout%201");
    assert_eq!(status, 200);
    assert_eq!(queue["name"], "mail/out 1");
    assert_eq!(queue["counts"]["depth"], 1);
    assert_eq!(queue["config"]["visibility_timeout_ms"], 30_000);
    assert_eq!(queue["dead_letter_queue"], "mail/out 1.dlq");
    let hex: String = id.iter().map(|byte| format!("{byte:02x}")).collect();
    let uuid = [
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..],
    ]
    .join("-");
    let path = format!("/api/tanda/queues/mail%2Fout%201/explain?message={uuid}");
    let (status, explained) = server.get(&path);
    assert_eq!(status, 200);
    assert_eq!(explained["message"]["place"], "ready", "{explained}");
    let (status, purged) = server.post("/api/tanda/queues/mail%2Fout%201/purge");
    assert_eq!((status, &purged["purged"]), (200, &Value::from(1)));
    let (_, explained) = server.get(&path);
    assert_eq!(explained["message"]["place"], "unknown", "{explained}");
}

#[test]
fn problems_are_json_with_a_code() {
    let server = TestServer::start(&[]);
    let cases = [
        (
            server.get("/api/tanda/queues/none"),
            (404, "queue_not_found"),
        ),
        (
            server.get("/api/tanda/queues/none/explain"),
            (404, "queue_not_found"),
        ),
        (
            server.post("/api/tanda/queues/none/purge"),
            (404, "queue_not_found"),
        ),
        (
            server.get("/api/tanda/queues/none/explain?message=7"),
            (400, "bad_query"),
        ),
        (
            server.get("/api/tanda/queues/none/explain?other=7"),
            (400, "bad_query"),
        ),
        (server.get("/missing"), (404, "not_found")),
        (server.get("/api/tanda/nothing"), (404, "not_found")),
        (
            server.get("/api/tanda/queues/none/purge"),
            (405, "method_not_allowed"),
        ),
        (
            server.post("/api/tanda/health"),
            (405, "method_not_allowed"),
        ),
    ];
    for (answer, expected) in &cases {
        assert_eq!(code(answer), *expected, "{}", answer.1);
        let error = &answer.1["error"];
        assert!(
            error["message"].is_string() && error["hint"].is_string(),
            "{error}"
        );
    }
}

#[test]
fn cross_site_requests_are_rejected() {
    let server = TestServer::start(&[("http_hosts", "broker.internal")]);
    server.connect().create_queue("q");
    let rebound = server.get_with("/api/tanda/queues", "Host: evil.example");
    assert_eq!(code(&rebound), (403, "host_not_allowed"));
    let named = server.get_with("/api/tanda/queues", "Host: broker.internal:80");
    assert_eq!(named.0, 200);
    let purge = |origin| server.http("POST /api/tanda/queues/q/purge", origin, &Value::Null);
    let foreign = purge("Origin: http://evil.example");
    assert_eq!(code(&foreign), (403, "cross_site"));
    let own = purge("Origin: http://localhost");
    assert_eq!(own.0, 200);
}

#[test]
fn a_stop_does_not_wait_for_an_idle_connection() {
    let server = TestServer::start(&[]);
    let mut idle = TcpStream::connect(server.address("http")).unwrap();
    idle.write_all(b"GET /api/tanda/health HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .unwrap();
    assert!(idle.read(&mut [0; 1]).unwrap() == 1, "it is being served");
    assert!(server.stop());
    let mut rest = Vec::new();
    idle.read_to_end(&mut rest).unwrap();
}

#[test]
fn half_open_requests_do_not_keep_others_out() {
    let server = TestServer::start(&[]);
    let mut halves: Vec<TcpStream> = (0..300)
        .map(|_| {
            let mut half = dial(server.address("http"));
            half.write_all(b"GET /api/tanda/health HTTP/1.1\r\nHost: loc")
                .unwrap();
            half
        })
        .collect();
    assert_eq!(server.get("/api/tanda/health").0, 200);
    // The oldest was evicted, and the newest are still open.
    let mut oldest = halves.remove(0);
    assert!(matches!(oldest.read(&mut [0]), Ok(0) | Err(_)));
    let newest = halves.last_mut().unwrap();
    newest
        .write_all(b"alhost\r\nConnection: close\r\n\r\n")
        .unwrap();
    let mut answer = String::new();
    newest.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
}

#[test]
fn unfinished_bodies_do_not_keep_others_out() {
    let server = TestServer::start(&[]);
    let head = "POST /api/tanda/scripts/check HTTP/1.1\r\nHost: localhost\r\n\
                Content-Type: application/json\r\nContent-Length: 2\r\n\
                Expect: 100-continue\r\nConnection: close\r\n\r\n";
    let mut halves: Vec<TcpStream> = (0..300)
        .map(|_| {
            let mut half = dial(server.address("http"));
            half.write_all(head.as_bytes()).unwrap();
            // The handler now waits for the body.
            let mut interim = [0; 25];
            half.read_exact(&mut interim).unwrap();
            assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
            half.write_all(b"{").unwrap();
            half
        })
        .collect();
    assert_eq!(server.get("/api/tanda/health").0, 200);
    assert!(matches!(halves[0].read(&mut [0]), Ok(0) | Err(_)));
    let newest = halves.last_mut().unwrap();
    newest.write_all(b"}").unwrap();
    let mut answer = String::new();
    newest.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
}

#[test]
fn a_client_that_does_not_read_its_response_can_be_evicted() {
    let server = TestServer::start(&[]);
    // The export is larger than the socket buffers.
    let note = "x".repeat(60_000);
    let queue = |n| json!({"name": format!("q{n}"), "arguments": {"note": note}});
    let document = json!({"queues": (0..300).map(queue).collect::<Vec<_>>()});
    assert_eq!(import(&server, "/api/definitions", &document).0, 200);
    let export = "GET /api/definitions HTTP/1.1\r\nHost: localhost";
    let mut stalled = dial(server.address("http"));
    write!(stalled, "{export}\r\n\r\n{export}\r\n\r\n").unwrap();
    stalled.read_exact(&mut [0]).unwrap();
    let others = (0..600).map(|_| dial(server.address("http")));
    let _others: Vec<_> = others.collect();
    let (_, whole) = server.get("/api/definitions");
    assert_eq!(whole["queues"].as_array().unwrap().len(), 300);
    let mut received = Vec::new();
    drop(stalled.read_to_end(&mut received));
    assert!(received.len() < 300 * note.len(), "{}", received.len());
}

const GUEST: &str = "Basic Z3Vlc3Q6Z3Vlc3Q=";
/// `app:pw` and `app:no`.
const RIGHT: &str = "Basic YXBwOnB3";
const WRONG: &str = "Basic YXBwOm5v";

fn get(server: &TestServer, path: &str, host: &str, authorization: &str) -> (u16, Value) {
    let headers = format!("Host: {host}\nAuthorization: {authorization}");
    server.get_with(path, &headers)
}

fn put_monitor(server: &TestServer, name: &str) -> u16 {
    let user = json!({"password": "pw", "tags": "monitoring"});
    server.put(&format!("/api/users/{name}"), &user)
}

#[test]
fn presented_credentials_are_checked_while_authentication_is_off() {
    let server = TestServer::start(&[]);
    assert_eq!(put_monitor(&server, "app"), 201);
    let get = |path, authorization| get(&server, path, "localhost", authorization);
    for wrong in [WRONG, "Bearer no", "Bearer", "Basic !", "Digest x"] {
        for path in ["/api/users", "/api/tanda/health"] {
            assert_eq!(code(&get(path, wrong)), (401, "unauthorized"), "{wrong}");
        }
    }
    // The user only has the tag `monitoring`.
    assert_eq!(get("/api/users", RIGHT).0, 200);
    assert_eq!(get("/api/users", GUEST).0, 200);
    assert_eq!(server.get("/api/users").0, 200);
}

#[test]
fn a_service_name_works_for_health_checks_and_valid_logins() {
    let server = TestServer::start(&[]);
    assert_eq!(put_monitor(&server, "app"), 201);
    let get = |path, authorization| get(&server, path, "broker:15672", authorization);
    for path in [
        "/api/tanda/health",
        "/api/health/checks/alarms",
        "/api/aliveness-test/%2F",
    ] {
        for authorization in ["", GUEST, RIGHT] {
            assert_eq!(get(path, authorization).0, 200, "{path} {authorization}");
        }
    }
    assert_eq!(get("/api/overview", RIGHT).0, 200);
    assert_eq!(code(&get("/api/users", RIGHT)), (403, "forbidden"));
    assert_eq!(code(&get("/api/overview", "")), (401, "unauthorized"));
    for authorization in [GUEST, WRONG, "Bearer no"] {
        let answer = get("/api/overview", authorization);
        assert_eq!(code(&answer), (403, "host_not_allowed"), "{authorization}");
    }
    let guest = json!({"password": "pw"});
    assert_eq!(server.put("/api/users/guest", &guest), 204);
    // guest:pw
    assert_eq!(get("/api/overview", "Basic Z3Vlc3Q6cHc=").0, 200);
}

#[test]
fn health_names_the_listeners_that_users_do_not_protect() {
    let warnings = |server: &TestServer| server.get("/api/tanda/health").1["warnings"].clone();
    let server = TestServer::start(&[("no_amaquet", "true")]);
    assert_eq!(warnings(&server), json!([]));
    assert_eq!(put_monitor(&server, "app"), 201);
    let warning = warnings(&server).to_string();
    assert!(warning.contains("listeners: fila, http. "), "{warning}");
    assert!(warning.contains("auth.bootstrap_apikey_file"), "{warning}");
    let server = server.restart(&[("auth.enabled", "true")]);
    assert_eq!(warnings(&server), json!([]));
}

fn import(server: &TestServer, path: &str, document: &Value) -> (u16, Value) {
    server.http(&format!("POST {path}"), "", document)
}

#[test]
fn a_failed_topic_permission_clears_earlier_permissions() {
    let server = TestServer::start(&[]);
    let document = json!({
        "topic_permissions": [
            {"user": "guest", "vhost": "/", "exchange": "x", "write": "(", "read": ""},
        ],
        "queues": [{"name": "q"}],
    });
    assert_eq!(server.get("/api/permissions/%2F/guest").0, 200);
    let answer = import(&server, "/api/definitions", &document);
    assert_eq!(code(&answer), (400, "bad_request"));
    assert_eq!(answer.1["imported"], json!({"queues": 1}));
    assert_eq!(server.get("/api/permissions/%2F/guest").0, 404);
}

#[test]
fn definitions_move_from_one_virtual_host_to_another() {
    let server = TestServer::start(&[]);
    let document = json!({"vhosts": [{"name": "a/b"}], "queues": [{"name": "q"}]});
    assert_eq!(import(&server, "/api/definitions", &document).0, 200);
    let (_, exported) = server.get("/api/definitions/%2F");
    let missing = import(&server, "/api/definitions/none", &exported);
    assert_eq!((missing.0, &missing.1["error"]), (404, &json!("not_found")));
    let nameless = json!({"queues": [{}]});
    let (status, answer) = import(&server, "/api/definitions/%2F", &nameless);
    assert_eq!((status, &answer["error"]), (400, &json!("bad_request")));
    assert!(answer["reason"].as_str().unwrap().contains("is missing"));
    let (status, answer) = import(&server, "/api/definitions/a%2Fb", &exported);
    assert_eq!((status, &answer["skipped"]), (200, &json!([])));
    assert_eq!(server.get("/api/queues/a%2Fb/q").0, 200);
}

#[test]
fn startup_continues_after_skipped_and_refused_definitions() {
    let dir = TempDir::new();
    let file = dir.join("definitions.json");
    let queues = json!([{"name": "amq.gen-1"}, {"name": "s", "type": "stream"}, {"name": "q"}]);
    std::fs::write(&file, json!({ "queues": queues }).to_string()).unwrap();
    let data_dir = dir.join("data");
    let options = [("load_definitions", file.to_str().unwrap())];
    let server = TestServer::start_in(&data_dir, &options);
    assert_eq!(server.get("/api/queues/%2F/q").0, 200);
    assert!(server.stop());
    std::fs::write(&file, "{").unwrap();
    let error = start_error(config(&data_dir, &options));
    assert!(error.contains("not valid JSON"), "{error}");
}

#[test]
fn a_start_stops_when_a_refused_user_would_keep_its_password() {
    let dir = TempDir::new();
    let file = dir.join("definitions.json");
    let write = |name: &str| {
        let user = json!({"name": name, "password_hash": "x", "hashing_algorithm": "md5"});
        std::fs::write(&file, json!({"users": [user]}).to_string()).unwrap();
    };
    let data_dir = dir.join("data");
    let options = [("load_definitions", file.to_str().unwrap())];
    write("new");
    assert!(TestServer::start_in(&data_dir, &options).stop());
    write("guest");
    let error = start_error(config(&data_dir, &options));
    assert!(error.contains(r#""guest" would keep its old"#), "{error}");
}
