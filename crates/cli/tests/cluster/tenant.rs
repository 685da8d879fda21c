//! `tanda tenant` on three nodes, with queues in several groups.

use std::collections::BTreeSet;

use serde_json::Value;
use tanda_test_support::wait_for;

use super::{backup, harness::Cluster, status::get};

const QUEUES: [&str; 3] = ["a", "b", "c"];

fn wait_for_report(cluster: &Cluster, node: usize, tenant: &str, text: &str, count: usize) {
    wait_for(text, || {
        let shown = cluster.node(node).run(&format!("tenant show {tenant}"));
        let is_complete = shown.code == 0 && !shown.err.contains("partial");
        (is_complete && shown.out.matches(text).count() == count).then_some(())
    });
}

#[test]
fn every_node_shows_a_tenant_and_removes_it_after_a_failover() {
    let mut cluster = Cluster::start();
    backup::wait_until_settled(cluster.node(0), 3);
    for queue in QUEUES {
        for line in [
            "queue create Q --if-absent --max-attempts 1 --tenant-header tenant",
            "send Q dead --header tenant=acme --idempotency-key dead-Q",
            "consume Q --count 1 --exec false",
            "send Q waits --header tenant=acme --idempotency-key waits",
            "send Q stays --header tenant=globex --idempotency-key stays",
            "schedule set Q yearly --cron @yearly --header tenant=acme",
        ] {
            cluster.retry(0, &line.replace('Q', queue));
        }
    }
    let placed = wait_for("the groups", || {
        get(cluster.node(0), "/api/tanda/cluster/queues")
    });
    let placed: Value = serde_json::from_str(&placed).unwrap();
    let groups = placed["queues"].as_array().unwrap().iter();
    let groups: BTreeSet<_> = groups.map(|it| it["group"].as_u64()).collect();
    assert!(groups.len() > 1, "{placed}");
    for (node, queue) in QUEUES.iter().enumerate() {
        let all = "3 jobs waiting, 0 in flight, 3 dead letters and 3 schedules";
        wait_for_report(&cluster, node, "acme", all, 1);
        let job = cluster.retry(
            node,
            &format!("tenant show acme --idempotency-key dead-{queue}"),
        );
        assert!(job.contains(&format!("{queue}.dlq")), "{job}");
    }
    for tenant in ["acme", "globex"] {
        cluster.retry(1, &format!("tenant pause {tenant}"));
    }

    let leader = cluster.leader_of("a");
    let other = (leader + 1) % 3;
    cluster.kill(leader);
    cluster.retry(other, "tenant remove acme --yes");
    wait_for_report(&cluster, other, "acme", "\n", 1);
    wait_for_report(&cluster, other, "globex", "The tenant was paused", 3);
    cluster.retry(other, "tenant resume globex");
    wait_for_report(&cluster, other, "globex", "paused", 0);
    wait_for_report(&cluster, other, "globex", "3 jobs waiting", 1);
    cluster.retry(
        other,
        "send a again --header tenant=acme --idempotency-key dead-a",
    );
    wait_for_report(&cluster, other, "acme", "has 1 job waiting, ", 1);
    cluster.assert_no_bug_logged();
}
