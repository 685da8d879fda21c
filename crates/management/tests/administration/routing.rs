//! Queues, exchanges, bindings and publishing.

use serde_json::{Value, json};
use tanda_test_support::http::{self, bearer};

use super::{Api, HASH, ROOT_KEY, names};

fn post(api: &Api, path: &str, body: &Value) -> (u16, Value) {
    api.call(&format!("POST {path}"), body)
}

fn message(key: &str, properties: &Value) -> Value {
    json!({"routing_key": key, "properties": properties, "payload": "aGk=",
        "payload_encoding": "base64"})
}

/// A broker with the topic exchange `x`, bound to the queue `q` by `a.#`.
fn bound() -> Api {
    let api = Api::start();
    assert_eq!(api.put("queues/%2F/q", &json!({"durable": true})), 201);
    assert_eq!(api.put("exchanges/%2F/x", &json!({"type": "topic"})), 201);
    let key = json!({"routing_key": "a.#"});
    assert_eq!(post(&api, "bindings/%2F/e/x/q/q", &key).0, 201);
    api
}

#[test]
fn declarations_are_idempotent_and_checked() {
    let api = bound();
    let as_rabbitmqadmin = json!({"durable": "true", "arguments": [], "node": null});
    assert_eq!(api.put("queues/%2F/q", &as_rabbitmqadmin), 204);
    assert_eq!(api.put("exchanges/%2F/x", &json!({"type": "topic"})), 204);
    for (path, body, reason) in [
        ("queues/%2F/q", json!({}), "inequivalent arg 'durable'"),
        ("queues/%2F/r", json!({"durable": 1}), "true or false"),
        (
            "queues/%2F/r",
            json!({"exclusive": true}),
            "belongs to a connection",
        ),
        (
            "queues/%2F/r",
            json!({"arguments": {"x-max-length": "a"}}),
            "x-max-length",
        ),
        (
            "exchanges/%2F/x",
            json!({"type": "fanout"}),
            "inequivalent arg 'type'",
        ),
        (
            "exchanges/%2F/y",
            json!({"type": "other"}),
            "unknown exchange type",
        ),
        ("exchanges/%2F/amq.default", json!({}), "default exchange"),
    ] {
        let found = api.refusal(path, &body);
        assert!(found.contains(reason), "{found}");
    }
    assert_eq!(api.status("PUT queues/missing/q"), 404);
    assert_eq!(api.get("exchanges/%2F/amq.default")["name"], "");
    let page = api.get("exchanges/%2F?page=1&page_size=2&sort=name&sort_reverse=true");
    assert_eq!(names(&page["items"]), ["x", "amq.topic"]);
    assert_eq!(api.status("DELETE exchanges/%2F/x?if-unused=true"), 400);
    assert_eq!(api.status("DELETE exchanges/%2F/x"), 204);
    assert_eq!(api.status("DELETE exchanges/%2F/x"), 404);
    assert_eq!(api.status("GET exchanges/%2F/x"), 404);
}

#[test]
fn a_binding_is_found_and_deleted_by_its_properties_key() {
    let api = bound();
    let keys = |path: &str| {
        let all = api.get(path);
        let all = all.as_array().unwrap().iter();
        let keys = all.map(|it| it["properties_key"].as_str().unwrap().to_owned());
        keys.collect::<Vec<_>>()
    };
    assert_eq!(keys("queues/%2F/q/bindings"), ["q", "a.%23"]);
    assert_eq!(keys("bindings"), ["q", "a.%23"]);
    assert_eq!(keys("exchanges/%2F/amq.default/bindings/source"), ["q"]);
    let between = "bindings/%2F/e/amq.fanout/e/x";
    for body in [
        json!({}),
        json!({"routing_key": "k ~", "arguments": {"n": 1}}),
    ] {
        assert_eq!(post(&api, between, &body).0, 201);
    }
    let found = keys(between);
    assert_eq!(found, keys("exchanges/%2F/x/bindings/destination"));
    assert!(
        found[0] == "~" && found[1].starts_with("k+%7E~"),
        "{found:?}"
    );
    for key in found {
        let path = format!("{between}/{}", key.replace('%', "%25"));
        assert_eq!(api.get(&path)["destination_type"], "exchange");
        assert_eq!(api.status(&format!("DELETE {path}")), 204);
        assert_eq!(api.status(&format!("DELETE {path}")), 404);
    }
    assert_eq!(api.status("GET queues/%2F/missing/bindings"), 404);
    assert_eq!(api.status("POST bindings/%2F/e/x/q/missing"), 404);
}

