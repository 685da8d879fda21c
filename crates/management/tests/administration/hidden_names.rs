//! No route shows a queue, tenant or override that the caller may not see.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tanda_test_support::{
    http::{self, basic_auth},
    wait_for,
};

use super::{Api, HASH, policy, tokens};

/// In the names that only monitoring access to the virtual host `/` reveals.
const SECRET: &str = "secret";
/// In the names of the virtual host `shop`.
const FOREIGN: &str = "foreign";

/// The routes that must show a planted name to an administrator.
const PLANTED: [(&str, &str); 15] = [
    ("tanda/queues/pages/batches/doc?fairness_key=acme", SECRET),
    ("tanda/queues/pages/explain", "final_job_waiting"),
    ("tanda/queues/pages/explain", "dead_letters_waiting"),
    ("tanda/queues/pages/settings", SECRET),
    ("tanda/queues/pages/dead-letter-targets", SECRET),
    ("tanda/queues/pages-old/redrives", SECRET),
    ("tanda/attention?queue=pages", SECRET),
    ("tanda/tenants/acme", SECRET),
    ("queues/%2F/pages-old", SECRET),
    ("queues/%2F/pages-new", SECRET),
    ("policies", SECRET),
    ("tanda/throttle-limits", "secret-tenant"),
    ("tanda/throttles", "foreign-rate"),
    ("tanda/throttles/api?vhost=shop", "foreign-orders"),
    (
        "tanda/throttles/api?vhost=shop",
        "\"values\":[\"foreign-tenant\"]",
    ),
];

#[test]
fn no_get_route_shows_a_hidden_name() {
    let api = planted("false");
    let key = |grants: &[(&str, &str)], vhost: Option<&str>| key(&api, grants, vhost);
    api.put(
        "users/u",
        &json!({"password_hash": HASH, "tags": "management"}),
    );
    let own = json!({"configure": "^pages|^inbox", "write": "^pages", "read": "^pages"});
    api.put("permissions/%2F/u", &own);
    let scopes = "configure:%2F/pages* write:%2F/pages* read:%2F/pages*";
    let both = &[SECRET, FOREIGN][..];
    let logins = [
        ("publisher", key(&[("produce", "pages*")], None), both),
        ("consumer", key(&[("consume", "pages*")], None), both),
        (
            "owner",
            key(&[("admin", "pages*"), ("admin", "inbox")], None),
            both,
        ),
        ("unbound key", key(&[("admin", "*")], None), &[FOREIGN]),
        ("bound key", key(&[("admin", "*")], Some("shop")), &[SECRET]),
        ("user", "u:test12".to_owned(), both),
        ("token", tokens::token(scopes), both),
    ];
    let (paths, mut leaks) = (paths(&api), Vec::new());
    for (kind, login, hidden) in logins {
        let mut answered = 0;
        for path in &paths {
            let request = format!("GET {path}");
            let answer = http::send(
                api.server.address("http"),
                &request,
                &basic_auth(&login),
                "",
            );
            answered += usize::from(answer.status == 200);
            if hidden.iter().any(|it| answer.text.contains(it)) {
                leaks.push(format!("{kind}, {path}: {}", answer.text));
            }
        }
        assert!(answered > 30, "{kind}: {answered}");
    }
    assert!(leaks.is_empty(), "{}", leaks.join("\n"));
}

#[test]
fn a_broker_wide_throttle_shows_a_key_only_its_own_virtual_host() {
    let api = planted("true");
    let login = key(&api, &[("admin", "*")], None);
    let get = |path| api.call_as(&login, &format!("GET {path}"), &Value::Null).1;
    let throttle = get("tanda/throttles/api");
    assert_eq!(throttle["queues"], json!(["secret-calls"]));
    assert_eq!(throttle["overrides"][0]["bucket"], json!(["secret-tenant"]));
    for answer in [throttle, get("tanda/throttles")] {
        assert!(!answer.to_string().contains(FOREIGN), "{answer}");
    }
}

fn key(api: &Api, grants: &[(&str, &str)], vhost: Option<&str>) -> String {
    let grants = grants
        .iter()
        .map(|it| json!({"kind": it.0, "pattern": it.1}));
    let body = json!({"name": "key", "vhost": vhost, "grants": Vec::from_iter(grants)});
    format!(
        ":{}",
        api.post("tanda/keys", &body)["key"].as_str().unwrap()
    )
}

/// Every GET route, with the names of the objects that refer to hidden ones.
fn paths(api: &Api) -> BTreeSet<String> {
    let document = api.get("tanda/openapi.json");
    let redrives = api.get("tanda/queues/pages-old/redrives");
    let routes = document["paths"].as_object().unwrap().iter();
    let mut paths = BTreeSet::from(PLANTED.map(|it| format!("/api/{}", it.0)));
    paths.insert(format!("/api/{}", dead_letter_explanation(api)));
    // The document itself has the word "secret".
    for (route, _) in routes.filter(|it| it.1.get("get").is_some() && !it.0.contains("openapi")) {
        let names = match route {
            it if it.contains("/throttles/") => &["api", "api@shop"][..],
            it if it.contains("/queues/") => &["pages", "pages-old", "inbox"],
            _ => &["pages"],
        };
        for (name, vhost) in names.iter().flat_map(|it| [(*it, "%2F"), (*it, "shop")]) {
            let segments = route.split('/').map(|it| match it {
                "{vhost}" => vhost,
                "{key}" => "acme",
                "{batch}" => "doc",
                "{id}" => redrives["redrives"][0]["id"].as_str().unwrap(),
                it if it.starts_with('{') => name,
                it => it,
            });
            paths.insert(Vec::from_iter(segments).join("/"));
        }
    }
    paths
}

