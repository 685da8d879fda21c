//! Findings about messages that wait, or that never enter the queue.

use tanda_test_support::temp_path;
use tanda_wire::amqp::Value as Field;

use super::{Broker, consume, declare, file, finding, follow_advice, peer};

#[test]
fn an_ordering_group_is_named_with_its_key_and_holder() {
    let broker = Broker::start();
    broker.ok("queue create q --ordering-key header:account,fairness-key");
    let ids = broker.ok("send q --header account=a7 --tenant eu a b c");
    let ids: Vec<_> = ids.lines().collect();
    let mut peer = peer(&broker);
    consume(&mut peer, "q", "holder");
    let key = r#"header "account" = "a7", tenant = "eu""#;
    let head = format!("{} is in flight to consumer \"holder\"", ids[0]);
    let found = finding(&broker, "q", "ordering_group", &[key, &head, "2 jobs"]);
    assert_eq!(found["object"]["name"], key);
    finding(
        &broker,
        &format!("q {}", ids[2]),
        "ordering_group",
        &[key, &head],
    );
}

#[test]
fn delays_and_throttles_say_when_they_end() {
    let broker = Broker::start();
    broker.ok("queue create q");
    broker.ok("send q --delay 1h later");
    broker.ok("send q --header customer=acme a b c");
    let mut worker = broker.command("consume q --ack --throttle crm=1/1h;key=header:customer");
    let mut worker = worker.stdout(std::process::Stdio::null()).spawn().unwrap();
    let texts = [
        r#""crm" (at most 1 in 1h)"#,
        "2 jobs",
        r#""customer" = "acme""#,
    ];
    let throttled = finding(&broker, "q", "throttled", &texts);
    worker.kill().unwrap();
    worker.wait().unwrap();
    assert!(throttled["ends_at_ms"].is_u64(), "{throttled}");
    assert!(finding(&broker, "q", "delayed", &["1 job"])["ends_at_ms"].is_u64());
}

#[test]
fn the_cause_of_waiting_precedes_messages_in_flight() {
    let broker = Broker::start();
    broker.ok("queue create q --visibility-timeout 1h");
    broker.ok("send q a b");
    // The peek holds its one message while it waits for more.
    let mut worker = broker.command("consume q --wait 1h --throttle crm=1/1h");
    let mut worker = worker.stdout(std::process::Stdio::null()).spawn().unwrap();
    finding(&broker, "q", "in_flight", &[]);
    finding(&broker, "q", "throttled", &[]);
    let findings = broker.json("queue explain q")["findings"].take();
    worker.kill().unwrap();
    worker.wait().unwrap();
    assert_eq!(findings[0]["code"], "throttled");
}

#[test]
fn a_length_limit_is_reported_once_it_is_reached() {
    let broker = Broker::start();
    let mut peer = peer(&broker);
    declare(&mut peer, "count", &[("x-max-length", Field::I64(2))]);
    let rejects = ("x-overflow", Field::text("reject-publish"));
    declare(
        &mut peer,
        "size",
        &[("x-max-length-bytes", Field::I64(7)), rejects],
    );
    for (name, text) in [
        ("count", "2 jobs, and discards"),
        ("size", "7 bytes, and rejects"),
    ] {
        broker.ok(&format!("send {name} abc"));
        assert!(
            !broker
                .ok(&format!("queue explain {name}"))
                .contains("length_limit")
        );
        broker.ok(&format!("send {name} abc"));
        finding(&broker, name, "length_limit", &[text]);
    }
}

#[test]
fn an_alarm_comes_first() {
    let broker = Broker::start_with(temp_path(), &["--disk-alarm", "1024TiB"]);
    broker.ok("queue create q");
    let found = finding(&broker, "q", "publishers_blocked", &["disk alarm"]);
    assert_eq!(found["severity"], "critical");
    assert_eq!(broker.json("queue explain q")["findings"][0], found);
}

#[test]
fn unroutable_messages_are_reported_to_the_bound_queues_only() {
    let broker = Broker::start();
    broker.ok("queue create bound");
    broker.ok("queue create other");
    broker.ok("exchange bind amq.topic bound --routing-key order.*");
    broker.ok("exchange send amq.topic --routing-key orders.new --allow-unroutable a b");
    let found = finding(
        &broker,
        "bound",
        "unroutable",
        &["2 jobs", "\"orders.new\" (2)"],
    );
    follow_advice(&broker, &found);
    assert!(!broker.ok("queue explain other").contains("unroutable"));
}

#[test]
fn a_scripts_error_reaches_the_sender_and_the_operator() {
    let broker = Broker::start();
    let script = file(&broker, b"function on_enqueue(msg) error('no tenant') end");
    broker.ok(&format!("queue create q --on-enqueue {script}"));
    broker.ok("exchange bind amq.direct q");
    let amaquet = broker.address("amaquet");
    for (line, text) in [
        ("exchange send amq.direct x", "no tenant"),
        (
            &format!("amaquet --amaquet {amaquet} queue.push q x"),
            "no tenant",
        ),
        ("send q x", "tanda queue explain"),
    ] {
        let ran = broker.run(line);
        assert!(
            ran.out.contains(text) || ran.err.contains(text),
            "{line}: {ran:?}"
        );
    }
    follow_advice(
        &broker,
        &finding(&broker, "q", "script_error", &["no tenant"]),
    );
    broker.ok("queue update q --remove-on-enqueue");
    assert!(!broker.ok("queue explain q").contains("script_error"));

    broker.ok(&format!(
        "queue create p --on-enqueue {script} --script-failure park"
    ));
    broker.ok("send p x");
    finding(&broker, "p", "parked", &["parked 1 job", "no tenant"]);
}

#[test]
fn a_policy_key_is_pending_until_the_queue_is_empty() {
    let broker = Broker::start();
    declare(&mut peer(&broker), "q", &[]);
    broker.ok("send q x");
    broker.ok("policy set ordered ^q$ --ordering-key account");
    let found = finding(&broker, "q", "policy_pending", &["ordering-key", "emptied"]);
    assert_eq!(found["object"]["name"], "ordered");
    broker.ok("consume q --ack --count 1");
    assert!(!broker.ok("queue explain q").contains("policy_pending"));
}
