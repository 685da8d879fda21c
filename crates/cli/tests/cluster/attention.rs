//! Every node follows a queue whose samples do not change.

use serde_json::Value;
use tanda_test_support::wait_for;

use super::{harness::Cluster, status::get};

/// Waits until each running node has a complete and current list with only these causes.
#[track_caller]
fn wait_for_causes(cluster: &Cluster, expected: &[&str]) {
    for index in cluster.running() {
        wait_for(&format!("{expected:?} on node {index}"), || {
            let body = get(cluster.node(index), "/api/tanda/attention")?;
            let list: Value = serde_json::from_str(&body).unwrap();
            let queues = list["items"].as_array().unwrap().iter();
            let causes: Vec<_> = queues.map(|it| it["code"].as_str().unwrap()).collect();
            (causes == expected && list["warnings"] == serde_json::json!([])).then_some(())
        });
    }
}

#[test]
fn a_stuck_queue_stays_listed_across_a_move_and_a_failover() {
    let mut cluster = Cluster::new(3);
    cluster.options = vec!["--attention-threshold=400ms".to_owned()];
    cluster.start_all();
    cluster.retry(0, "queue create jobs");
    cluster.retry(0, "send jobs hello");
    wait_for_causes(&cluster, &["no_consumer"]);

    let target = (cluster.leader_of("jobs") + 1) % 3;
    cluster.retry(0, &format!("cluster move jobs {}", cluster.id(target)));
    cluster.retry(0, "queue pause jobs");
    wait_for_causes(&cluster, &["paused"]);

    cluster.kill(target);
    let other = (target + 1) % 3;
    cluster.retry(other, "queue resume jobs");
    wait_for_causes(&cluster, &["no_consumer"]);
    cluster.retry(other, "queue delete jobs --yes");
    wait_for_causes(&cluster, &[]);
}