/// The path of an explanation that names the queue from which a dead letter came.
fn dead_letter_explanation(api: &Api) -> String {
    let id = wait_for("a dead letter", || {
        let page = api.get("tanda/queues/inbox/messages");
        page["messages"][0]["id"].as_str().map(str::to_owned)
    });
    let path = format!("tanda/queues/inbox/explain?message={id}");
    assert!(api.get(&path).to_string().contains("secret-source"));
    path
}

fn planted(is_broker_wide: &str) -> Api {
    let api = tokens::start(&[
        ("attention.threshold", "200ms"),
        ("throttles.broker_wide", is_broker_wide),
    ]);
    plant_references(&api);
    plant_throttles(&api);
    for (path, name) in PLANTED {
        wait_for(&format!("{name} in {path}"), || {
            api.get(path).to_string().contains(name).then_some(())
        });
    }
    api
}

/// Makes visible queues refer to hidden ones.
fn plant_references(api: &Api) {
    for (queue, settings) in [
        (
            "secret-full",
            json!({"max-length": 1, "overflow": "reject-publish"}),
        ),
        ("secret-sink", json!({})),
        ("inbox", json!({})),
        (
            "secret-source",
            json!({"dead-letter-queue": "inbox", "message-ttl": 1}),
        ),
        (
            "pages",
            json!({"batch-header": "upload", "dead-letter-queue": "secret-full", "message-ttl": 1}),
        ),
        ("pages-new", json!({})),
    ] {
        api.post(&format!("tanda/queues/{queue}/settings"), &settings);
    }
    let route = json!({"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "secret-sink"});
    api.put(
        "queues/%2F/pages-old",
        &json!({"durable": true, "arguments": route}),
    );
    let definition = json!({"dead-letter-queue": "secret-sink"});
    api.put("policies/%2F/pages", &policy("^pages-new$", &definition));
    api.post("bindings/%2F/e/amq.fanout/q/secret-sink", &json!({}));
    for queue in ["secret-full", "pages", "pages-old", "secret-source"] {
        publish(api, "%2F", queue, &json!({}));
    }
    for to in ["secret-full", "secret-sink"] {
        api.post("tanda/queues/pages-old/redrives", &json!({"to": to}));
        wait_for("the end of the redrive", || {
            let list = api.get("tanda/queues/pages-old/redrives").to_string();
            (!list.contains("running")).then_some(())
        });
    }
    // The first batch finishes at once, and the second waits for its delayed job.
    let job = json!({"upload": "later", "x-fairness-key": "acme", "x-delay": 3_600_000});
    publish(api, "%2F", "pages", &job);
    let body = json!({"allow_empty": true, "then": {"queue": "secret-full"}});
    for batch in ["doc", "later"] {
        let path = format!("tanda/queues/pages/batches/{batch}/close?fairness_key=acme");
        api.post(&path, &body);
    }
}

fn plant_throttles(api: &Api) {
    api.put("vhosts/shop", &Value::Null);
    let limit = json!({"max_deliveries": 1, "window_ms": 3_600_000});
    let settings =
        |name| json!({"throttles": [{"name": name, "key": ["fairness-key"], "limits": [limit]}]});
    for (vhost, queue, tenant) in [
        ("%2F", "secret-calls", "secret-tenant"),
        ("shop", "foreign-orders", "foreign-tenant"),
    ] {
        let path = format!("tanda/vhosts/{vhost}/queues/{queue}/settings");
        api.post(&path, &settings("api"));
        publish(api, vhost, queue, &json!({"x-fairness-key": tenant}));
        let get = json!({"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"});
        api.post(&format!("queues/{vhost}/{queue}/get"), &get);
    }
    api.put(
        "policies/shop/p",
        &policy("orders", &settings("foreign-rate")),
    );
    for (throttle, vhost, tenant) in [
        ("api", "%2F", "secret-tenant"),
        ("foreign-rate", "shop", "foreign-tenant"),
    ] {
        let path = format!("PUT tanda/throttles/{throttle}/limits?vhost={vhost}");
        let body = json!({"bucket": [tenant], "limits": [limit]});
        wait_for(&path, || (api.call(&path, &body).0 == 200).then_some(()));
    }
}

fn publish(api: &Api, vhost: &str, queue: &str, headers: &Value) {
    let message = json!({"routing_key": queue, "payload": "", "properties": {"headers": headers}});
    api.post(&format!("exchanges/{vhost}/amq.default/publish"), &message);
}
