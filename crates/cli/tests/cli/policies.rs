//! Policies, queue arguments, virtual host metadata and their definitions through the CLI.

use serde_json::json;
use tanda_test_support::temp_path;

use crate::cli::broker::Broker;

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(words.contains(part), "{part:?} is not in:\n{text}");
    }
}

#[test]
fn one_command_gives_an_amqp_queue_fairness_and_a_rate_limit() {
    let mut broker = Broker::start();
    broker.ok("queue declare jobs");
    broker.ok("queue declare other");
    let set = "policy set fair ^jobs --tenant-header tenant --throttle api=1/1h;key=fairness-key";
    assert_has(
        &broker.ok(set),
        &["fairness-key = \"tenant\"", "queues jobs"],
    );
    broker.kill_and_restart();
    broker.ok("exchange bind amq.fanout jobs");
    broker.ok("exchange send amq.fanout --header tenant=big b1 b2 b3");
    broker.ok("exchange send amq.fanout --header tenant=small s1");
    let keys = &broker.json("queue show jobs")["fairness_keys"];
    assert_eq!(
        (&keys[0]["key"], &keys[1]["key"]),
        (&json!("big"), &json!("small"))
    );
    let received = broker.ok("consume jobs --ack --count 2 --raw");
    assert_eq!(received, "b1\ns1\n");
    assert_has(
        &broker.ok("queue show jobs"),
        &["policy fair", "sets throttles = "],
    );
    assert_eq!(broker.json("queue show other")["policy"], json!(null));
    assert_has(&broker.ok("policy delete fair"), &["which applied to jobs"]);
    assert_eq!(broker.run("policy delete fair").code, 3);
}

#[test]
fn virtual_hosts_do_not_share_the_throttles_of_their_policies() {
    let broker = Broker::start();
    broker.ok("queue declare jobs");
    broker.ok("policy set p jobs --throttle api=2/1h");
    for vhost in ["a", "b"] {
        broker.ok(&format!("vhost add {vhost}"));
        broker.ok(&format!("queue declare jobs --vhost {vhost}"));
        broker.ok(&format!(
            "policy set p jobs --throttle api=1/1h --vhost {vhost}"
        ));
        let queue = broker.json(&format!("queue explain jobs --vhost {vhost}"));
        assert_eq!(queue["throttles"][0]["name"], format!("api@{vhost}"));
    }
    broker.ok("send jobs 1 2");
    assert_eq!(
        broker.ok("consume jobs --ack --count 2 --raw --wait 30s"),
        "1\n2\n"
    );
}