#[test]
fn a_listed_key_can_be_appended_to_a_path_unchanged() {
    let (api, between) = (bound(), "bindings/%2F/e/amq.headers/q/q");
    for key in [
        "plain", "", "#", "a.*", "eu/west", "a b", "a+b", "~", "50%", "größe",
    ] {
        for arguments in [json!({}), json!({"n": 1}), json!({"n": 2})] {
            let body = json!({"routing_key": key, "arguments": arguments});
            assert_eq!(post(&api, between, &body).0, 201);
        }
        let mut left = api.get(between).as_array().unwrap().clone();
        assert_eq!(left.len(), 3);
        while let Some(binding) = left.pop() {
            let listed = binding["properties_key"].as_str().unwrap();
            assert_eq!(
                api.status(&format!("DELETE {between}/{listed}")),
                204,
                "{listed}"
            );
            assert_eq!(api.get(between), json!(left));
        }
    }
}

#[test]
fn a_new_binding_has_a_location() {
    let api = bound();
    let request = "POST /api/bindings/%2F/e/x/q/q";
    let body = r#"{"routing_key": "b.*"}"#;
    let response = http::send(api.server.address("http"), request, &bearer(ROOT_KEY), body);
    let path = "bindings/%2F/e/x/q/q/b.%252A";
    assert_eq!(response.header("location"), Some(&*format!("/api/{path}")));
    assert_eq!(api.get(path)["routing_key"], "b.*");
}

#[test]
fn a_publish_is_routed_and_counted_and_a_test_is_not() {
    let api = bound();
    let path = "tanda/vhosts/%2F/exchanges/x/route";
    let (_, route) = post(
        &api,
        path,
        &json!({"routing_key": "z", "headers": {"CC": ["a"]}}),
    );
    assert_eq!(
        (&route["queues"], &route["exchanges"]),
        (&json!(["q"]), &json!(["x"]))
    );
    assert_eq!(
        post(&api, path, &json!({"routing_key": "z"})).1["routed"],
        false
    );

    let properties = json!({"delivery_mode": 2, "type": "t", "headers": {"n": [1]}});
    for (exchange, key, routed) in [
        ("x", "a", true),
        ("x", "b", false),
        ("amq.default", "q", true),
    ] {
        let path = format!("exchanges/%2F/{exchange}/publish");
        let answer = post(&api, &path, &message(key, &properties));
        assert_eq!(answer, (200, json!({"routed": routed})));
    }
    let exchange = api.get("exchanges/%2F/x");
    let counts = ["publish_in", "publish_out", "return_unroutable"];
    assert_eq!(
        counts.map(|it| exchange["message_stats"][it].clone()),
        [2, 1, 1]
    );
    assert_eq!(exchange["unroutable"]["recent_keys"][0]["key"], "b");
    let get = json!({"count": 9, "ackmode": "ack_requeue_false", "encoding": "auto"});
    let (_, got) = post(&api, "queues/%2F/q/get", &get);
    assert_eq!(got.as_array().unwrap().len(), 2);
    assert_eq!(
        (&got[0]["payload"], &got[0]["properties"]),
        (&json!("hi"), &properties)
    );

    for wrong in [
        message("a", &json!({"priority": 256})),
        message("a", &json!({"expiration": "soon"})),
        message("a", &json!({"user_id": "other"})),
        message("a", &json!({"tenant": "a"})),
        message(&"a".repeat(256), &json!({})),
        json!({"routing_key": "a", "payload": "!", "payload_encoding": "base64"}),
        json!({"routing_key": "a"}),
    ] {
        assert_eq!(
            post(&api, "exchanges/%2F/x/publish", &wrong).0,
            400,
            "{wrong}"
        );
    }
    let valid = message("a", &json!([]));
    assert_eq!(post(&api, "exchanges/%2F/missing/publish", &valid).0, 404);
}

