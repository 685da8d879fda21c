//! Backups, salvage and forced recovery with queues in several data groups.

use std::{collections::BTreeMap, fs, path::Path};

use serde_json::Value;
use tanda_test_support::{temp_path, wait_for};

use super::{harness::Cluster, status::get};
use crate::cli::broker::{Broker, CommandOutput, run, tanda};

/// Each queue has over 1 MiB, so that a backup from another node has several parts.
const MESSAGES: usize = 300;

fn bodies(queue: &str) -> String {
    let line = |n| format!("{queue} {n:04096}\n");
    (0..MESSAGES).map(line).collect()
}

fn array(node: &Broker, path: &str, field: &str) -> Option<Vec<Value>> {
    let document: Value = serde_json::from_str(&get(node, path)?).unwrap();
    document[field].as_array().cloned()
}

/// Whether the plans are final. A further change of leader would cancel a backup.
fn is_balanced(groups: &[&Value]) -> bool {
    let mut loads = BTreeMap::<_, [usize; 2]>::new();
    for group in groups {
        for node in group["planned_replicas"].as_array().unwrap() {
            let [replicas, leaderships] = loads.entry(node.as_u64()).or_default();
            *replicas += 1;
            *leaderships += usize::from(*node == group["planned_leader"]);
        }
    }
    let mut all = loads.values();
    let first = all.next();
    all.all(|it| Some(it) == first)
}

pub(super) fn wait_until_settled(node: &Broker, groups: usize) {
    wait_for("the groups to settle", || {
        let all = array(node, "/api/tanda/cluster", "groups")?;
        let count = |it: &Value| it.as_array().unwrap().len();
        let is_settled = |it: &&Value| {
            it["id"] != 0
                && it["leader"] == it["planned_leader"]
                && count(&it["replicas"]) == count(&it["planned_replicas"])
        };
        let settled: Vec<_> = all.iter().filter(is_settled).collect();
        (settled.len() == groups && is_balanced(&settled)).then_some(())
    });
}

/// Fills one queue in each group, and returns the names with the groups.
fn fill(node: &Broker, groups: usize) -> Vec<(String, u64)> {
    wait_until_settled(node, groups);
    // A group gets no queues until its replicas vote.
    let (mut filled, mut number) = (BTreeMap::new(), 0);
    wait_for("a queue in each group", || {
        let name = format!("jobs{number:04}");
        number += 1;
        node.ok(&format!("queue create {name}"));
        let queues = array(node, "/api/tanda/cluster/queues", "queues")?;
        let group = queues.iter().find(|it| it["name"] == name)?["group"].as_u64()?;
        if group == 0 || filled.contains_key(&group) {
            node.ok(&format!("queue delete {name} --yes"));
        } else {
            node.ok_with(&format!("send {name}"), &bodies(&name));
            filled.insert(group, name);
        }
        (filled.len() == groups).then_some(())
    });
    filled
        .into_iter()
        .map(|(group, name)| (name, group))
        .collect()
}

fn depth(node: &Broker, queue: &str) -> Value {
    wait_for("a queue to answer", || {
        let ran = node.run(&format!("queue show {queue} --json"));
        let details: Value = serde_json::from_str(&ran.out).ok()?;
        (ran.code == 0).then(|| details["counts"]["depth"].clone())
    })
}

fn assert_whole(node: &Broker, queue: &str) {
    assert_eq!(depth(node, queue), MESSAGES, "{queue}");
    let all = node.ok(&format!("consume {queue} --ack --raw --count {MESSAGES}"));
    assert!(all == bodies(queue), "{queue} has other messages");
}

/// Runs a command that works on a data directory.
fn offline(line: &str, data_dir: &Path) -> CommandOutput {
    let mut command = tanda();
    command
        .args(line.split(' '))
        .arg("--data-dir")
        .arg(data_dir);
    run(command, b"")
}

fn succeed(line: &str, data_dir: &Path) -> String {
    let ran = offline(line, data_dir);
    assert_eq!(ran.code, 0, "{ran:?}");
    ran.out
}

pub(super) fn back_up_and_restore(node: &Broker) -> Broker {
    let (file, data_dir) = (temp_path(), temp_path());
    node.ok(&format!("backup {}", file.display()));
    succeed(&format!("restore {}", file.display()), &data_dir);
    fs::remove_file(file).unwrap();
    Broker::start_in(data_dir)
}

#[test]
fn a_backup_of_five_nodes_has_the_groups_that_its_node_lacks() {
    let cluster = Cluster::new(5).form();
    let queues = fill(cluster.node(0), 5);
    let lacks_a_group = |index: &usize| {
        let groups = fs::read_dir(cluster.data_dir(*index).join("groups"));
        groups.unwrap().count() < 5
    };
    let index = wait_for("a node without some group", || {
        cluster.indexes().find(lacks_a_group)
    });
    let restored = back_up_and_restore(cluster.node(index));
    restored.ok("queue create later");
    queues.iter().for_each(|it| assert_whole(&restored, &it.0));
}

