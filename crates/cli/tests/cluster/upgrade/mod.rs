//! `make test-upgrade`: three nodes under load go from the previous release to this build, back,
//! forward again and through `finalize`.
#![expect(clippy::print_stdout, reason = "a long test reports its progress")]

mod earlier_versions;
mod recording;
mod requests;
mod tap;
#[path = "../../../../runtime/src/cluster/link/tls.rs"]
mod tls;
mod tracking;

use std::{collections::BTreeSet, env, path::PathBuf, time::Duration};

use serde_json::Value;
use tanda_model::CLUSTER_VERSION;
use tanda_test_support::{PATIENCE, amqp::AmqpPeer, wait_for};

use super::{chaos::Load, harness::Cluster, status::get, traffic::Traffic};
use crate::cli::broker::TANDA;

const FINALIZE: &str = "cluster finalize --yes";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Release {
    Previous,
    Current,
}

struct Upgrade {
    load: Load,
    traffic: Traffic,
    cluster: Cluster,
    releases: [Release; 3],
    is_finalized: bool,
    /// The bodies in the queue `kept`, which has no consumer until the end.
    kept: BTreeSet<String>,
}

#[test]
#[ignore = "needs the previous release; run `make test-upgrade`"]
fn a_cluster_upgrades_returns_and_finalizes_under_load() {
    let mut upgrade = Upgrade::start();
    let version = upgrade.version(0);
    let has_new_version = upgrade.can_finalize();
    assert!(
        requests::NEW.is_empty() || has_new_version,
        "only a new cluster version adds requests"
    );
    upgrade.check_work();
    for release in [Release::Current, Release::Previous, Release::Current] {
        for index in 0..3 {
            upgrade.restart(index, release);
            upgrade.check_each_leader();
            assert_eq!(upgrade.version(index), version);
        }
    }
    if has_new_version {
        upgrade.check_finalize_needs_all_nodes();
    }
    print!("{}", upgrade.cluster.retry(1, FINALIZE));
    for index in 0..3 {
        wait_for("the newest version", || {
            (upgrade.version(index) == u64::from(CLUSTER_VERSION)).then_some(())
        });
    }
    upgrade.is_finalized = true;
    upgrade.check_work();
    for index in 0..3 {
        upgrade.stop(index);
        if has_new_version {
            upgrade.assert_previous_release_refuses(index);
        }
        upgrade.resume(index, Release::Current);
    }
    upgrade.check_work();
    upgrade.check_nothing_is_lost();
}

impl Release {
    fn program(self) -> PathBuf {
        match self {
            Self::Current => {
                env::var_os("TANDA_BROKER").map_or_else(|| TANDA.into(), PathBuf::from)
            }
            Self::Previous => env::var_os("TANDA_PREVIOUS")
                .expect("set TANDA_PREVIOUS to the binary of the previous release")
                .into(),
        }
    }
}

impl Upgrade {
    fn start() -> Self {
        let mut cluster = Cluster::new(3);
        cluster.program = Release::Previous.program();
        // Each release must read the other's snapshots.
        cluster.options = vec!["--snapshot-bytes=1MiB".to_owned()];
        cluster.start_all();
        cluster.retry(0, "queue declare kept");
        requests::create_queue(&cluster);
        Self {
            // The previous release is built without optimization.
            load: Load::start(&cluster, Duration::from_millis(250)),
            traffic: Traffic::start(&cluster, 200),
            cluster,
            releases: [Release::Previous; 3],
            is_finalized: false,
            kept: BTreeSet::new(),
        }
    }

    fn restart(&mut self, index: usize, release: Release) {
        self.stop(index);
        self.resume(index, release);
    }

    fn stop(&mut self, index: usize) {
        assert!(self.cluster.terminate(index).success());
        self.wait_for_progress();
    }

    fn resume(&mut self, index: usize, release: Release) {
        self.releases[index] = release;
        println!("{:?}", self.releases);
        self.cluster.program = release.program();
        self.cluster.start_all();
    }