#[test]
fn setting_a_policy_names_what_is_pending_unused_or_replaced() {
    let broker = Broker::start();
    broker.ok("queue declare jobs --arg x-dead-letter-exchange=own");
    broker.ok("send jobs first");
    broker.ok("policy set old ^j --max-length 5");
    let set = broker.run(
        "policy set new jobs {\"queue-mode\":\"lazy\"} --priority 1 --ordering-key account \
         --dead-letter-exchange dlx",
    );
    let expected = [
        "pending ordering-key on jobs",
        "no effect queue-mode",
        "no effect dead-letter-exchange on jobs",
    ];
    assert_has(&set.out, &expected);
    assert_has(&set.err, &["policy old no longer applies to jobs"]);
    assert_has(&broker.ok("policy show old"), &["applies to nothing yet"]);
    assert_has(&broker.ok("queue show jobs"), &["pending ordering-key"]);
    assert_eq!(broker.json("vhost list")[0]["messages_ready"], 1);
    let set = broker.json(r#"policy set spare ^amq.direct$ {"alternate-exchange":"x"}"#);
    assert_eq!(set["exchanges"][0]["name"], "amq.direct");
    let shown = broker.json("policy show new");
    assert_eq!(shown["queues"][0]["pending"], json!(["ordering-key"]));
}

#[test]
fn operator_policies_are_separate_and_cap_limits() {
    let broker = Broker::start();
    broker.ok("vhost add shop");
    broker.ok("queue declare jobs --vhost shop");
    broker.ok("policy set cap . --max-length 9 --message-ttl 1m --vhost shop");
    broker.ok("policy set cap . --max-length 5 --operator --vhost shop");
    let queue = broker.json("queue show jobs --vhost shop");
    let effective = json!({"max-length": 5, "message-ttl": 60_000});
    assert_eq!(queue["effective_policy_definition"], effective);
    let all = broker.json("policy list");
    assert_eq!(
        (&all[0]["operator"], &all[1]["operator"]),
        (&json!(false), &json!(true))
    );
    assert_eq!(broker.json("policy list --operator"), json!([all[1]]));
    assert_eq!(broker.json("policy list --vhost /"), json!([]));
    assert_has(&broker.ok("policy list"), &["cap (operator) shop"]);
}

#[test]
fn a_wrong_policy_is_not_stored() {
    let broker = Broker::start();
    for (flags, code, reason) in [
        ("", 2, "sets nothing"),
        ("{max-length:1}", 2, "expected a JSON object"),
        (r#"{"max-length":1} --max-length 2"#, 2, "both as a flag"),
        ("--throttle a=1/s;key=payload", 2, "not a valid key part"),
        (r#"{"x-max-length":1}"#, 1, "use 'max-length'"),
        ("--tenant-header a --operator", 1, "needs a policy"),
        ("--max-length 1 --vhost none", 3, "\"none\""),
    ] {
        let ran = broker.run(format!("policy set p . {flags}").trim_end());
        assert_eq!(ran.code, code, "{flags}: {ran:?}");
        assert_has(&ran.err, &[reason]);
    }
    assert_eq!(broker.json("policy list"), json!([]));
}

#[test]
fn a_queue_is_declared_with_arguments_and_again_after_an_update() {
    let broker = Broker::start();
    let declare = "queue declare jobs --type quorum --arg x-message-ttl=1m";
    let arguments = json!({"x-queue-type": "quorum", "x-message-ttl": 60_000});
    assert_eq!(broker.json(declare)["arguments"], arguments);
    broker.ok(declare);
    assert_eq!(broker.json("queue show jobs")["arguments"], arguments);
    assert_has(
        &broker.ok("queue show jobs"),
        &["type quorum", "argument x-message-ttl = 60000"],
    );
    assert_has(
        &broker.run("queue declare jobs --type quorum").err,
        &["x-message-ttl"],
    );
    broker.ok("queue update jobs --message-ttl 2m");
    broker.ok(declare);
    assert_has(&broker.ok("queue show jobs"), &["message-ttl 2m queue"]);
}

#[test]
fn a_virtual_host_gives_its_default_type_to_new_queues() {
    let broker = Broker::start();
    broker.ok("vhost add shop --default-queue-type quorum --tags eu,prod");
    let vhost = broker.json("vhost update shop --description Orders");
    assert_eq!(vhost["tags"], json!(["eu", "prod"]));
    assert_has(&broker.ok("vhost list"), &["shop quorum eu, prod Orders"]);
    assert_eq!(broker.run("vhost update shpo --tags x").code, 3);
    assert_eq!(broker.run("vhost update shop").code, 2);
    broker.ok("queue declare jobs --vhost shop");
    assert_eq!(
        broker.json("queue show jobs --vhost shop")["type"],
        "quorum"
    );
}

#[test]
fn definitions_carry_fila_queues_and_policies_to_another_broker() {
    let (first, second) = (Broker::start(), Broker::start());
    first.ok("queue create orders --ordering-key header:account --max-attempts 7");
    first.ok("policy set slow ^orders$ --backoff fixed --backoff-initial 9s");
    let document = first.ok("definitions export");
    let tried = second.ok_with("definitions import - --dry-run", &document);
    assert_has(&tried, &["nothing was changed", "1 policy", "1 queue"]);
    assert_eq!(second.run("queue show orders").code, 3);
    second.ok_with("definitions import -", &document);
    let configs = || [&first, &second].map(|it| it.json("queue show orders")["config"].take());
    let [with_policy, copy] = configs();
    assert_eq!(with_policy, copy);
    // The export must hold the queue's own settings, not those of its policy.
    first.ok("policy delete slow");
    second.ok("policy delete slow");
    let [own, copy] = configs();
    assert_eq!(own, copy);
    assert_ne!(own, with_policy);
}

#[test]
fn a_dry_run_names_the_queues_that_would_lose_messages() {
    let broker = Broker::start_with(temp_path(), &["--shards", "2"]);
    broker.ok("queue declare jobs");
    broker.ok("queue declare empty");
    broker.ok("send jobs 1 2 3");
    let losses = |command: &str| {
        let found = broker.json(&format!("policy {command} --dry-run"));
        let all = found["losses"].as_array().unwrap().iter();
        json!(
            all.map(|it| [&it["key"], &it["messages"], &it["immediate"]])
                .collect::<Vec<_>>()
        )
    };
    for (flags, expected) in [
        ("--max-length 1", json!([["max-length", 2, true]])),
        (
            "--max-length 1 --operator",
            json!([["max-length", 2, true]]),
        ),
        ("--max-length 3", json!([])),
        ("--max-length 1 --overflow reject-publish", json!([])),
        (
            r#"{"max-length-bytes":1}"#,
            json!([["max-length-bytes", 3, true]]),
        ),
        ("--message-ttl 0s", json!([["message-ttl", 3, true]])),
        ("--message-ttl 1h", json!([["message-ttl", 3, false]])),
        (r#"{"expires":1}"#, json!([["expires", 3, false]])),
        ("--delivery-limit 1", json!([["delivery-limit", 3, false]])),
    ] {
        assert_eq!(losses(&format!("set p . {flags}")), expected, "{flags}");
    }
    let document =
        json!({"policies": [{"name": "p", "pattern": "", "definition": {"expires": 1}}]});
    let tried = broker.ok_with("definitions import - --dry-run", &document.to_string());
    assert_has(&tried, &[r#"queue "jobs""#, "up to 3 jobs"]);
    assert_eq!(broker.json("policy list"), json!([]));
    broker.ok("policy set keep jobs --priority 1 --max-length 9 --dead-letter-exchange x");
    broker.ok("policy set all . --max-length 1");
    assert_eq!(
        losses("delete keep"),
        json!([["max-length", 2, true], ["dead-letter-exchange", 3, false]])
    );
    assert_has(
        &broker.ok("policy delete all --dry-run"),
        &["no queue would lose"],
    );
    assert_eq!(broker.run("policy delete none --dry-run").code, 3);
    assert_eq!(broker.ok("consume jobs --ack --count 3 --raw"), "1\n2\n3\n");
}

#[test]
fn an_import_applies_its_policies_together_and_after_their_routes() {
    let broker = Broker::start_with(temp_path(), &["--shards", "2"]);
    broker.ok("queue declare jobs");
    broker.ok("send jobs 1 2 3");
    let document = json!({
        "policies": [
            {"name": "all", "pattern": "jobs", "definition": {"message-ttl": 0}},
            {"name": "move", "pattern": "jobs", "priority": 1,
             "definition": {"dead-letter-exchange": "x"}},
        ],
        "operator_policies": [{"name": "cap", "pattern": "jobs", "definition": {"max-length": 1}}],
        "exchanges": [{"name": "x", "type": "fanout"}],
        "queues": [{"name": "dead"}],
        "bindings": [{"source": "x", "destination": "dead"}],
    });
    // The check before the import does not know the new route.
    broker.ok_with("definitions import - --yes", &document.to_string());
    assert_eq!(
        broker.ok("consume dead --ack --count 2 --raw --wait 30s"),
        "1\n2\n"
    );
    assert_eq!(
        broker.ok("consume jobs --ack --count 1 --raw --wait 30s"),
        "3\n"
    );
}

#[test]
fn an_export_preserves_the_reach_of_each_policy() {
    let (first, second) = (Broker::start(), Broker::start());
    let policy = json!({"name": "imported", "pattern": "", "definition": {"delivery-limit": 1}});
    let document =
        json!({"rabbit_version": "4.2.5", "policies": [policy], "operator_policies": [policy]});
    first.ok_with("definitions import -", &document.to_string());
    first.ok("policy set own . --delivery-limit 1");
    second.ok_with("definitions import -", &first.ok("definitions export"));
    assert_eq!(first.json("policy list"), second.json("policy list"));
    for command in ["policy list", "policy show imported --operator"] {
        assert_has(&second.ok(command), &["queue types: quorum"]);
    }
    second.ok("queue declare jobs");
    assert_eq!(second.json("queue show jobs")["policy"], "own");
}
