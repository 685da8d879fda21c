//! A rolling change of the option `compatibility`.

use tanda_test_support::wait_for;

use super::harness::Cluster;

const WARNING: &str = "the nodes differ in the option compatibility";

#[test]
fn nodes_warn_until_all_have_the_same_compatibility() {
    let mut cluster = Cluster::start();
    cluster.retry(0, "queue declare orders");
    for index in cluster.indexes() {
        assert!(cluster.terminate(index).success());
        cluster.start_node(index, &["--compatibility", "rabbitmq-4.3"]);
        cluster.wait_until_formed();
        cluster.retry(index, "send orders hello");
        wait_for("the warning to begin or end", || {
            let health = cluster.node(0).run("health");
            (health.code == 0 && health.err.contains(WARNING) == (index < 2)).then_some(())
        });
    }
    cluster.wait_for_log(0, WARNING);
    // RabbitMQ's response would say only "Not Found".
    let missing = cluster.node(0).run("user show nobody").err;
    assert!(missing.contains("nobody"), "{missing}");
}
