//! Pauses and in-flight limits.

use super::{Broker, consume, finding, follow_advice, peer};

fn codes(broker: &Broker, arguments: &str) -> Vec<String> {
    let explained = broker.json(&format!("queue explain {arguments}"));
    let all = explained["findings"].as_array().unwrap().iter();
    all.map(|it| it["code"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn a_pause_is_the_only_finding_and_its_advice_ends_it() {
    let broker = Broker::start();
    let key = "--tenant=-a'`false`";
    for (queue, flag) in [("whole", "--for=1h"), ("key", key)] {
        broker.ok(&format!("queue create {queue}"));
        broker.ok(&format!("queue pause {queue} {flag}"));
        assert_eq!(codes(&broker, queue), ["paused"]);
        let id = broker.ok(&format!("send {queue} {key} x"));
        assert_eq!(codes(&broker, queue), ["paused"]);
        let mut peer = peer(&broker);
        consume(&mut peer, queue, "worker");
        tanda_test_support::wait_until(|| {
            broker.json(&format!("queue show {queue}"))["counts"]["active_consumers"] == 1
        });
        assert_eq!(codes(&broker, queue), ["paused"]);
        assert_eq!(
            codes(&broker, &format!("{queue} {}", id.trim())),
            ["paused", "message_ready"]
        );
        let found = finding(&broker, queue, "paused", &["1 job waiting"]);
        assert_eq!(found["ends_at_ms"].is_u64(), queue == "whole");
        follow_advice(&broker, &found);
        finding(&broker, queue, "in_flight", &["\"worker\""]);
    }
}

#[test]
fn a_message_that_is_not_ready_names_the_pause_of_its_own_key_once() {
    let broker = Broker::start();
    broker.ok("queue create q --ordering-key header:group");
    broker.ok("queue pause q --tenant a");
    for (flags, pauses) in [
        ("a --header group=1 --delay 1h", 1),
        ("b --header group=2 --delay 1h", 0),
        ("a --header group=2", 1),
        ("a --header group=3", 1),
        ("a --header group=3", 1),
    ] {
        let id = broker.ok(&format!("send q x --tenant {flags}"));
        let codes = codes(&broker, &format!("q {id}"));
        assert_eq!(
            codes.iter().filter(|it| *it == "paused").count(),
            pauses,
            "{flags}: {codes:?}"
        );
    }
}

#[test]
fn each_limit_is_named_instead_of_the_consumers() {
    let (broker, long) = (Broker::start(), "k".repeat(256));
    let mut peer = peer(&broker);
    for (queue, setting, key, text) in [
        ("all", "max-in-flight 1", "a", "max-in-flight of 1"),
        (
            "each",
            "max-in-flight-per-key 1",
            "a",
            "--max-in-flight-per-key",
        ),
        ("long", "max-in-flight-per-key 1", &long, "Some tenants"),
        (
            "one",
            "max-in-flight-per-key 5",
            "own",
            "\"own\" has reached its limit of 1",
        ),
    ] {
        broker.ok(&format!("queue create {queue} --{setting}"));
        broker.ok(&format!("queue limit {queue} --tenant own 1"));
        let ids = broker.ok(&format!("send {queue} --tenant {key} x y"));
        consume(&mut peer, queue, queue);
        finding(&broker, queue, "in_flight_limit", &[text]);
        assert_eq!(codes(&broker, queue), ["in_flight_limit", "in_flight"]);
        let message = format!("{queue} {}", ids.lines().last().unwrap());
        assert_eq!(
            codes(&broker, &message),
            ["in_flight_limit", "message_ready"]
        );
        assert_eq!(
            broker.json(&format!("queue show {queue}"))["controls"]["messages_held"],
            1
        );
    }
    follow_advice(&broker, &finding(&broker, "one", "in_flight_limit", &[]));
    finding(&broker, "one", "in_flight", &["hold 2 jobs"]);
}
