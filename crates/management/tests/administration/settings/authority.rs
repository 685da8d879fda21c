//! The permissions that scripts and dead-letter targets need.

use serde_json::{Value, json};

use super::{Api, ON_ENQUEUE, ON_FAILURE, for_fila, path, policy, send};
use crate::administration::HASH;

/// Returns the login of a policymaker with these configure, write and read patterns.
pub(in crate::administration) fn user(
    api: &Api,
    name: &str,
    [configure, write, read]: [&str; 3],
) -> String {
    api.put(
        &format!("users/{name}"),
        &json!({"password_hash": HASH, "tags": "policymaker"}),
    );
    api.put(
        &format!("permissions/%2F/{name}"),
        &json!({"configure": configure, "write": write, "read": read}),
    );
    format!("{name}:test12")
}

pub(in crate::administration) fn key(api: &Api, grants: &[(&str, &str)]) -> String {
    let grants: Vec<_> = grants
        .iter()
        .map(|it| json!({"kind": it.0, "pattern": it.1}))
        .collect();
    let (_, created) = api.call("POST tanda/keys", &json!({"name": "k", "grants": grants}));
    format!(":{}", created["key"].as_str().unwrap())
}

/// The statuses of a creation, an update, a declaration and a policy with the setting.
fn statuses(api: &Api, login: &str, name: &str, value: &str) -> [u16; 4] {
    send(api, "POST", "old", &json!({}), 201);
    let body = json!({name: value});
    let statuses = [
        (format!("POST {}", path("new")), &body),
        (format!("PATCH {}", path("old")), &body),
        (
            "PUT queues/%2F/declared".to_owned(),
            &json!({"arguments": {format!("x-{name}"): value}}),
        ),
        ("PUT policies/%2F/p".to_owned(), &for_fila("", &body)),
    ]
    .map(|(request, body)| api.call_as(login, &request, body).0);
    for object in [
        "queues/%2F/new",
        "queues/%2F/old",
        "queues/%2F/declared",
        "policies/%2F/p",
    ] {
        api.status(&format!("DELETE {object}"));
    }
    statuses
}

#[test]
fn a_script_needs_an_administrator_or_an_admin_grant() {
    let api = Api::start();
    let (user, key) = (user(&api, "u", [".*"; 3]), key(&api, &[("admin", "*")]));
    for (name, script) in [("on-enqueue", ON_ENQUEUE), ("on-failure", ON_FAILURE)] {
        assert_eq!(statuses(&api, &user, name, script), [403; 4]);
        assert_eq!(statuses(&api, &key, name, script), [201, 200, 201, 403]);
        send(&api, "POST", name, &json!({name: script}), 201);
        assert_eq!(
            api.call_as(
                &user,
                &format!("PATCH {}", path(name)),
                &json!({name: null})
            )
            .0,
            403
        );
    }
    api.put(
        "users/u",
        &json!({"password_hash": HASH, "tags": "administrator"}),
    );
    assert_eq!(
        statuses(&api, &user, "on-enqueue", ON_ENQUEUE),
        [201, 200, 201, 201]
    );
    assert_eq!(statuses(&api, &user, "on-enqueue", "("), [400; 4]);
}

#[test]
fn a_policymaker_can_neither_see_nor_displace_a_script() {
    let api = Api::start();
    let login = user(&api, "u", ["", ".*", ".*"]);
    api.put(
        "queues/%2F/q",
        &json!({"arguments": {"x-on-failure": ON_FAILURE}}),
    );
    api.put(
        "policies/%2F/p",
        &policy("^q", &json!({"on-enqueue": ON_ENQUEUE})),
    );
    for path in [
        "queues",
        "queues/%2F/q",
        "policies",
        "policies/%2F/p",
        "tanda/vhosts/%2F/policies/p",
        "tanda/queues/q",
        &path("q"),
    ] {
        assert!(api.get(path).to_string().contains("private"), "{path}");
        let (_, body) = api.call_as(&login, &format!("GET {path}"), &Value::Null);
        assert!(!body.to_string().contains("private"), "{path}");
    }
    // Among equal priorities, the first name applies.
    for (method, name, pattern, status) in [
        ("DELETE", "p", "", 403),
        ("PUT", "p", "^q", 403),
        ("PUT", "a", "^q", 403),
        ("PUT", "a", "^r", 201),
        ("PUT", "z", "^q", 201),
    ] {
        let body = if method == "PUT" {
            policy(pattern, &json!({"max-length": 1}))
        } else {
            Value::Null
        };
        assert_eq!(
            api.call_as(&login, &format!("{method} policies/%2F/{name}"), &body)
                .0,
            status,
            "{name}"
        );
    }
}

#[test]
fn a_dead_letter_target_needs_read_and_write() {
    let api = Api::start();
    let (read, write, admin) = (("consume", "*"), ("produce", "target"), ("admin", "*"));
    let allowed = key(&api, &[admin, read, write]);
    let denied = [
        key(&api, &[admin, write]),
        key(&api, &[admin, read, ("produce", "other")]),
        user(&api, "u", [".*", "", ".*"]),
    ];
    for name in ["dead-letter-queue", "dead-letter-exchange"] {
        assert_eq!(
            statuses(&api, &allowed, name, "target"),
            [201, 200, 201, 201]
        );
        for login in &denied {
            assert_eq!(statuses(&api, login, name, "target"), [403; 4]);
        }
    }
    let patch = |login, queue, body| {
        api.call_as(login, &format!("PATCH {}", path(queue)), &body)
            .0
    };
    send(
        &api,
        "POST",
        "q",
        &json!({"dead-letter-exchange": "", "dead-letter-routing-key": "target"}),
        201,
    );
    for key in [json!("other"), Value::Null] {
        assert_eq!(
            patch(&allowed, "q", json!({"dead-letter-routing-key": key})),
            403
        );
    }
    assert_eq!(patch(&denied[0], "q", json!({"max-length": 1})), 200);
    api.put("queues/%2F/r", &json!({}));
    let narrow = key(&api, &[("admin", "r"), read, ("produce", "*")]);
    assert_eq!(patch(&narrow, "r", json!({"dead-letter-queue": true})), 403);
}
