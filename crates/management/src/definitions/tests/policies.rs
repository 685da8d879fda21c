//! Which policies an import stores, and with which queue types.

use serde_json::{Value, json};

use super::{assert_says, broker, import, import_into};
use crate::definitions::{Report, policy::to_json, read};

fn policy(name: &str, pattern: &str, priority: i64) -> Value {
    json!({"name": name, "pattern": pattern, "priority": priority, "definition": {"max-length": 1}})
}

fn with(mut object: Value, key: &str, value: Value) -> Value {
    object[key] = value;
    object
}

fn invalid(name: &str, pattern: &str, priority: i64) -> Value {
    with(
        policy(name, pattern, priority),
        "definition",
        json!({"typo": 1}),
    )
}

fn changed(report: &Report) -> Vec<&str> {
    report
        .policies
        .values()
        .flatten()
        .map(|it| &*it.policy.name)
        .collect()
}

#[test]
fn no_policy_takes_the_place_of_a_refused_one() {
    let keep = |key, value| with(policy("keep", "^orders$", 1), key, value);
    for refused in [
        invalid("keep", "^orders$", 1),
        invalid("a-tie", "^orders$", 0),
        invalid("all", "^other$", -1),
        keep("pattern", json!("(")),
        keep("pattern", json!(null)),
        keep("priority", json!("high")),
        keep("apply-to", json!("queue")),
        keep("queue-types", json!("classic")),
        keep("name", json!(null)),
        keep("vhost", json!(7)),
        json!([policy("keep", "^orders$", 1)]),
    ] {
        for list in ["policies", "operator_policies"] {
            let report = import(&json!({list: [policy("all", "", 0), refused]}));
            assert_says(&report.refused.lines(), &["", "could take the place of"]);
            assert!(changed(&report).is_empty(), "{refused}");
        }
    }
}

#[test]
fn a_refusal_spreads_only_to_the_policies_that_depend_on_it() {
    let report = import(&json!({"vhosts": [{"name": "v"}], "policies": [
        invalid("keep", "^a", 5),
        policy("direct", "^(a|b)", 4),
        policy("indirect", "^b", 3),
        policy("higher", "^a", 6),
        policy("disjoint", "^c", 0),
        with(policy("elsewhere", "", 0), "vhost", json!("v")),
    ]}));
    assert_eq!(changed(&report), ["higher", "disjoint", "elsewhere"]);
}

#[test]
fn a_stored_policy_does_not_take_the_place_of_a_refused_one() {
    for refused in [invalid("keep-b", "^b", 1), invalid("all", "^c", 0)] {
        let mut broker = broker();
        let stored = json!({"policies": [policy("all", "", 0), policy("keep", "^(a|b)", 5)]});
        import_into(&mut broker, &stored, None);
        let document = json!({"policies": [policy("keep", "^a", 5), refused]});
        let report = import_into(&mut broker, &document, None);
        assert_says(&report.refused.lines(), &["typo", "its former queues"]);
    }
}

#[test]
fn a_limit_does_not_apply_without_its_dead_letter_route() {
    let route = |definition| with(policy("route", "^q$", 0), "definition", definition);
    let valid = route(json!({"dead-letter-exchange": "x"}));
    let queue = json!({"name": "q", "arguments": {"x-dead-letter-exchange": "x"}});
    let exchanges = json!([{"name": "x", "type": "fanout"}, {"name": "y", "type": "fanout"}]);
    for document in [
        json!({"policies": [route(json!({"dead-leter-exchange": "x"}))]}),
        json!({"policies": [valid], "exchanges": [{"name": "x", "type": "unknown"}]}),
        json!({"queues": [queue], "exchanges": [{"name": "x"}]}),
        json!({"policies": [valid], "exchanges": exchanges, "bindings": [
            {"source": "x", "destination": "y", "destination_type": "exchange"},
            {"source": "y", "destination": "missing"},
        ]}),
    ] {
        let caps = json!([policy("cap", "^q", 0), policy("other", "^r", 0)]);
        let report = import(&with(document, "operator_policies", caps));
        assert_says(&report.refused.lines(), &["", r#""cap": not applied"#]);
    }
}

#[test]
fn only_an_export_of_rabbitmq_gets_its_reach() {
    let rabbit = json!({"rabbit_version": "4.2.5"});
    let tanda = with(rabbit.clone(), "product_name", json!("Tanda"));
    for (origin, key, expected) in [
        (&rabbit, "delivery-limit", json!(["quorum"])),
        (&rabbit, "ha-mode", json!(["classic"])),
        (&rabbit, "initial-cluster-size", json!([])),
        (
            &rabbit,
            "stream-filter-size-bytes",
            json!(["classic", "quorum"]),
        ),
        (&rabbit, "ha-sync-batch-size", json!(null)),
        (&rabbit, "delayed-retry-min", json!(null)),
        (&rabbit, "queue-leader-locator", json!(null)),
        (
            &json!({"rabbitmq_version": "3.13.7"}),
            "queue-leader-locator",
            json!(["quorum"]),
        ),
        (&tanda, "delivery-limit", json!(null)),
        (&json!({}), "delivery-limit", json!(null)),
    ] {
        let entry = with(policy("p", "", 0), "definition", json!({key: 1}));
        let report = import(&with(origin.clone(), "policies", json!([entry])));
        let stored = to_json(None, &report.policies["/"][0]);
        assert_eq!(json!(stored.queue_types), expected, "{key} from {origin}");
        let is_reported = report.skipped.lines().concat().contains("as in RabbitMQ");
        assert_eq!(is_reported, !expected.is_null());
    }
}

#[test]
fn a_restart_does_not_change_the_reach_of_a_stored_policy() {
    let mut broker = broker();
    let entry = with(
        policy("p", "", 0),
        "definition",
        json!({"delivery-limit": 1}),
    );
    import_into(&mut broker, &json!({"policies": [entry]}), None);
    let document = json!({"rabbit_version": "4.2.5", "policies": [entry]});
    let mut at_startup = read(document.to_string().as_bytes(), None).unwrap();
    at_startup.origin.is_startup = true;
    assert!(changed(&broker.load(at_startup).unwrap()).is_empty());
    assert_eq!(changed(&import_into(&mut broker, &document, None)), ["p"]);
}

#[test]
fn a_restart_with_another_compatibility_keeps_the_reach_of_loaded_policies() {
    let rabbitmq = Some(crate::definitions::RabbitVersion::V4);
    let entry = with(
        policy("p", "", 0),
        "definition",
        json!({"delivery-limit": 1}),
    );
    let document = json!({"policies": [entry]}).to_string();
    for starts in [[None, rabbitmq], [rabbitmq, None]] {
        let mut broker = broker();
        let changes = starts.map(|rabbit| {
            let mut it = read(document.as_bytes(), None).unwrap();
            (it.origin.is_startup, it.origin.rabbit) = (true, rabbit);
            changed(&broker.load(it).unwrap()).len()
        });
        assert_eq!(changes, [1, 0]);
    }
}
