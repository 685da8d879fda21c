//! API keys that are bound to a virtual host. Every name outside it contains `hidden`.

use std::time::Duration;

use serde_json::{Value, json};
use tanda_client::{Client, RequestError, Subscription, Throttle, fire::FireClient};
use tanda_test_support::{
    TestServer,
    amaquet::{AUTH, COMMAND, HELLO, Peer as Amaquet, SUBSCRIBE, of_text},
    amqp::{AmqpPeer, short},
    fila::{Peer, api_keys::enter},
    http::{self, bearer},
};
use tanda_wire::{
    amqp::{LongStr, connection::UpdateSecret},
    fila::{
        ErrorCode,
        queue_admin::{CreateQueue, CreateQueueResult},
    },
};
use tokio::runtime::Runtime;

use crate::administration::{Api, ROOT_KEY, everything, names, policy};

const AUTHENTICATED: (&str, &str) = ("auth.bootstrap_apikey", ROOT_KEY);

/// A broker with the virtual host `shop`, and a key with every grant there.
struct Shop {
    api: Api,
    key: String,
    runtime: Runtime,
}

impl Shop {
    fn start(options: &[(&str, &str)]) -> Self {
        let api = Api {
            server: TestServer::start(options),
        };
        let login = options.contains(&AUTHENTICATED).then(|| bearer(ROOT_KEY));
        let key = add_vhost_with_key(&api.server, &login.unwrap_or_default(), "shop");
        let runtime = Runtime::new().unwrap();
        Self { api, key, runtime }
    }

    fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        self.runtime.block_on(call)
    }

    fn client(&self, key: &str) -> Client {
        let address = self.api.server.address("fila").to_string();
        self.wait(Client::builder().address(&address).api_key(key).connect())
            .unwrap()
    }

    fn fila(&self, key: &str) -> Peer {
        enter(&self.api.server, key)
    }

    fn amaquet(&self, key: &str) -> Amaquet {
        let mut peer = Amaquet::of(&self.api.server);
        peer.ask(HELLO, &json!({})).result();
        peer.ask(AUTH, &json!({"api_key": key})).result();
        peer
    }

    fn amqp(&self, key: &str, vhost: &str) -> Result<AmqpPeer, String> {
        AmqpPeer::open_in(
            &self.api.server.address("amqp").to_string(),
            "key",
            key,
            vhost,
        )
    }

    fn http(&self, request: &str, body: &Value) -> http::Response {
        let headers = format!(
            "{}\r\nContent-Type: application/json",
            bearer(&self.key).trim()
        );
        http::send(
            self.api.server.address("http"),
            request,
            &headers,
            &body.to_string(),
        )
    }

    fn get(&self, path: &str) -> http::Response {
        self.http(&format!("GET {path}"), &json!({}))
    }

    /// Creates a queue, a consumer with a throttle, a stored key and a configuration entry.
    fn fill(&self, key: &str, name: &str) -> (Client, Subscription) {
        self.fila(key).create_queue(name);
        self.amaquet(key)
            .run("value.set", json!({"key": name, "value": of_text(name)}));
        let client = self.client(key);
        self.wait(client.admin().set_config("owner", name)).unwrap();
        let throttle = Throttle::new(name).at_most(1).per(Duration::from_secs(1));
        let subscription = self.wait(client.consumer().subscribe(name).throttle(throttle).open());
        (client, subscription.unwrap())
    }

    /// The value of `owner` that the script of a new queue reads.
    fn owner_in_script(&self, key: &str, vhost: &str, name: &str) -> Value {
        let mut peer = self.fila(key);
        let script = "function on_enqueue() return { fairness_key = fila.get('owner') or '-' } end";
        peer.create(&scripted(name, script));
        peer.enqueue(name, b"x");
        self.api
            .get(&format!("tanda/vhosts/{vhost}/queues/{name}/stats"))["fairness_keys"][0]["key"]
            .take()
    }
}

fn add_vhost_with_key(server: &TestServer, login: &str, vhost: &str) -> String {
    server.http(&format!("PUT /api/vhosts/{vhost}"), login, &json!({}));
    let grants = ["produce", "consume", "admin"].map(|it| json!({"kind": it, "pattern": "*"}));
    let body = json!({"name": vhost, "vhost": vhost, "grants": grants});
    let (_, created) = server.http("POST /api/tanda/keys", login, &body);
    assert_eq!(created["vhost"], vhost, "{created}");
    created["key"].as_str().unwrap().to_owned()
}

fn scripted<'a>(name: &'a str, script: &'a str) -> CreateQueue<'a> {
    CreateQueue {
        name,
        on_enqueue_script: Some(script),
        ..CreateQueue::default()
    }
}

fn code<T>(result: Result<T, RequestError>) -> Option<ErrorCode> {
    result.err()?.code()
}

