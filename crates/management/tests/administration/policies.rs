//! Policies and parameters.

use serde_json::{Value, json};

use super::{Api, names, policy};

#[test]
fn policies_of_both_kinds_are_set_listed_and_deleted() {
    let api = Api::start();
    api.put("vhosts/v", &Value::Null);
    for kind in ["policies", "operator-policies"] {
        let path = format!("{kind}/v/p");
        assert_eq!(
            api.put(&path, &policy("^a", &json!({"max-length": 1}))),
            201
        );
        let mut second = policy("^b", &json!({"max-length": 2}));
        assert_eq!(api.put(&path, &second), 204);
        (second["vhost"], second["name"]) = (json!("v"), json!("p"));
        assert_eq!(api.get(&path), second);
        assert_eq!(api.put(&path, &second), 204);
        assert_eq!(api.get(kind), json!([second]));
        assert_eq!(api.get(&format!("{kind}/%2F")), json!([]));
        assert_eq!(api.call(&format!("PUT {kind}/none/p"), &second).0, 404);
        assert_eq!(api.status(&format!("DELETE {path}")), 204);
        assert_eq!(api.status(&format!("DELETE {path}")), 404);
        assert_eq!(api.status(&format!("GET {path}")), 404);
    }
}

#[test]
fn an_invalid_policy_is_refused_with_the_reason() {
    let api = Api::start();
    let valid = json!({"expires": 1});
    for (body, reason) in [
        (json!({"definition": valid}), "\"pattern\" is missing"),
        (json!({"pattern": ""}), "definition is empty"),
        (
            json!({"pattern": "", "definition": valid, "apply_to": "queues"}),
            "\"apply_to\"",
        ),
        (policy("(", &valid), "invalid policy 'p'"),
        (policy("", &json!({"expires": "soon"})), "\"soon\""),
        (json!([]), "not a JSON object"),
    ] {
        let found = api.refusal("policies/%2F/p", &body);
        assert!(found.contains(reason), "{found}");
    }
    assert_eq!(api.get("policies"), json!([]));
}

#[test]
fn an_operator_policy_is_the_only_parameter_of_a_virtual_host() {
    let api = Api::start();
    let value = policy("", &json!({"max-length": 1}));
    let parameter =
        json!({"component": "operator_policy", "vhost": "/", "name": "p", "value": value});
    let path = "parameters/operator_policy/%2F/p";
    assert_eq!(api.put(path, &parameter), 201);
    assert_eq!(api.get(path), parameter);
    assert_eq!(names(&api.get("operator-policies")), ["p"]);
    for list in ["", "/operator_policy", "/operator_policy/%2F"] {
        assert_eq!(api.get(&format!("parameters{list}")), json!([parameter]));
    }
    assert_eq!(api.get("parameters/shovel"), json!([]));
    assert!(
        api.refusal("parameters/shovel/%2F/p", &parameter)
            .contains("not supported")
    );
    assert_eq!(api.status("DELETE parameters/shovel/%2F/p"), 404);
    assert_eq!(api.status(&format!("DELETE {path}")), 204);
}

#[test]
fn the_cluster_name_is_a_global_parameter() {
    let api = Api::start();
    assert_eq!(
        api.put("global-parameters/g", &json!({"value": {"a": [1]}})),
        201
    );
    assert_eq!(api.put("cluster-name", &json!({"name": "shop"})), 204);
    let all =
        json!([{"name": "cluster_name", "value": "shop"}, {"name": "g", "value": {"a": [1]}}]);
    assert_eq!(api.get("global-parameters"), all);
    assert_eq!(api.get("cluster-name"), json!({"name": "shop"}));
    assert_eq!(api.get("overview")["cluster_name"], "shop");
    api.refusal("global-parameters/cluster_name", &json!({"value": 7}));
    api.refusal("global-parameters/g", &json!({}));
    assert_eq!(api.status("DELETE global-parameters/cluster_name"), 204);
    assert_eq!(api.status("GET global-parameters/cluster_name"), 404);
    assert_eq!(api.get("cluster-name"), json!({"name": "tanda"}));
}