#[test]
fn requests_need_the_permissions_of_their_amqp_methods() {
    let api = bound();
    api.put(
        "users/u",
        &json!({"password_hash": HASH, "tags": "management"}),
    );
    let permissions = json!({"configure": "^own", "write": "^(own|x$)", "read": "^own"});
    api.put("permissions/%2F/u", &permissions);
    let topics = json!({"exchange": "x", "write": "^a", "read": ""});
    api.put("topic-permissions/%2F/u", &topics);
    let (none, publish) = (json!({}), "POST exchanges/%2F/x/publish");
    let forwards = json!({"arguments": {"x-dead-letter-exchange": "amq.topic"}});
    for (request, body, status) in [
        ("PUT queues/%2F/own", &none, 201),
        ("PUT queues/%2F/own2", &forwards, 403),
        ("PUT queues/%2F/other", &none, 403),
        ("PUT queues/missing/own", &none, 403),
        ("PUT exchanges/%2F/own", &none, 201),
        ("DELETE exchanges/%2F/x", &none, 403),
        ("GET exchanges/%2F/amq.topic", &none, 403),
        ("GET queues/%2F/q/bindings", &none, 403),
        ("POST bindings/%2F/e/own/q/own", &none, 201),
        ("POST bindings/%2F/e/x/q/own", &none, 403),
        ("DELETE bindings/%2F/e/x/q/q/a.%2523", &none, 403),
        (publish, &message("ab", &json!({"user_id": "u"})), 200),
        (publish, &message("b", &none), 403),
        (
            publish,
            &message("a", &json!({"headers": {"BCC": ["b"]}})),
            403,
        ),
        (
            "POST exchanges/%2F/amq.default/publish",
            &message("own", &none),
            403,
        ),
    ] {
        let (found, answer) = api.call_as("u:test12", request, body);
        assert_eq!(found, status, "{request}: {answer}");
    }
    let ask = |request, body| api.call_as("u:test12", request, body).1;
    assert_eq!(names(&ask("GET exchanges", &none)), ["own", "x"]);
    assert_eq!(ask("GET bindings", &none).as_array().unwrap().len(), 2);
    let unroutable = &ask("GET exchanges/%2F/x", &none)["unroutable"];
    assert_eq!(*unroutable, json!({"count": 1, "recent_keys": []}));
    let key = json!({"routing_key": "a"});
    let route = ask("POST tanda/vhosts/%2F/exchanges/x/route", &key);
    assert_eq!(
        (&route["routed"], &route["queues"]),
        (&json!(true), &json!([]))
    );
}

#[test]
fn a_publish_waits_for_its_delivery_time() {
    let api = bound();
    // The years 2099 and 2001.
    for ms in [4_070_941_200_000_u64, 1_000_000_000_000] {
        let properties = json!({"headers": {"x-opt-delivery-time": ms}});
        let (status, _) = post(&api, "exchanges/%2F/x/publish", &message("a", &properties));
        assert_eq!(status, 200);
    }
    let get = json!({"count": 2, "ackmode": "ack_requeue_false", "encoding": "auto"});
    let (_, found) = post(&api, "queues/%2F/q/get", &get);
    let [message] = found.as_array().unwrap().as_slice() else {
        panic!("{found}")
    };
    let time = &message["properties"]["headers"]["x-opt-delivery-time"];
    assert_eq!(time, 1_000_000_000_000_u64);
}
