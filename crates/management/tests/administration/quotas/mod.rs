//! Quotas: their routes and definitions here, and their effect on each protocol in `protocols`.

mod protocols;

use serde_json::{Value, json};

use super::Api;

impl Api {
    /// Sets a limit, such as `user-limits/u/max-queues`.
    #[track_caller]
    fn limit(&self, path: &str, value: i64) {
        assert_eq!(self.put(path, &json!({ "value": value })), 204);
    }

    /// The use and the refusals of a limit of a subject, such as `user/u`.
    fn usage(&self, subject: &str, limit: &str) -> (u64, u64) {
        let quota = self.get(&format!("tanda/quotas/{subject}"));
        let mut limits = quota["limits"].as_array().unwrap().iter();
        let found = limits.find(|it| it["name"] == limit).unwrap();
        let number = |key: &str| found[key].as_u64().unwrap();
        (number("used"), number("refusals"))
    }

    /// Creates a key with every grant, and returns its id and secret.
    fn create_key(&self) -> (String, String) {
        let grants = ["admin", "produce", "consume"].map(|it| json!({"kind": it, "pattern": "*"}));
        let (_, key) = self.call("POST tanda/keys", &json!({"name": "k", "grants": grants}));
        let text = |field: &str| key[field].as_str().unwrap().to_owned();
        (text("key_id"), text("key"))
    }
}

#[test]
fn limits_are_set_listed_and_cleared_and_end_with_their_subject() {
    let api = Api::start();
    api.put("vhosts/v", &Value::Null);
    api.put("users/u", &json!({"password_hash": ""}));
    let (key, _) = api.create_key();
    for (kind, name, owners) in [
        ("vhost", "v", "vhosts"),
        ("user", "u", "users"),
        ("key", &key, "tanda/keys"),
    ] {
        let (list, own) = (format!("{kind}-limits"), format!("{kind}-limits/{name}"));
        assert_eq!(api.get(&own), json!([]));
        api.limit(&format!("{own}/max-connections"), 0);
        api.limit(&format!("{own}/max-queues"), -1);
        api.limit(&format!("{own}/max-publish-rate"), 7);
        assert_eq!(api.status(&format!("DELETE {own}/max-publish-rate")), 204);
        let expected = json!([{kind: name, "value": {"max-connections": 0, "max-queues": -1}}]);
        assert_eq!(
            (api.get(&list), api.get(&own)),
            (expected.clone(), expected)
        );
        let limits = &api.get("tanda/quotas")[0]["limits"];
        assert_eq!(
            (&limits[0]["limit"], &limits[2]["limit"]),
            (&json!(0), &Value::Null)
        );

        let reason = api.refusal(&format!("{own}/max-exchanges"), &json!({"value": 1}));
        assert!(reason.contains("max-stored-bytes"), "{reason}");
        for value in [json!("1"), json!(1.5), json!(u64::MAX), Value::Null] {
            let reason = api.refusal(&format!("{own}/max-queues"), &json!({ "value": value }));
            assert!(reason.contains("must be an integer"), "{reason}");
        }
        assert_eq!(api.status(&format!("DELETE {owners}/{name}")) / 100, 2);
        assert_eq!(api.get(&list), json!([]));
        let missing = json!({"error": "Object Not Found", "reason": "Not Found"});
        assert_eq!(
            api.call(&format!("GET {own}"), &Value::Null),
            (404, missing)
        );
        let put = api.call(&format!("PUT {own}/max-queues"), &json!({"value": 1}));
        assert_eq!(put.0, 404);
    }
}

#[test]
fn a_parameter_replaces_the_limits_of_a_virtual_host_and_a_user_carries_its_own() {
    let api = Api::start();
    let path = "parameters/vhost-limits/%2F/limits";
    assert_eq!(api.put(path, &json!({"value": {"max-queues": 1}})), 201);
    assert_eq!(api.put(path, &json!({"value": {"max-channels": 2}})), 204);
    let value = json!({"max-channels": 2});
    assert_eq!(api.get(path)["value"], value);
    assert_eq!(
        api.get("vhost-limits"),
        json!([{"vhost": "/", "value": value}])
    );
    let delete = format!("DELETE {path}");
    assert_eq!([api.status(&delete), api.status(&delete)], [204, 404]);

    let reason = api.refusal(
        "users/u",
        &json!({"password_hash": "", "limits": {"max": 1}}),
    );
    assert!(reason.contains("is not a limit"), "{reason}");
    assert_eq!(api.status("GET users/u"), 404);
    api.put("users/u", &json!({"password_hash": "", "limits": value}));
    api.put("users/u", &json!({"tags": "management"}));
    assert_eq!(api.get("users/u")["limits"], value);
}

#[test]
fn definitions_carry_limits_even_below_the_current_use() {
    let api = Api::start();
    api.put("vhosts/v", &Value::Null);
    api.put(
        "users/u",
        &json!({"password_hash": "", "limits": {"max-channels": 3}}),
    );
    for name in ["a", "b"] {
        api.put(&format!("queues/v/{name}"), &json!({"durable": true}));
    }
    api.limit("vhost-limits/v/max-queues", 1);
    let export = api.get("definitions");
    let parameter = json!({
        "component": "vhost-limits", "vhost": "v", "name": "limits", "value": {"max-queues": 1},
    });
    assert_eq!(export["parameters"], json!([parameter]));

    let copy = Api::start();
    assert_eq!(copy.call("POST definitions", &export).0, 200);
    assert_eq!(copy.get("definitions"), export);
    copy.put("vhosts/w", &Value::Null);
    assert_eq!(
        copy.call("POST definitions/w", &api.get("definitions/v")).0,
        200
    );
    assert_eq!(copy.get("vhost-limits/w")[0]["value"], parameter["value"]);

    let more = json!({"queues": [{"name": "c", "vhost": "v"}]});
    for route in ["tanda/definitions/dry-run", "definitions"] {
        let (status, report) = copy.call(&format!("POST {route}"), &more);
        let text = "queue limit in vhost 'v' (1) is reached, with 2 in use";
        assert!(
            status == 400 && report.to_string().contains(text),
            "{report}"
        );
    }
}
