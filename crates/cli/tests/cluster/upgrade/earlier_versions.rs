//! The three directories of each release, from `fixtures/cluster.sh`. The node at index 2 lacks
//! everything with the suffix `late`.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::SystemTime,
};

use serde_json::Value;
use tanda_model::{CLUSTER_VERSION, CLUSTER_VERSION_MIN};
use tanda_test_support::wait_for;

use super::{FINALIZE, Release};
use crate::cluster::{harness::Cluster, status::get};

#[test]
fn a_stopped_cluster_of_each_release_opens_whole_and_a_late_node_catches_up() {
    for version in 1..=CLUSTER_VERSION {
        println!("cluster version {version}");
        let opened = version.max(CLUSTER_VERSION_MIN);
        let mut cluster = Cluster::of_fixture(version);
        // The late node either has all data or lacks some.
        let late = 1 + usize::from(version % 2);
        for index in [0, 3 - late] {
            cluster.start_node(index, &[]);
        }
        assert_whole(&cluster, 0, opened);

        cluster.start_all();
        assert_whole(&cluster, late, opened);
        cluster.retry(late, FINALIZE);
        cluster.kill(0);
        assert_whole(&cluster, late, CLUSTER_VERSION);
        cluster.assert_no_bug_logged();
    }
}

#[test]
#[ignore = "needs the previous release; run `make test-upgrade`"]
fn a_cluster_that_runs_unfinalized_leaves_a_new_node_unchanged() {
    for finalizes in [true, false] {
        let mut cluster = Cluster::of_fixture(CLUSTER_VERSION_MIN - 1);
        cluster.program = Release::Previous.program();
        cluster.start_all();
        assert!(cluster.terminate(0).success());

        let before = files(&cluster.data_dir(0));
        cluster.program = Release::Current.program();
        let mut command = cluster.logged_command(0);
        let mut node = command.stdout(Stdio::null()).spawn().unwrap();
        cluster.wait_for_log(0, "or stop all nodes and start this release on each");
        assert!(node.try_wait().unwrap().is_none());
        node.kill().and_then(|()| node.wait()).unwrap();
        assert_eq!(files(&cluster.data_dir(0)), before);

        if finalizes {
            cluster.program = Release::Previous.program();
            cluster.start_all();
            cluster.retry(0, FINALIZE);
            assert_whole(&cluster, 0, CLUSTER_VERSION_MIN);
        }
        let stopped = if finalizes { 0..1 } else { 1..3 };
        stopped.for_each(|index| assert!(cluster.terminate(index).success()));
        cluster.program = Release::Current.program();
        cluster.start_all();
        assert_whole(&cluster, 0, CLUSTER_VERSION_MIN);
    }
}

fn assert_whole(cluster: &Cluster, index: usize, version: u16) {
    wait_for("the version", || {
        let status = cluster.status(index)?;
        (status.is_current && status.version == u64::from(version)).then_some(())
    });
    let json = |path: &str| -> Value {
        serde_json::from_str(&wait_for(path, || get(cluster.node(index), path))).unwrap()
    };
    let sent = ["keyed".to_owned()].into_iter();
    let sent: Vec<_> = sent.chain((1..=20).map(|it| it.to_string())).collect();
    for suffix in ["early", "late"] {
        for queue in ["a", "b", "c"].map(|it| format!("{it}-{suffix}")) {
            // This is a duplicate.
            cluster.retry(index, &format!("send {queue} again --idempotency-key key"));
            let payloads = |queue: &str| {
                let page = json(&format!("/api/tanda/queues/{queue}/messages?limit=100"));
                let all = page["messages"].as_array().unwrap().iter();
                Vec::from_iter(all.map(|it| it["payload"].as_str().unwrap().to_owned()))
            };
            assert_eq!(payloads(&queue), sent, "{queue}");
            assert_eq!(payloads(&format!("{queue}.dlq")), ["failed"], "{queue}");
        }
        let declared = json(&format!("/api/queues/%2F/declared-{suffix}"));
        assert_eq!(declared["type"], "quorum");
        assert_eq!(declared["policy"], suffix);
        let bindings = json(&format!(
            "/api/bindings/%2F/e/amq.direct/q/declared-{suffix}"
        ));
        assert_eq!(bindings[0]["routing_key"], suffix);
        assert_eq!(
            json(&format!("/api/users/{suffix}"))["tags"][0],
            "monitoring"
        );
    }
}

/// Everything below a directory, with the time of its last change.
fn files(path: &Path) -> BTreeMap<PathBuf, SystemTime> {
    let changed = fs::metadata(path).unwrap().modified().unwrap();
    let entries = fs::read_dir(path).into_iter().flatten();
    let below = entries.flat_map(|it| files(&it.unwrap().path()));
    below.chain([(path.to_owned(), changed)]).collect()
}
