//! What each user tag may do.

use serde_json::{Value, json};

use super::{Api, everything, names, policy};

const TAGS: [&str; 5] = [
    "untagged",
    "management",
    "policymaker",
    "monitoring",
    "administrator",
];

/// Each tag has a user of the same name, with permissions only in the virtual host `own`.
fn with_users() -> Api {
    let api = Api::start();
    for vhost in ["own", "other"] {
        api.put(&format!("vhosts/{vhost}"), &Value::Null);
        for kind in ["policies", "operator-policies"] {
            api.put(
                &format!("{kind}/{vhost}/{vhost}"),
                &policy("", &json!({"expires": 1})),
            );
        }
    }
    for tag in TAGS {
        api.put(
            &format!("users/{tag}"),
            &json!({"password": "pw", "tags": tag}),
        );
        api.put(&format!("permissions/own/{tag}"), &everything());
    }
    api
}

#[track_caller]
fn assert_admits(api: &Api, request: &str, admitted: &[&str]) {
    let is_admitted = |tag: &&str| {
        api.call_as(&format!("{tag}:pw"), request, &json!({"value": {}}))
            .0
            != 403
    };
    let found: Vec<_> = TAGS.into_iter().filter(is_admitted).collect();
    assert_eq!(found, admitted, "{request}");
}

#[test]
fn only_an_administrator_changes_limits_and_users_see_their_own() {
    let api = with_users();
    let (anyone, monitors, administrator) = (&TAGS[1..], &TAGS[3..], &TAGS[4..]);
    for (request, admitted) in [
        ("GET vhost-limits/own", anyone),
        ("GET vhost-limits/other", monitors),
        ("PUT vhost-limits/own/max-queues", administrator),
        ("DELETE vhost-limits/own/max-queues", administrator),
        ("PUT parameters/vhost-limits/own/limits", administrator),
        ("DELETE parameters/vhost-limits/own/limits", administrator),
        ("GET user-limits", monitors),
        ("GET user-limits/monitoring", monitors),
        ("PUT user-limits/policymaker/max-queues", administrator),
        ("GET key-limits", monitors),
        ("PUT key-limits/k1/max-queues", administrator),
        ("GET tanda/quotas", anyone),
        ("GET tanda/quotas/vhost/own", anyone),
        ("GET tanda/quotas/vhost/other", monitors),
        ("GET tanda/quotas/user/untagged", monitors),
    ] {
        assert_admits(&api, request, admitted);
    }
    for subject in [
        "vhost-limits/own",
        "vhost-limits/other",
        "user-limits/management",
        "user-limits/monitoring",
    ] {
        api.put(&format!("{subject}/max-queues"), &json!({"value": 1}));
    }
    let get = |path| {
        api.call_as("management:pw", &format!("GET {path}"), &Value::Null)
            .1
    };
    assert_eq!(names(&get("tanda/quotas")), ["own", "management"]);
    for list in [
        "vhost-limits",
        "parameters/vhost-limits",
        "user-limits/management",
    ] {
        assert_eq!(get(list).as_array().unwrap().len(), 1, "{list}");
    }
}

#[test]
fn each_route_admits_exactly_its_tags() {
    let api = with_users();
    let (anyone, monitors, administrator) = (&TAGS[1..], &TAGS[3..], &TAGS[4..]);
    let policymakers = &["policymaker", "administrator"][..];
    for (request, admitted) in [
        ("GET vhosts", anyone),
        ("GET vhosts/own", anyone),
        ("GET vhosts/other", monitors),
        ("GET vhosts/none", monitors),
        ("GET users/without-permissions", administrator),
        ("POST users/bulk-delete", administrator),
        ("GET vhosts/own/topic-permissions", administrator),
        ("GET policies/own/own", anyone),
        ("GET policies/other/other", monitors),
        ("GET operator-policies/other", monitors),
        ("GET tanda/vhosts/own/policies/own", anyone),
        ("GET tanda/vhosts/other/operator-policies/other", monitors),
        ("PUT policies/own/p", policymakers),
        ("DELETE policies/own/p", policymakers),
        ("PUT policies/other/p", administrator),
        ("DELETE policies/none/p", administrator),
        ("PUT operator-policies/own/p", administrator),
        ("DELETE operator-policies/own/p", administrator),
        ("POST tanda/vhosts/own/policies/p/dry-run/set", policymakers),
        (
            "POST tanda/vhosts/other/policies/p/dry-run/clear",
            administrator,
        ),
        (
            "POST tanda/vhosts/own/operator-policies/p/dry-run/set",
            administrator,
        ),
        ("GET parameters/operator_policy/other", monitors),
        ("PUT parameters/operator_policy/own/p", administrator),
        ("DELETE parameters/operator_policy/own/p", administrator),
        ("GET global-parameters", policymakers),
        ("PUT global-parameters/g", policymakers),
        ("DELETE global-parameters/g", policymakers),
        ("PUT global-parameters/cluster_name", administrator),
        ("PUT cluster-name", administrator),
        ("GET cluster-name", anyone),
        ("GET extensions", anyone),
        ("GET deprecated-features/used", anyone),
        ("GET feature-flags", monitors),
        ("GET auth/attempts/tanda", monitors),
        ("DELETE auth/attempts/tanda", administrator),
        ("POST tanda/definitions/dry-run", administrator),
        ("POST tanda/definitions/apply", administrator),
    ] {
        assert_admits(&api, request, admitted);
    }
    for list in ["vhosts", "policies", "operator-policies", "parameters"] {
        let (_, found) = api.call_as("management:pw", &format!("GET {list}"), &Value::Null);
        assert_eq!(names(&found), ["own"], "{list}");
    }
}

#[test]
fn an_api_key_manages_policies_only_in_the_virtual_host_of_its_grants() {
    let api = with_users();
    let login = |kind| {
        let key = json!({"name": kind, "grants": [{"kind": kind, "pattern": "*"}]});
        let (_, created) = api.call("POST tanda/keys", &key);
        format!(":{}", created["key"].as_str().unwrap())
    };
    let (admin, consumer) = (login("admin"), login("consume"));
    let put = |login, path| {
        api.call_as(
            login,
            &format!("PUT {path}"),
            &policy("", &json!({"expires": 1})),
        )
        .0
    };
    assert_eq!(put(&admin, "policies/%2F/p"), 201);
    assert_eq!(put(&admin, "policies/own/p"), 403);
    assert_eq!(put(&admin, "operator-policies/%2F/p"), 403);
    assert_eq!(put(&consumer, "policies/%2F/p"), 403);
    for login in [&admin, &consumer] {
        assert_eq!(
            names(&api.call_as(login, "GET policies", &Value::Null).1),
            ["p"]
        );
    }
}
