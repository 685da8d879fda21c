//! Queue settings as flags.

use std::io::Write;

use serde_json::json;
use tanda_test_support::TempDir;

use super::{
    broker::{Broker, run, tanda},
    other_broker::serve,
};

#[test]
fn each_value_is_shown_with_its_source() {
    let broker = Broker::start();
    broker.ok("vhost create shop");
    let ok = |line: &str| broker.ok(&format!("{line} --vhost shop"));
    ok("queue create q --message-ttl 1h --max-length 9 --expires 1d --throttle api=5/1s");
    ok("queue update q --unset expires --max-length-bytes 1KiB");
    ok("policy create p ^q$ --apply-to fila_queues --message-ttl 5m");
    ok("policy create cap ^q$ --operator --max-length 3");
    let text = ok("queue show q")
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    for row in [
        "queue-type fila",
        "message-ttl 5m policy p (queue: 1h)",
        "max-length 3 operator policy cap",
        "max-length-bytes 1,024 queue",
        "max-attempts 3 default",
    ] {
        assert!(text.contains(row), "{row}: {text}");
    }
    let expires = &broker.json("queue show q --vhost shop")["settings"]["expires"];
    assert_eq!(
        *expires,
        json!({"value": null, "source": "default", "pending": false, "replaced": [86_400_000]})
    );
    assert!(ok("throttle list").contains("5 in 1s"));
    assert_eq!(broker.json("throttle list --vhost /"), json!([]));
    for line in [
        "throttle list",
        "queue create q",
        "queue update q --max-attempts 1",
        "config delete a",
    ] {
        assert_eq!(
            broker.run(&format!("{line} --vhost none")).code,
            3,
            "{line}"
        );
    }
}

#[test]
fn a_command_warns_if_the_queue_will_discard_messages() {
    let broker = Broker::start();
    let discards = "discards a job after 2 failed attempts";
    for (line, warning) in [
        ("queue create a --type classic --max-attempts 2", discards),
        ("queue declare b --arg x-max-attempts=2", discards),
        ("queue create q --max-attempts 2", ""),
        ("queue update a --dead-letter-queue typo", "does not exist"),
        ("send q 1 2 3", ""),
        ("queue update q --message-ttl 1d", ""),
        ("queue update q --ordering queue", "pending"),
        ("queue update q --dead-letter-queue false --yes", discards),
        ("queue update q --max-attempts unlimited", ""),
        (
            "queue update q --message-ttl 1h --yes",
            "older than 1h; they are discarded",
        ),
        (
            "queue update q --max-length 1 --yes",
            "up to 2 jobs at once: max-length",
        ),
        ("policy set p ^q$ --max-attempts 2 --yes", discards),
        ("queue update q --tenant-header a", "only to new jobs"),
        ("policy set p ^q$ --tenant-header a", "only to new jobs"),
    ] {
        let ran = broker.run(line);
        assert_eq!(
            (ran.code, ran.err.is_empty()),
            (0, warning.is_empty()),
            "{line}: {ran:?}"
        );
        assert!(ran.err.contains(warning), "{line}: {ran:?}");
    }
}

#[test]
fn earlier_names_of_flags_and_zero_values_are_accepted() {
    let (broker, directory) = (Broker::start(), TempDir::new());
    directory.write("a", "function on_enqueue() end function on_failure() end");
    for line in [
        "create q --visibility-timeout 7s --ordering-key header:a,fairness-key \
         --missing-ordering-key unordered --dedup-key headers --dedup-window 1h \
         --max-attempts 7 --backoff fixed --backoff-initial 2s --backoff-max 9s \
         --durability fast --reclaim-grace 0 --on-enqueue a --script-failure park \
         --park-dead-letter-after 4",
        "create q --if-absent",
        "update q --max-attempts 0 --visibility-timeout 0s --remove-on-enqueue \
         --on-failure a --unset backoff --durability committed --reclaim-grace 3s",
    ] {
        let mut command = broker.command(&format!("queue {line}"));
        command.current_dir(directory.path());
        let ran = run(command, b"");
        assert_eq!(ran.code, 0, "{line}: {ran:?}");
    }
    let settings = &broker.json("queue show q")["settings"];
    assert_eq!(settings["max-attempts"]["value"], 3);
    assert_eq!(settings["retry-max-ms"]["value"], 9000);
}

#[test]
fn a_broker_that_lacks_a_route_is_to_be_upgraded_or_finalized() {
    let no_route = json!({"code": "not_found", "hint": tanda_api::NO_ROUTE});
    for (status, error, advice) in [
        (404, no_route, "upgrade it, and in a cluster run"),
        (405, json!({"code": "method_not_allowed"}), "upgrade it"),
        (401, json!({"code": "unauthorized"}), "API key"),
    ] {
        let response = format!("HTTP/1.1 {status} No\r\n\r\n{}", json!({"error": error}));
        let http = serve(move |mut client, _| client.write_all(response.as_bytes()));
        for line in [
            "queue create q",
            "queue update q --max-attempts 1",
            "queue list",
            "queue delete q --yes",
            "redrive q",
            "key list",
            "config delete a",
        ] {
            let mut command = tanda();
            command.args(line.split(' ')).args(["--url", &http]);
            let ran = run(command, b"");
            assert!(ran.code == 1 && ran.err.contains(advice), "{line}: {ran:?}");
        }
    }
}