#[test]
fn no_http_route_shows_or_changes_another_virtual_host() {
    let t = Shop::start(&[AUTHENTICATED]);
    let other = add_vhost_with_key(&t.api.server, &bearer(ROOT_KEY), "hidden");
    let _open = [
        t.fill(ROOT_KEY, "hidden"),
        t.fill(&other, "hidden"),
        t.fill(&t.key, "mine"),
    ];
    t.api
        .put("users/hidden", &json!({"password": "pw", "tags": ""}));
    t.api.put("permissions/hidden/hidden", &everything());
    t.api
        .put("exchanges/hidden/hidden", &json!({"type": "topic"}));
    t.api.put(
        "policies/hidden/hidden",
        &policy("x", &json!({"max-length": 9})),
    );
    t.api
        .put("vhost-limits/hidden/max-queues", &json!({"value": 9}));
    let document = t.api.get("tanda/openapi.json");
    let mut refused = 0;
    for (path, methods) in document["paths"].as_object().unwrap() {
        // The first evaluates the key's own patterns, and the second sets a cookie.
        if path.contains("/access/") || path.ends_with("/session") {
            continue;
        }
        for (method, vhost) in methods
            .as_object()
            .unwrap()
            .keys()
            .flat_map(|it| [(it, "%2F"), (it, "hidden")])
        {
            let filled = path.replace("{vhost}", vhost);
            let segments = filled
                .split('/')
                .map(|it| if it.starts_with('{') { "hidden" } else { it });
            let request = format!(
                "{} {}",
                method.to_uppercase(),
                segments.collect::<Vec<_>>().join("/")
            );
            let response = t.http(&request, &json!({}));
            if request == "POST /api/tanda/queues/hidden/settings" {
                // The name is free in the key's own virtual host.
                assert_eq!(response.json()["vhost"], "shop");
                assert_eq!(t.api.status("DELETE queues/shop/hidden"), 204);
                continue;
            }
            if request == "GET /api/tanda/tenants/hidden" {
                // The report repeats the fairness key of the request.
                let mut report = response.json();
                assert_eq!(report["key"].take(), "hidden");
                assert!(!report.to_string().contains("hidden"), "{report}");
                continue;
            }
            let is_refused = response.status >= 400;
            refused += usize::from(is_refused);
            let may_echo = is_refused && request.contains("hidden");
            assert!(
                may_echo || !response.text.contains("hidden"),
                "{request}: {response:?}"
            );
            let is_empty = is_refused || response.text == "[]";
            assert!(
                is_empty || !path.contains("{vhost}"),
                "{request}: {response:?}"
            );
        }
    }
    assert!(refused > 100, "{refused}");
}

#[test]
fn http_and_metrics_serve_the_virtual_host_but_not_the_broker() {
    let t = Shop::start(&[AUTHENTICATED]);
    let _open = [t.fill(ROOT_KEY, "hidden"), t.fill(&t.key, "mine")];
    for path in [
        "nodes",
        "tanda/node",
        "tanda/keys",
        "tanda/backup",
        "tanda/compaction",
        "definitions",
        "users",
    ] {
        assert_eq!(t.get(&format!("/api/{path}")).status, 403, "{path}");
    }
    for request in [
        "POST /api/tanda/keys",
        "PUT /api/tanda/keys/k2/grants",
        "DELETE /api/tanda/config/owner?vhost=%2F",
    ] {
        assert_eq!(
            t.http(request, &json!({"name": "x", "grants": []})).status,
            403
        );
    }
    for path in [
        "queues",
        "consumers",
        "tanda/queues",
        "tanda/queues/mine",
        "tanda/throttles",
        "tanda/throttles/mine",
    ] {
        let response = t.get(&format!("/api/{path}"));
        assert!(
            response.status == 200 && response.text.contains("mine"),
            "{path}: {response:?}"
        );
    }
    let detailed = "/metrics/detailed?family=queue_metrics&family=node_coarse_metrics&\
                    family=vhost_status&family=exchange_bindings&family=connection_metrics";
    for path in ["/metrics", "/metrics/per-object", detailed] {
        assert_only_own_series(&t.get(path).text);
    }
}

fn assert_only_own_series(metrics: &str) {
    assert!(metrics.contains("queue=\"mine\""), "{metrics}");
    for line in metrics.lines().filter(|it| !it.starts_with('#')) {
        assert!(
            !line.contains("hidden") && !line.contains("\"/\""),
            "{line}"
        );
    }
    for family in [
        "commit_duration",
        "resident_memory",
        "global_messages",
        "auth_attempts",
    ] {
        assert!(!metrics.contains(family), "{metrics}");
    }
}

