//! Quotas and the limit per fairness key through the CLI.

use serde_json::json;

use crate::cli::broker::Broker;

#[test]
fn a_quota_is_set_survives_a_kill_and_is_cleared() {
    let mut broker = Broker::start();
    broker.ok("queue create jobs");
    broker.ok("send jobs a");
    broker.ok("quota set vhost / --max-queues 1 --max-stored-bytes 1KiB");
    broker.kill_and_restart();
    let refused = broker.run("queue create more");
    assert!(refused.err.contains("(1) is reached"), "{}", refused.err);
    let queues = json!({"name": "max-queues", "limit": 1, "used": 1, "refusals": 1});
    assert_eq!(broker.json("quota list")[0]["limits"][2], queues);
    let bytes = &broker.json("quota delete vhost / max-queues")["limits"][3];
    assert_eq!((&bytes["limit"], &bytes["used"]), (&json!(1024), &json!(7)));
    broker.ok("queue create more");
    broker.ok("quota delete vhost /");
    assert_eq!(broker.json("quota list"), json!([]));
}

#[test]
fn a_policy_limits_each_key_of_a_fila_queue() {
    let broker = Broker::start();
    broker.ok("queue create jobs");
    broker.ok("policy set fair ^jobs$ --max-length-per-key 1");
    assert_ne!(broker.run("send jobs --tenant big a b").code, 0);
    broker.ok("send jobs --tenant small a");
    let explanation = broker.ok("queue explain jobs");
    assert!(
        explanation.contains("Tenant \"big\" has 1 job"),
        "{explanation}"
    );
}
