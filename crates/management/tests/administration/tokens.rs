//! Where a token may publish over HTTP.

use data_encoding::BASE64URL_NOPAD;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use tanda_test_support::{TempDir, TestServer};

use super::{Api, HASH, ROOT_KEY};

/// A broker that accepts the logins of [`token`].
pub(super) fn start(options: &[(&str, &str)]) -> Api {
    let dir = TempDir::new();
    let x = BASE64URL_NOPAD.encode(signing_key().public_key().as_ref());
    let jwk = json!({"kty": "OKP", "crv": "Ed25519", "x": x});
    let keys = format!("k={}", dir.write("key.json", jwk.to_string()));
    let own = [
        ("auth.bootstrap_apikey", ROOT_KEY),
        ("oauth.resource_server_id", "t"),
        ("oauth.signing_keys", &keys),
    ];
    let server = TestServer::start(&[&own, options].concat());
    Api { server }
}

/// The login of a token with the `management` tag and these scopes.
pub(super) fn token(scopes: &str) -> String {
    let scope = format!("t.tag:management t.{}", scopes.replace(' ', " t."));
    let claims = json!({"sub": "app", "aud": "t", "exp": 4_000_000_000_u64, "scope": scope});
    let encode = |it: Value| BASE64URL_NOPAD.encode(it.to_string().as_bytes());
    let parts = [json!({"alg": "EdDSA", "kid": "k"}), claims].map(encode);
    let signed = parts.join(".");
    let signature = BASE64URL_NOPAD.encode(signing_key().sign(signed.as_bytes()).as_ref());
    format!(":{signed}.{signature}")
}

fn signing_key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap()
}

fn with_queues() -> Api {
    let api = start(&[]);
    for queue in ["pages", "payroll"] {
        let settings = json!({"batch-header": "upload"});
        api.post(&format!("tanda/queues/{queue}/settings"), &settings);
    }
    api
}

fn message(queue: &str, headers: &Value) -> Value {
    json!({"routing_key": queue, "payload": "", "properties": {"headers": headers}})
}

const PUBLISH: &str = "POST exchanges/%2F/amq.default/publish";

#[test]
fn write_on_a_queue_lets_only_a_token_publish_there() {
    let api = with_queues();
    api.put(
        "users/u",
        &json!({"password_hash": HASH, "tags": "management"}),
    );
    let permissions = json!({"configure": ".*", "write": "^pages$", "read": ""});
    api.put("permissions/%2F/u", &permissions);
    let writer = |scopes| token(&format!("configure:%2F/* {scopes}"));
    let logins = [
        (writer("write:%2F/pages"), [true, false]),
        (writer("write:%2F/pag*/*"), [true, false]),
        (writer("write:%2F/amq.default"), [true, true]),
        (writer("write:%2F/pages/eu.*"), [false, false]),
        (writer("write:other/pages read:%2F/pages"), [false, false]),
        ("u:test12".to_owned(), [false, false]),
    ];
    for (index, (login, permitted)) in logins.iter().enumerate() {
        for (queue, &may) in ["pages", "payroll"].iter().zip(permitted) {
            let close =
                |queue, batch| format!("POST tanda/queues/{queue}/batches/{batch}{index}/close");
            let schedule = format!("tanda/queues/{queue}/schedules/s");
            let then = json!({"allow_empty": true, "then": {"queue": queue}});
            let daily = json!({"cron": "@daily", "message": {"payload": ""}});
            for (request, body) in [
                (PUBLISH.to_owned(), message(queue, &json!({}))),
                (
                    PUBLISH.to_owned(),
                    message("pages", &json!({"CC": [queue]})),
                ),
                (close(*queue, "own"), json!({"allow_empty": true})),
                (close("pages", *queue), then),
                (format!("PUT {schedule}"), daily),
                (format!("POST {schedule}/run"), Value::Null),
            ] {
                let (status, answer) = api.call_as(login, &request, &body);
                let is_expected = if may { status < 300 } else { status == 403 };
                assert!(is_expected, "login {index}, {request} {body}: {answer}");
            }
            let request = format!("GET tanda/vhosts/%2F/access/{queue}");
            let (_, access) = api.call_as(login, &request, &Value::Null);
            assert_eq!(access["publish_to_queue"], may, "login {index}, {queue}");
        }
    }
}

#[test]
fn write_on_a_queue_gives_a_token_no_other_permission() {
    let api = with_queues();
    let writer = token("write:%2F/pages");
    let owner = token("write:%2F/pa* read:%2F/pages configure:%2F/pages");
    let daily = json!({"cron": "@daily", "message": {"payload": ""}});
    let target = json!({"dead-letter-queue": "payroll"});
    for (login, request, body) in [
        (&writer, "PUT tanda/queues/pages/schedules/s", daily),
        (&writer, "GET tanda/queues/pages/batches", Value::Null),
        (
            &writer,
            "POST tanda/queues/pages/batches/b/cancel",
            json!({}),
        ),
        (
            &writer,
            "POST exchanges/%2F/amq.direct/publish",
            message("pages", &json!({})),
        ),
        (&owner, "PATCH tanda/queues/pages/settings", target),
    ] {
        assert_eq!(api.call_as(login, request, &body).0, 403, "{request}");
    }
}