#[test]
fn fila_shows_no_other_throttle_and_refuses_the_brokers_administration() {
    for is_broker_wide in ["false", "true"] {
        let t = Shop::start(&[AUTHENTICATED, ("throttles.broker_wide", is_broker_wide)]);
        let (_root, (client, _own)) = (t.fill(ROOT_KEY, "hidden"), t.fill(&t.key, "mine"));
        let admin = client.admin();
        let routes = format!("{:?}", t.wait(admin.routes(&[])));
        assert!(
            routes.contains("mine") && !routes.contains("hidden"),
            "{routes}"
        );
        for name in [
            "hidden",
            "hidden@/",
            "hidden\x1f0",
            "hidden\x1f0\x1f",
            "hidden\x1f",
        ] {
            assert_eq!(
                code(t.wait(admin.throttle_stats(name, 1))),
                Some(ErrorCode::ThrottleNotFound)
            );
        }
        assert_eq!(
            t.wait(admin.throttle_stats("mine", 1)).is_ok(),
            is_broker_wide == "false"
        );
        assert_eq!(t.get("/api/tanda/throttles/hidden").status, 404);
        let never = tanda_client::admin::ApiKeyExpiry::Never;
        let codes = [
            code(t.wait(admin.cluster_status())),
            code(t.wait(admin.drain_node(1))),
            code(t.wait(admin.list_api_keys())),
            code(t.wait(admin.create_api_key("x", never, false))),
            code(t.wait(admin.set_acl("k2", &[]))),
        ];
        assert_eq!(codes, [Some(ErrorCode::Forbidden); 5]);
    }
}

