//! Rotation of the cluster secret.

use tanda_test_support::wait_for;

use super::harness::{Cluster, SECRET};

const NEW: &str = "the-next-secret-of-the-cluster-under-test";

#[test]
fn the_secret_changes_one_node_at_a_time() {
    let mut cluster = Cluster::start();
    cluster.retry(0, "queue declare orders");
    for text in [format!("{SECRET}\n{NEW}\n"), format!("{NEW}\n")] {
        cluster.file("secret", &text);
        for index in cluster.indexes() {
            assert!(cluster.terminate(index).success());
            // A confirm needs both other nodes, whose files may differ.
            cluster.retry((index + 1) % 3, "send orders hello");
            cluster.start_all();
        }
    }
    cluster.kill(2);
    cluster.file("secret", SECRET);
    let logged = cluster.log(2).len();
    cluster.start_node(2, &[]);
    wait_for("the old secret to be refused", || {
        cluster.log(2)[logged..]
            .lines()
            .any(|it| it.contains("cannot connect") && it.contains("different secrets"))
            .then_some(())
    });
    for log in cluster.indexes().map(|it| cluster.log(it)) {
        assert!(log.contains("has two secrets"), "{log}");
        assert!(!log.contains(SECRET) && !log.contains(NEW));
    }
}
