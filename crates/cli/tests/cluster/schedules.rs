//! Schedules and demand on three nodes, while leaders die and a queue moves.

use std::collections::BTreeSet;

use serde_json::Value;
use tanda_test_support::{http, wait_for};

use super::{backup, harness::Cluster, status::get};
use crate::cli::broker::Broker;

const QUEUE: &str = "/api/tanda/queues/q";

fn try_read(node: &Broker, path: &str) -> Option<Value> {
    Some(serde_json::from_str(&get(node, path)?).unwrap())
}

/// Waits for an occurrence after `time`. Meanwhile the demand is unknown, or counts the jobs.
fn next_occurrence(node: &Broker, time: u64) -> u64 {
    wait_for("an occurrence", || {
        let request = format!("GET {QUEUE}/demand");
        let response = http::try_send(node.address("http"), &request, "", "").ok()?;
        if response.status != 503 {
            let body: Value = serde_json::from_str(&response.text).unwrap();
            assert!(body["demand"].as_u64() >= Some(1), "{body}");
        }
        let schedule = try_read(node, &format!("{QUEUE}/schedules/tick"))?;
        schedule["last_time"].as_u64().filter(|it| *it > time)
    })
}

/// An application's list must not leave behind the schedule of a queue that it cannot reach.
fn assert_found_unless_unavailable(node: &Broker) {
    let request = "PUT /api/tanda/applications/shop/schedules";
    let body = r#"{"schedules":[],"dry_run":true}"#;
    if let Ok(response) = http::try_send(node.address("http"), request, "", body) {
        let is_found = response.text.contains(r#""deleted":["tick"]"#);
        assert!(is_found || response.status == 503, "{}", response.text);
    }
}

fn assert_stored_once(node: &Broker, seen: &[u64]) {
    let path = format!("{QUEUE}/messages?limit=1000");
    let page = wait_for("the messages", || try_read(node, &path));
    let mut times = BTreeSet::new();
    for message in &page["messages"].as_array().unwrap()[1..] {
        let time = message["headers"]["x-scheduled-at"].as_u64().unwrap();
        assert!(times.insert(time), "{time} was stored twice");
    }
    assert!(
        seen.iter().all(|it| times.contains(it)),
        "{seen:?} {times:?}"
    );
}

#[test]
fn an_occurrence_is_stored_once_and_demand_is_never_zero() {
    let mut cluster = Cluster::start();
    backup::wait_until_settled(cluster.node(0), 3);
    for line in [
        "queue create q",
        "send q job",
        "schedule set q tick --every 1s --header tanda-application=shop",
    ] {
        cluster.retry(0, line);
    }
    let mut seen = vec![next_occurrence(cluster.node(0), 0)];
    for round in 0..5 {
        let leader = cluster.leader_of("q");
        let other = (leader + 1) % 3;
        cluster.kill(leader);
        assert_found_unless_unavailable(cluster.node(other));
        // An export fails, or is complete.
        if let Some(export) = try_read(cluster.node(other), "/api/definitions") {
            assert_eq!(export["tanda_schedules"][0]["name"], "tick");
        }
        seen.push(next_occurrence(cluster.node(other), seen[seen.len() - 1]));
        cluster.start_all();
        if round == 2 {
            let target = cluster.id((cluster.leader_of("q") + 1) % 3);
            std::thread::scope(|scope| {
                let mover =
                    scope.spawn(|| cluster.retry(other, &format!("cluster move q {target}")));
                while !mover.is_finished() {
                    assert_found_unless_unavailable(cluster.node(other));
                    next_occurrence(cluster.node(other), 0);
                }
            });
            seen.push(next_occurrence(cluster.node(other), seen[seen.len() - 1]));
        }
    }
    assert_stored_once(cluster.node(0), &seen);
    let export = wait_for("an export", || {
        try_read(cluster.node(0), "/api/definitions")
    });
    assert_eq!(export["tanda_schedules"][0]["every_ms"], 1000);

    backup::wait_until_settled(cluster.node(0), 3);
    let restored = backup::back_up_and_restore(cluster.node(0));
    let last = next_occurrence(&restored, 0);
    seen.push(next_occurrence(&restored, last));
    assert_stored_once(&restored, &seen);
    cluster.assert_no_bug_logged();
}
