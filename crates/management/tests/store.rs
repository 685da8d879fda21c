//! Reading the key-value store over HTTP.

use serde_json::{Value, json};
use tanda_test_support::{
    TestServer,
    amaquet::{Peer, of_text},
    http::basic_auth,
};

const STORE: &str = "/api/tanda/vhosts/%2F/store";

#[test]
fn every_type_is_listed_and_read_in_pages() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    let numbers: Vec<u32> = (0..60).collect();
    let long = of_text(&"x".repeat(20_000));
    peer.run("value.set", json!({"key": "v", "value": long}));
    peer.run("counter.add", json!({"key": "c"}));
    peer.run("map.set", json!({"key": "m", "field": "f", "value": 2}));
    peer.run("list.push", json!({"key": "l", "values": numbers}));
    peer.run("set.add", json!({"key": "s", "members": ["a"]}));
    peer.run(
        "ranking.add",
        json!({"key": "r", "member": "a", "score": 1.5}),
    );
    peer.run("lock.acquire", json!({"key": "k", "ttl_ms": 600_000}));
    let first = |key: &str| server.get(&format!("{STORE}/{key}")).1["entries"][0].clone();
    for (key, value) in [
        ("c", "1"),
        ("m", "2"),
        ("l?page=2", "50"),
        ("s", "a"),
        ("r", "1.5"),
    ] {
        assert_eq!(first(key)["value"], value, "{key}");
    }
    assert_eq!(first("k"), Value::Null);
    assert_eq!(first("v")["bytes"], 20_000);
    assert_eq!(first("v")["value"].as_str().unwrap().len(), 16 << 10);
    assert_eq!(server.get(&format!("{STORE}/missing")).0, 404);

    for number in numbers {
        peer.run("counter.add", json!({"key": format!("n{number}")}));
    }
    let (_, page) = server.get(&format!("{STORE}?match=n*"));
    assert_eq!(
        page["keys"][0],
        json!({"name": "n0", "type": "counter", "ttl_ms": null})
    );
    let cursor = page["next_cursor"].as_str().unwrap();
    let (_, page) = server.get(&format!("{STORE}?match=n*&cursor={cursor}"));
    assert_eq!(page["keys"].as_array().unwrap().len(), 10);
    assert_eq!(server.get(&format!("{STORE}?cursor=x")).0, 400);
}

#[test]
fn a_user_sees_only_the_keys_that_it_may_read() {
    let server = TestServer::start(&[]);
    let mut peer = Peer::of(&server);
    peer.run("counter.add", json!({"key": "mine"}));
    peer.run("counter.add", json!({"key": "theirs"}));
    let put = |path: &str, body: Value| assert!(server.put(path, &body) < 300);
    // Under a service name, a request has the permissions of its credentials.
    let anna = format!("Host: broker\n{}", basic_auth("anna:secret"));
    let get = |path: &str| server.get_with(&format!("{STORE}{path}"), &anna);
    put(
        "/api/users/anna",
        json!({"password": "secret", "tags": "management"}),
    );
    assert_eq!(get("").0, 404);
    let permissions = json!({"configure": ".*", "write": ".*", "read": "^mine$"});
    put("/api/permissions/%2F/anna", permissions);
    assert_eq!(get("").1["keys"].as_array().unwrap().len(), 1);
    assert_eq!((get("/mine").0, get("/theirs").0), (200, 403));
}
