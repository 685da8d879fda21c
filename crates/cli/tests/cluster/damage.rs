//! Nodes whose files are damaged or lost.

use std::{fs, os::unix::fs::FileExt, path::Path};

use tanda_test_support::wait_for;

use super::harness::Cluster;
use crate::cli::broker::{run, tanda};

const BODY: &str = "the-body-that-the-test-damages";
/// The directory of the first data group, which node 0 leads, and which gets the first queue.
const GROUP: &str = "groups/1";

/// A cluster with the body in the logs of the meta group and a data group, but not at their end,
/// where damage looks like a crash.
fn with_messages() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.options = vec!["--memory-log-cache=1MiB".to_owned()];
    cluster.start_all();
    cluster.node(0).ok(&format!("exchange declare {BODY}"));
    cluster
        .node(0)
        .ok("queue create orders --visibility-timeout 2s");
    cluster.node(0).ok(&format!("send orders {BODY}"));
    for _ in 0..3 {
        cluster.node(0).ok("send orders later");
    }
    cluster
}

/// Waits until the node has stored the body, and changes one byte of it.
fn damage(data_dir: &Path) {
    let (path, at) = wait_for("the body on disk", || {
        let mut files = fs::read_dir(data_dir.join("shard-0")).unwrap();
        files.find_map(|file| {
            let (path, mut start) = (file.unwrap().path(), vec![0; 1 << 20]);
            fs::File::open(&path).ok()?.read_at(&mut start, 0).ok()?;
            let at = start
                .windows(BODY.len())
                .position(|it| it == BODY.as_bytes())?;
            Some((path, at as u64))
        })
    });
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(b"T", at).unwrap();
}

fn assert_delivers(cluster: &Cluster, index: usize) {
    let id = cluster.id(index);
    let node = cluster.node(index);
    wait_for("the move", || {
        (node.run(&format!("cluster move orders {id}")).code == 0).then_some(())
    });
    // An earlier consumer may still have the lease, so other messages may come first.
    wait_for("the body", || {
        node.ok("consume orders --ack --raw --count 1")
            .contains(BODY)
            .then_some(())
    });
}

#[test]
fn a_node_whose_log_is_damaged_or_lost_returns_as_a_new_node() {
    let mut cluster = with_messages();
    for is_lost in [false, true] {
        let (old, data_dir) = (cluster.id(0), cluster.data_dir(0));
        assert!(cluster.terminate(0).success());
        if is_lost {
            fs::remove_dir_all(data_dir.join("shard-0")).unwrap();
        } else {
            let verify = || {
                let mut command = tanda();
                command
                    .args(["repair", "verify", "--data-dir"])
                    .arg(&data_dir);
                run(command, b"").code
            };
            assert_eq!(verify(), 0);
            damage(&data_dir);
            assert_eq!(verify(), 1);
        }
        // The node remembers its peers, so it founds no cluster of its own.
        cluster.start_node(0, &["--cluster-join="]);
        cluster.wait_until_formed();
        assert_ne!(cluster.id(0), old);
        wait_for("the cleanup", || {
            (!data_dir.join("damaged").exists()).then_some(())
        });
    }
    assert_eq!(cluster.log(0).matches("data is damaged").count(), 1);
    assert_delivers(&cluster, 0);
}

#[test]
fn a_damaged_replica_of_a_data_group_is_copied_again() {
    let mut cluster = with_messages();
    let id = cluster.id(0);
    assert!(cluster.terminate(0).success());
    damage(&cluster.data_dir(0).join(GROUP));
    cluster.start_node(0, &[]);
    cluster.wait_for_log(0, "deleted this node's replica");
    cluster.wait_until_formed();
    assert_eq!(cluster.id(0), id);
    assert_delivers(&cluster, 0);
}

/// Pushes the body out of the cache of a node's log, damages it, and has a consumer ask for it.
fn damage_while_running(cluster: &Cluster, dir: &Path) {
    let lines = format!("{}\n", "x".repeat(100_000)).repeat(80);
    cluster.node(0).ok_with("send orders", &lines);
    damage(dir);
    let mut consume = tanda();
    let addresses = [1, 2].map(|index| cluster.node(index).address("fila"));
    consume.args([
        "consume",
        "orders",
        "--raw",
        "--count=1",
        "--throttle=t=100/1s",
        "--addr",
        &addresses.join(","),
    ]);
    let _consumer = std::thread::spawn(move || run(consume, b""));
}

#[test]
fn a_leader_that_finds_damage_in_its_data_group_replaces_that_replica() {
    let cluster = with_messages();
    assert_eq!(cluster.leader_of("orders"), 0);
    damage_while_running(&cluster, &cluster.data_dir(0).join(GROUP));
    cluster.wait_for_log(0, "deleted this node's replica");
    cluster.wait_until_formed();
    assert_delivers(&cluster, 0);
}

#[test]
fn a_meta_leader_that_finds_damage_is_rebuilt() {
    let mut cluster = Cluster::new(3);
    cluster.options = vec!["--memory-log-cache=1MiB".to_owned()];
    cluster.start_all();
    // The meta group holds the messages of a temporary queue.
    cluster.node(0).ok("queue declare orders --transient");
    cluster.node(0).ok(&format!("send orders {BODY}"));
    damage_while_running(&cluster, &cluster.data_dir(0));
    cluster.wait_for_log(0, "data is damaged");
    // The restarted server has other ports, which the harness learns only from a new process.
    cluster.wait_for_log(0, "has lost its data");
    cluster.kill(0);
    cluster.start_all();
    // The first consumer may hold the lease for 30 seconds.
    wait_for("the body", || {
        cluster
            .node(0)
            .ok("queue peek orders --limit 100")
            .contains(BODY)
            .then_some(())
    });
}

#[test]
fn one_node_continues_after_a_forced_recovery() {
    let mut cluster = with_messages();
    let (survivor, data_dir) = (cluster.id(0), cluster.data_dir(0));
    let recover = |flag: &str| {
        let mut command = tanda();
        command
            .args(["cluster", "force-recover", flag, "--data-dir"])
            .arg(&data_dir);
        run(command, b"")
    };
    assert!(recover("--yes").err.contains("stop it first"));
    cluster.kill(0);
    cluster.wipe(1);
    cluster.wipe(2);
    let planned = recover("--dry-run");
    assert!(
        planned.out.contains(&format!("({})", cluster.address(2))),
        "{planned:?}"
    );
    assert!(recover("--json").err.contains("without --yes"));
    assert_eq!(recover("--dry-run").out, planned.out);
    assert_eq!(recover("--yes").code, 0);
    cluster.start_all();
    assert_eq!(cluster.id(0), survivor);
    assert_delivers(&cluster, 2);
}
