//! Who may see and close which connections.

use serde_json::{Value, json};
use tanda_test_support::{
    TestServer,
    amqp::AmqpPeer,
    fila::api_keys::{create_key, enter, set_acl},
    http::{basic_auth, bearer},
};

use super::{consume, encoded, name_of, open, path_of};

const ROOT: &str = "the-first-key-of-this-test-0123456789";

fn with_key(server: &TestServer, key: &str, request: &str, body: &Value) -> (u16, Value) {
    server.http(request, &bearer(key), body)
}

fn as_user(server: &TestServer, user: &str, request: &str) -> (u16, Value) {
    let login = basic_auth(&format!("{user}:{user}"));
    server.http(request, &login, &Value::Null)
}

/// Adds a user with access to `/`, whose password is its name.
fn add_user(server: &TestServer, name: &str, tag: &str) {
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
    for (path, body) in [
        ("users", json!({"password": name, "tags": tag})),
        ("permissions/%2F", all),
    ] {
        let (status, answer) = with_key(server, ROOT, &format!("PUT /api/{path}/{name}"), &body);
        assert!(status < 300, "{answer}");
    }
}

/// The users `anna`, `mona` and `otto`, each with a connection that consumes.
fn with_users() -> (TestServer, [AmqpPeer; 3]) {
    let server = TestServer::start(&[("auth.bootstrap_apikey", ROOT)]);
    let users = [("anna", "management"), ("mona", "monitoring"), ("otto", "")];
    let clients = users.map(|(name, tag)| {
        add_user(&server, name, tag);
        let mut client = open(&server, name);
        client.fill("jobs", 0, b"");
        consume(&mut client, 1);
        client
    });
    (server, clients)
}

#[test]
fn management_sees_its_own_connections_and_monitoring_sees_all() {
    let (server, [_anna, _mona, otto]) = with_users();
    with_key(&server, ROOT, "PUT /api/vhosts/other", &json!({}));
    let get = |user, path: &str| as_user(&server, user, &format!("GET {path}"));
    for list in [
        "/api/connections",
        "/api/channels",
        "/api/consumers",
        "/api/vhosts/%2F/connections",
        "/api/vhosts/%2F/channels",
        "/api/consumers/%2F",
    ] {
        let own = get("anna", list).1;
        assert_eq!(own.as_array().unwrap().len(), 1, "{list}");
        assert!(own.to_string().contains("anna"), "{list}");
        assert_eq!(get("mona", list).1.as_array().unwrap().len(), 3, "{list}");
        assert_eq!(get("otto", list).0, 403, "{list}");
    }
    assert_eq!(get("anna", "/api/connections/username/otto").1, json!([]));
    for path in [
        &path_of(&otto.socket),
        &format!("{}/channels", path_of(&otto.socket)),
        &format!("/api/channels/{}%20(1)", encoded(&name_of(&otto.socket))),
        "/api/vhosts/other/connections",
        "/api/consumers/other",
    ] {
        assert_eq!(
            [get("anna", path).0, get("mona", path).0],
            [404, 200],
            "{path}"
        );
    }
    let of_queue = "/api/tanda/vhosts/%2F/queues/jobs/consumers?limit=2";
    let found = get("anna", of_queue).1;
    assert_eq!(found["consumers"].as_array().unwrap().len(), 2);
    assert_eq!(found["total"], 3);
    assert_eq!(get("otto", of_queue).0, 403);
}

#[test]
fn only_its_owner_and_an_administrator_close_a_connection() {
    let (server, [mut anna, mut mona, mut otto]) = with_users();
    let delete = |user, path: &str| as_user(&server, user, &format!("DELETE {path}")).0;
    let all_of_otto = "/api/connections/username/otto";
    for (user, status) in [("anna", 404), ("mona", 403), ("otto", 403)] {
        assert_eq!(delete(user, &path_of(&otto.socket)), status, "{user}");
        assert_eq!(delete(user, all_of_otto), 403, "{user}");
    }
    assert_eq!(delete("anna", &path_of(&anna.socket)), 204);
    anna.expect("CONNECTION_FORCED - Closed via management plugin");
    assert_eq!(delete("mona", "/api/connections/username/mona"), 204);
    mona.expect("CONNECTION_FORCED");
    otto.fill("jobs", 0, b"");
    let request = format!("DELETE {all_of_otto}?reason={}", "%C3%A4".repeat(300));
    assert_eq!(with_key(&server, ROOT, &request, &json!({})).0, 204);
    otto.expect("CONNECTION_FORCED");
}

#[test]
fn a_user_named_like_an_api_key_does_not_own_its_connections() {
    let server = TestServer::start(&[("auth.bootstrap_apikey", ROOT)]);
    let key = create_key(&mut enter(&server, ROOT), "shop", 0, false);
    let peer = enter(&server, &key.secret);
    add_user(&server, &key.id, "management");
    let _client = open(&server, &key.id);
    let list = "GET /api/connections?columns=protocol";
    let of_user = || as_user(&server, &key.id, list).1;
    let of_key = || with_key(&server, &key.secret, list, &json!({})).1;
    assert_eq!(of_user(), json!([{"protocol": "AMQP 0-9-1"}]));
    let close_all = format!("DELETE /api/connections/username/{}", key.id);
    assert_eq!(as_user(&server, &key.id, &close_all).0, 204);
    assert_eq!(of_key(), json!([{"protocol": "Fila"}]));
    let close = format!("DELETE {}", path_of(&peer.stream));
    assert_eq!(with_key(&server, &key.secret, &close, &json!({})).0, 204);
}

#[test]
fn a_key_monitors_only_the_connections_of_its_virtual_host() {
    for (vhost, count) in [("/", 1), ("other", 0)] {
        let server = TestServer::start(&[("auth.bootstrap_apikey", ROOT), ("fila.vhost", vhost)]);
        add_user(&server, "anna", "");
        let mut anna = open(&server, "anna");
        anna.fill("jobs", 0, b"");
        consume(&mut anna, 1);
        let mut root = enter(&server, ROOT);
        let key = create_key(&mut root, "monitor", 0, false);
        set_acl(&mut root, &key.id, &[("admin", "*")]);
        for list in ["connections/username/anna", "channels", "consumers"] {
            let request = format!("GET /api/{list}");
            let found = with_key(&server, &key.secret, &request, &json!({})).1;
            assert_eq!(found.as_array().unwrap().len(), count, "{vhost} {list}");
        }
    }
}
