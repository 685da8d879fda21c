//! `tanda compact` on real files, with one shard, several shards and three nodes.

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
};

use tanda_test_support::{http, temp_path, wait_for};

use super::{backup::wait_until_settled, harness::Cluster};
use crate::cli::broker::Broker;

/// Leaves the word `secret` in the files, as a payload, a header, a tenant and a schedule.
fn store(node: &Broker) {
    for line in [
        "queue create kept",
        "queue create gone",
        "send kept first",
        "send gone --header name=secret-header --tenant secret-tenant secret-payload",
        "schedule set gone report --cron @yearly secret-schedule",
    ] {
        node.ok(line);
    }
}

fn remove(node: &Broker) {
    node.ok("send gone secret-payload");
    node.ok("queue purge gone --yes");
    node.ok("schedule delete gone report");
}

fn marked_files(data_dir: &Path) -> String {
    let mut grep = Command::new("grep");
    let output = grep
        .args(["-rlF", "secret-"])
        .arg(data_dir)
        .output()
        .unwrap();
    assert!(data_dir.join("identity").exists());
    String::from_utf8(output.stdout).unwrap()
}

fn compact_beside_traffic(node: &Broker) {
    let mut command = node.command("compact");
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut compact = command.spawn().unwrap();
    let mut expected = "first\n".to_owned();
    wait_for("the compaction", || {
        node.ok("send kept later");
        expected += "later\n";
        compact.try_wait().unwrap()
    });
    let output = compact.wait_with_output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let count = expected.lines().count();
    assert_eq!(
        node.ok(&format!("consume kept --ack --raw --count {count}")),
        expected
    );
}

#[test]
fn a_node_erases_what_has_gone_also_after_a_killed_compaction() {
    let mut node = Broker::start();
    store(&node);
    // This puts the live data in a cold file and in both snapshots.
    node.ok("compact");
    remove(&node);
    let files = marked_files(node.data_dir());
    for kind in [".seg", ".cold", "snapshot-a", "snapshot-b"] {
        assert!(files.contains(kind), "no {kind} in {files}");
    }
    let stage = |node: &Broker, method| {
        let response = http::send(
            node.address("http"),
            &format!("{method} /api/tanda/compaction"),
            "",
            "",
        );
        assert_eq!(response.status, 200, "{response:?}");
        response.json()["nodes"][0]["stage"].clone()
    };
    for earlier in [&["starting"][..], &["starting", "copying"]] {
        stage(&node, "POST");
        wait_for("the next stage", || {
            let stage = stage(&node, "GET");
            earlier.iter().all(|it| stage != *it).then_some(())
        });
        node.kill_and_restart();
        assert_eq!(stage(&node, "GET"), "not_started");
    }
    compact_beside_traffic(&node);
    assert_eq!(marked_files(node.data_dir()), "");
}

#[test]
fn the_command_names_the_node_and_says_what_to_do_after_a_crash() {
    let node = Broker::start_with(temp_path(), &["--reclaim-rate", "64KiB"]);
    node.ok("queue create kept");
    node.ok_with("send kept --quiet", &format!("{:050000}\n", 0).repeat(200));
    let mut compact = node
        .command("compact")
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(compact.stderr.take().unwrap()).lines();
    let progress = lines.next().unwrap().unwrap();
    assert!(progress.starts_with("tanda: node tanda: "), "{progress}");
    node.signal(rustix::process::Signal::KILL);
    let error = lines.last().unwrap().unwrap();
    assert!(error.ends_with("run the command again"), "{error}");
    assert_eq!(compact.wait().unwrap().code(), Some(1));
}

#[test]
fn a_node_with_several_shards_erases_what_has_gone() {
    let node = Broker::start_with(temp_path(), &["--shards", "2"]);
    wait_until_settled(&node, 2);
    store(&node);
    remove(&node);
    compact_beside_traffic(&node);
    assert_eq!(marked_files(node.data_dir()), "");
}

#[test]
fn every_node_erases_what_has_gone_and_a_missing_one_is_named() {
    let mut cluster = Cluster::start();
    wait_until_settled(cluster.node(0), 3);
    store(cluster.node(0));
    remove(cluster.node(0));
    assert_ne!(
        marked_files(&cluster.data_dir(cluster.leader_of("gone"))),
        ""
    );
    compact_beside_traffic(cluster.node(1));
    for index in cluster.indexes() {
        assert_eq!(marked_files(&cluster.data_dir(index)), "");
    }
    let (leader, follower) = (cluster.leader(), cluster.followers()[0]);
    let name = format!("tanda@{} did not answer", cluster.id(follower));
    cluster.kill(follower);
    let output = cluster.node(leader).run("compact");
    assert!(output.code == 1 && output.err.contains(&name), "{output:?}");
    cluster.assert_no_bug_logged();
}