    /// Checks the work with the leaders as they are. In a mixed cluster, each release then leads
    /// all groups, while the other's nodes are drained.
    fn check_each_leader(&mut self) {
        self.check_work();
        if self.releases == [self.releases[0]; 3] {
            return;
        }
        for leading in [Release::Previous, Release::Current] {
            let others = (0..3).filter(|it| self.releases[*it] != leading);
            let drained: Vec<_> = others.map(|it| self.cluster.id(it)).collect();
            for id in &drained {
                self.cluster.retry(0, &format!("cluster drain {id}"));
            }
            wait_for("the leaders to leave the drained nodes", || {
                let status = self.status(0);
                let mut groups = status["groups"].as_array()?.iter().chain([&status]);
                let has_left = |it: &Value| {
                    it["leader"]
                        .as_u64()
                        .is_some_and(|id| !drained.contains(&id))
                };
                groups.all(has_left).then_some(())
            });
            println!("  {leading:?} leads");
            self.check_work();
            if self.can_finalize() {
                self.assert_finalize_is_refused("upgrade it first");
            }
            for id in &drained {
                self.cluster
                    .retry(0, &format!("cluster drain {id} --cancel"));
            }
        }
        self.cluster.wait_until_formed();
    }

    /// Every node serves its clients, changes definitions and answers the management API.
    fn check_work(&mut self) {
        self.wait_for_progress();
        for index in 0..3 {
            let name = format!("kept-{}", self.kept.len());
            self.cluster.retry(
                index,
                &format!("exchange bind amq.direct kept --routing-key {name}"),
            );
            self.cluster.retry(index, &format!("send kept {name}"));
            self.kept.insert(name);
            requests::assert_old_ones_work(&self.cluster, index);
            if self.is_finalized {
                requests::assert_new_ones_work(self.cluster.node(index));
            } else if self.releases[index] == Release::Current {
                requests::assert_new_ones_are_refused(self.cluster.node(index));
            }
            tracking::check(self.cluster.node(index), self.is_finalized);
            for path in [
                "/api/overview",
                "/api/queues",
                "/api/connections",
                "/api/consumers",
                "/api/definitions",
                "/api/tanda/throttles",
                "/api/tanda/queues/kept/explain",
                "/api/tanda/queues/kept/messages",
                "/metrics",
                "/readyz",
            ] {
                wait_for(path, || get(self.cluster.node(index), path));
            }
        }
    }

    fn wait_for_progress(&mut self) {
        self.load.update_addresses(&self.cluster);
        self.traffic.update_addresses(&self.cluster);
        self.load.wait_for_confirms();
        self.traffic.wait_for_progress();
    }

    /// Whether this build has a newer cluster version than the cluster.
    fn can_finalize(&self) -> bool {
        self.version(0) < u64::from(CLUSTER_VERSION)
    }

    fn check_finalize_needs_all_nodes(&mut self) {
        self.stop(2);
        for index in 0..2 {
            wait_for("the stopped node to count as unreachable", || {
                (self.cluster.status(index)?.reachable.len() == 2).then_some(())
            });
        }
        self.assert_finalize_is_refused("is unreachable");
        self.resume(2, Release::Current);
    }

    fn assert_finalize_is_refused(&self, reason: &str) {
        for index in self.cluster.running() {
            wait_for(reason, || {
                let ran = self.cluster.node(index).run(FINALIZE);
                assert_ne!(ran.code, 0, "{ran:?}");
                ran.err.contains(reason).then_some(())
            });
        }
    }

    fn assert_previous_release_refuses(&mut self, index: usize) {
        self.cluster.program = Release::Previous.program();
        let mut command = tokio::process::Command::from(self.cluster.command(index));
        command.kill_on_drop(true);
        let exit = async { tokio::time::timeout(PATIENCE, command.output()).await };
        let output = tokio::runtime::Runtime::new().unwrap().block_on(exit);
        let output = output.expect("the previous release runs").unwrap();
        let error = String::from_utf8_lossy(&output.stderr);

        assert!(
            !output.status.success() && error.contains("of another version"),
            "{error}"
        );
    }

    fn check_nothing_is_lost(mut self) {
        let node = self.cluster.node(0);
        let bindings = wait_for("the bindings", || get(node, "/api/bindings"));
        for name in &self.kept {
            assert!(bindings.contains(&format!("{name:?}")), "{name} is unbound");
        }
        let mut peer = AmqpPeer::open(&node.address("amqp"), "guest", "guest").unwrap();
        peer.consume("kept", false).unwrap();
        while !self.kept.is_empty() {
            self.kept.remove(&peer.delivery().unwrap().body);
        }
        println!("{}", self.load.check(&self.cluster));
        println!("{}", self.traffic.check(&self.cluster));
        self.cluster.assert_no_bug_logged();
    }

    fn version(&self, index: usize) -> u64 {
        wait_for("the status", || self.cluster.status(index)).version
    }

    fn status(&self, index: usize) -> Value {
        let node = self.cluster.node(index);
        serde_json::from_str(&wait_for("the status", || get(node, "/api/tanda/cluster"))).unwrap()
    }
}