#[test]
fn scripts_read_the_configuration_of_their_virtual_host() {
    for shards in ["1", "2"] {
        let options = [AUTHENTICATED, ("shards", shards)];
        let mut t = Shop::start(&options);
        drop(t.fill(ROOT_KEY, "hidden"));
        assert_eq!(t.owner_in_script(&t.key, "shop", "a"), "-");
        drop(t.fill(&t.key, "mine"));
        assert_eq!(t.owner_in_script(&t.key, "shop", "b"), "mine");
        t.api.server = t.api.server.restart(&options);
        assert_eq!(t.owner_in_script(&t.key, "shop", "c"), "mine");

        // A check runs the top level of a script.
        let script = "assert(fila.get('owner') == 'mine') function on_enqueue() return {} end";
        let checked = t.http(
            "POST /api/tanda/scripts/check",
            &json!({"on_enqueue": script}),
        );
        assert_eq!(checked.json()["ok"], true);
        for (key, expected) in [
            (&*t.key, ErrorCode::Ok),
            (ROOT_KEY, ErrorCode::LuaCompilationError),
        ] {
            let reply = t.fila(key).ask(1, &scripted("checked", script));
            assert_eq!(reply.parse::<CreateQueueResult<'_>>().error_code, expected);
        }

        assert_eq!(
            t.http("DELETE /api/tanda/config/owner", &json!({})).status,
            204
        );
        assert_eq!(t.owner_in_script(&t.key, "shop", "d"), "-");
        assert_eq!(t.owner_in_script(ROOT_KEY, "%2F", "a"), "hidden");
        assert_eq!(t.api.status("DELETE tanda/config/owner"), 204);
        t.api.server = t.api.server.restart(&options);
        assert_eq!(t.owner_in_script(ROOT_KEY, "%2F", "b"), "-");
    }
}

#[test]
fn the_limits_of_the_virtual_host_apply() {
    let t = Shop::start(&[AUTHENTICATED]);
    let (client, value) = (t.client(&t.key), "x".repeat(65_535));
    let set = |n: usize| t.wait(client.admin().set_config(&n.to_string(), &value));
    assert_eq!((0..40).position(|n| set(n).is_err()), Some(31));
    set(0).unwrap();
    t.http("DELETE /api/tanda/config/0", &json!({}));
    set(31).unwrap();

    t.api
        .put("vhost-limits/shop/max-connections", &json!({"value": 2}));
    let _open = (t.amaquet(&t.key), t.amaquet(ROOT_KEY));
    let third = Amaquet::of(&t.api.server).ask(AUTH, &json!({"api_key": t.key}));
    assert_eq!(third.code(), "OVERLOADED");
}

#[test]
fn amaquet_uses_the_virtual_host_in_both_dialects() {
    let t = Shop::start(&[AUTHENTICATED, ("amaquet_native", "127.0.0.1:0")]);
    let _open = (t.fill(ROOT_KEY, "hidden"), t.fill(&t.key, "mine"));
    let (mut own, mut root) = (t.amaquet(&t.key), t.amaquet(ROOT_KEY));
    own.run("queue.stats", json!({"queue": "mine"}));
    assert_eq!(
        own.fail("queue.stats", json!({"queue": "hidden"})),
        "NOT_FOUND"
    );
    let info = own.run("server.info", json!({}));
    assert_eq!(
        [&info["keys"], &info["connections"], &info["memory_bytes"]],
        [1, 0, 0]
    );
    own.ask(SUBSCRIBE, &json!({"key": "bus", "channel": "a"}))
        .result();
    let event = json!({"key": "bus", "channel": "a", "payload": of_text("x")});
    assert_eq!(root.run("pubsub.publish", event.clone())["receivers"], 0);
    assert_eq!(
        t.amaquet(&t.key).run("pubsub.publish", event)["receivers"],
        1
    );
    assert_eq!(
        root.ask(AUTH, &json!({"api_key": t.key})).code(),
        "FORBIDDEN"
    );
    assert_eq!(
        own.ask(AUTH, &json!({"api_key": ROOT_KEY})).code(),
        "FORBIDDEN"
    );
    own.ask(AUTH, &json!({"api_key": t.key})).result();

    let mut published = Amaquet::dial(t.api.server.address("amaquet-native"));
    published.send(AUTH, 1, &json!({"api_key": t.key}));
    published.answer(1).result();
    let keys = published.ask(COMMAND, &json!({"command": "KEYS", "args": {}}));
    let keys = keys.result().to_string();
    assert!(keys.contains("mine") && !keys.contains("hidden"), "{keys}");
}

#[test]
fn amqp_and_firemq_open_no_other_virtual_host() {
    let t = Shop::start(&[AUTHENTICATED]);
    t.amqp(&t.key, "shop").unwrap().declare("jobs").unwrap();
    assert!(t.amqp(&t.key, "/").is_err());
    for (vhost, is_own) in [("shop", true), ("%2F", false)] {
        let url = format!(
            "fire://key:{}@{}/{vhost}",
            t.key,
            t.api.server.address("firemq")
        );
        assert_eq!(t.wait(FireClient::connect(&url)).is_ok(), is_own);
    }
    for (vhost, reply) in [("shop", "UpdateSecretOk"), ("/", "530")] {
        let mut peer = t.amqp(ROOT_KEY, vhost).unwrap();
        peer.say(
            0,
            UpdateSecret {
                new_secret: LongStr::clip(&t.key),
                reason: short(""),
            },
        );
        let method = peer.next_method();
        assert!(method.contains(reply), "{method}");
    }
}

#[test]
fn a_new_virtual_host_of_the_same_name_inherits_nothing() {
    let mut t = Shop::start(&[AUTHENTICATED]);
    drop(t.fill(&t.key, "mine"));
    let mut open = t.fila(&t.key);
    assert_eq!(t.api.status("DELETE vhosts/shop"), 204);
    assert_eq!(
        open.ask(1, &scripted("late", "")).error(),
        ErrorCode::Unauthorized
    );
    for (vhost, is_superadmin) in [
        (json!("shop"), false),
        (json!("/"), true),
        (json!(1), false),
    ] {
        let body = json!({"name": "x", "vhost": vhost, "is_superadmin": is_superadmin});
        assert_eq!(t.api.call("POST tanda/keys", &body).0, 400, "{body}");
    }
    assert_eq!(names(&t.api.get("tanda/keys")), ["bootstrap"]);
    let new = add_vhost_with_key(&t.api.server, &bearer(ROOT_KEY), "shop");
    t.api.server = t.api.server.restart(&[AUTHENTICATED]);
    assert_eq!(t.get("/api/queues").status, 401);
    assert_eq!(t.wait(t.client(&new).admin().list_config("")).unwrap(), []);
}

#[test]
fn a_bound_key_applies_with_authentication_off() {
    let t = Shop::start(&[]);
    let _open = (t.fill("any secret", "hidden"), t.fill(&t.key, "mine"));
    for path in [
        "/api/queues",
        "/api/tanda/queues",
        "/api/tanda/vhosts/shop/store",
    ] {
        let text = t.get(path).text;
        assert!(text.contains("mine") && !text.contains("hidden"), "{text}");
    }
}

#[test]
fn a_script_check_reads_the_configuration_only_for_those_who_may_install_scripts() {
    use super::settings::authority::{key, user};
    let t = Shop::start(&[AUTHENTICATED]);
    drop(t.fill(ROOT_KEY, "hidden"));
    let script = json!({"on_enqueue": "error(fila.get('owner') or 'nothing')"});
    for (login, expected) in [
        (key(&t.api, &[("admin", "q")]), "hidden"),
        (
            key(&t.api, &[("produce", "*"), ("consume", "*")]),
            "nothing",
        ),
        (user(&t.api, "u", [".*"; 3]), "nothing"),
    ] {
        let (_, reply) = t.api.call_as(&login, "POST tanda/scripts/check", &script);
        assert!(
            reply["problem"].as_str().unwrap().contains(expected),
            "{reply}"
        );
    }
}