#[test]
fn restored_queues_of_every_group_survive_the_loss_of_a_node() {
    let mut cluster = Cluster::start();
    let queues = fill(cluster.node(0), 3);
    let file = temp_path();
    cluster.retry(0, &format!("backup {}", file.display()));
    let restore = |name| format!("queue restore {name} --from {} --yes", file.display());
    for (name, _) in &queues {
        cluster.retry(0, &format!("queue purge {name} --yes"));
        cluster.retry(0, &restore(name));
    }
    cluster.kill(0);
    for (name, _) in &queues {
        let said = cluster.retry(1, &restore(name));
        assert!(said.contains("(300 still present"), "{said}");
        assert_whole(cluster.node(1), name);
    }
    fs::remove_file(file).unwrap();
}

#[test]
fn a_queue_restore_skips_the_dead_letters_in_other_groups() {
    let broker = Broker::start_with(temp_path(), &["--shards", "3"]);
    let queues = fill(&broker, 3);
    let [named, routed, failed] = [0, 1, 2].map(|it| &queues[it].0);
    let file = temp_path();
    broker.ok(&format!("backup {}", file.display()));
    broker.ok(&format!("exchange bind amq.fanout {failed}"));
    for (name, target) in [
        (named, format!("--dead-letter-queue {failed}")),
        (routed, "--dead-letter-exchange amq.fanout".to_owned()),
    ] {
        broker.ok(&format!("queue purge {failed} --yes"));
        broker.ok(&format!(
            "queue update {name} {target} --max-attempts 1 --yes"
        ));
        broker.run(&format!("consume {name} --exec false --count 5"));
        wait_for("the dead letters to leave their source", || {
            let counts = &broker.json(&format!("queue show {name}"))["counts"];
            (counts["depth"] == MESSAGES - 5 && counts["in_flight"] == 0).then_some(())
        });
        broker.ok(&format!("consume {failed} --ack --count 2"));
        let restore = format!("queue restore {name} --from {} --yes", file.display());
        let counts = broker.json(&restore);
        assert_eq!(counts["restored"], 2, "{counts}");
    }
    fs::remove_file(file).unwrap();
}

#[test]
fn a_backup_of_three_shards_restores_to_one() {
    let broker = Broker::start_with(temp_path(), &["--shards", "3"]);
    let queues = fill(&broker, 3);
    broker.ok("config set region eu");
    let restored = back_up_and_restore(&broker);
    assert_eq!(restored.ok("config show region").trim(), "eu");
    queues.iter().for_each(|it| assert_whole(&restored, &it.0));
}

#[test]
fn repair_reads_every_group_and_names_the_queues_of_a_missing_one() {
    let mut broker = Broker::start_with(temp_path(), &["--shards", "3"]);
    let queues = fill(&broker, 3);
    assert!(broker.terminate().success());
    let data_dir = broker.data_dir();
    let said = succeed("repair verify", data_dir);
    assert!(said.starts_with("sound: 900 jobs"), "{said}");

    fs::remove_dir_all(data_dir.join("groups/2")).unwrap();
    let ran = offline("repair verify", data_dir);
    assert!(ran.code == 1 && ran.out.contains("groups/2"), "{ran:?}");
    let to = temp_path();
    let said = succeed(&format!("repair salvage --to {}", to.display()), data_dir);
    let salvaged = Broker::start_in(to);
    for (name, group) in &queues {
        assert_eq!(said.contains(name), *group == 2, "{said}");
        match group {
            2 => assert_eq!(depth(&salvaged, name), 0),
            _ => assert_whole(&salvaged, name),
        }
    }
}

/// Node 0 keeps group 1, gets group 2 from node 1, and loses group 3.
#[test]
fn a_forced_recovery_keeps_own_and_copied_groups_and_founds_the_rest_again() {
    let mut cluster = Cluster::start();
    let queues = fill(cluster.node(0), 3);
    // A backup waits until the node's replicas are current.
    for index in 0..2 {
        drop(back_up_and_restore(cluster.node(index)));
    }
    cluster.indexes().for_each(|index| cluster.kill(index));
    let group_dir = |index, group| cluster.data_dir(index).join(format!("groups/{group}"));
    for group in [2, 3] {
        fs::remove_dir_all(group_dir(0, group)).unwrap();
    }
    let planned = succeed("cluster force-recover --dry-run", &cluster.data_dir(0));
    assert!(planned.contains("group 2: no replica"), "{planned}");
    fs::rename(group_dir(1, 2), group_dir(0, 2)).unwrap();
    let said = succeed("cluster force-recover --yes", &cluster.data_dir(0));

    cluster.wipe(1);
    cluster.wipe(2);
    cluster.start_all();
    for (name, group) in &queues {
        assert_eq!(said.contains(name), *group == 3, "{said}");
        if *group == 3 {
            assert_eq!(depth(cluster.node(2), name), 0);
            let node = cluster.node(2);
            node.ok_with(&format!("send {name}"), &bodies(name));
        }
        assert_whole(cluster.node(2), name);
    }
}
