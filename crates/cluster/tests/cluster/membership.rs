//! Founding, joining, replacing and removing.

use std::sync::Arc;

use tanda_cluster::Packet;
use tanda_model::{
    AdminReply, AdminRequest, ClusterChange, ClusterChangeError, ConnId, DeclareQueue, Membership,
    NodeId, OwnState, QueueRequest, ReplyTo, Request, VhostId,
};
use tanda_node::{Follower, Node};
use tanda_wal::{Log, Lsn};

use crate::client::{QUEUE, batch, create_request};
use crate::net::{Net, START};

fn stop_reason(net: &mut Net, host: usize) -> String {
    net.until(|net| net.member(host).failed().is_some());
    net.member(host).failed().unwrap().to_owned()
}

fn fill_as_single_node(net: &Net, host: usize, request: AdminRequest) {
    let it = &net.hosts[host];
    let mut node = Node::open(Arc::new(it.disk.clone()), it.config.node.clone(), START).unwrap();
    let reply = ReplyTo {
        conn: ConnId(1),
        token: 1,
    };
    node.handle(START, Request::Admin { reply, request });
    node.handle(
        START,
        Request::Queue(reply, QueueRequest::Publish(batch(0..300, 0))),
    );
    while let Some(job) = node.take_flush() {
        node.on_flushed(START, job.run());
    }
}

#[test]
fn nodes_that_may_all_found_form_one_cluster_around_the_one_with_data() {
    let mut net = Net::new(3);
    net.hosts.iter_mut().for_each(|it| it.config.init = true);
    fill_as_single_node(&net, 1, create_request());
    net.start(0);
    net.start(1);
    net.pass(3_000);
    assert!(matches!(&net.view(1).own_state, OwnState::Joining(why) if why.contains("host-2")));
    net.start(2);
    net.until_healthy();
    assert_eq!(net.id(1), NodeId(1));
    net.crash(1);
    net.until_healthy();
    net.assert_holds(0, 0..300);
    let it = &net.hosts[1];
    let single = Node::open(Arc::new(it.disk.clone()), it.config.node.clone(), START);
    assert!(
        single
            .err()
            .unwrap()
            .to_string()
            .contains("--cluster-listen")
    );
}

#[test]
fn a_conversion_deletes_transient_queues_as_a_restart_does() {
    let mut net = Net::new(3);
    let declare = |passive| {
        AdminRequest::DeclareQueue(Box::new(DeclareQueue {
            name: QUEUE.to_owned(),
            passive,
            ..DeclareQueue::default()
        }))
    };
    // The messages spill, which puts the queue in the log.
    fill_as_single_node(&net, 0, declare(false));
    net.start_all();
    let reply = net.admin(1, declare(true));
    assert!(
        matches!(reply, AdminReply::QueueDeclared(Err(_))),
        "{reply:?}"
    );
}

#[test]
fn a_single_nodes_changes_to_unknown_messages_are_no_divergence() {
    let mut net = Net::new(3);
    fill_as_single_node(&net, 0, create_request());
    let disk = Arc::new(net.hosts[0].disk.clone());
    let mut config = net.hosts[0].config.node.clone();
    // The purge then reads its pages at once.
    config.readers = 0;
    let mut node = Node::open(disk.clone(), config.clone(), START).unwrap();
    let reply = ReplyTo {
        conn: ConnId(1),
        token: 1,
    };
    let request = AdminRequest::PurgeQueue {
        vhost: VhostId::DEFAULT,
        name: QUEUE.to_owned(),
    };
    node.handle(START, Request::Admin { reply, request });
    while node.run(START) {}
    while let Some(job) = node.take_flush() {
        node.on_flushed(START, job.run());
    }
    drop(node);

    // A repeat of the purge's record removes messages that are gone.
    let mut last = Vec::new();
    let mut log = Log::open(
        disk.clone(),
        config.log.clone(),
        Lsn(0),
        &mut |_, record| {
            if tanda_engine::record_kind(record) == "Removed" {
                last = record.to_vec();
            }
            Ok(())
        },
    )
    .unwrap();
    log.append(&last).unwrap();
    while let Some(job) = log.take_flush() {
        log.on_flushed(job.run()).unwrap();
    }
    drop(log);
    let mut follower = Follower::open(disk, config, START, &mut |_| ()).unwrap();
    follower.found(Vec::new());
    assert!(follower.replica().unwrap().counts().unknown_positions > 0);
    drop(follower);

    net.start_all();
    net.move_leader(1);
    net.publish(1, 0..1);
    net.assert_converges();
    let notices = &net.hosts[0].notices;
    assert!(
        !notices.iter().any(|it| it.contains("state differs")),
        "{notices:?}"
    );
}

#[test]
fn a_node_that_has_waited_for_its_cluster_can_restart() {
    let mut net = Net::new(3);
    net.start(1);
    net.pass(60_000);
    net.crash(1);
    net.start_all();
}

#[test]
fn a_node_with_data_does_not_join() {
    let mut net = Net::formed();
    net.wipe(2);
    fill_as_single_node(&net, 2, create_request());
    assert!(
        net.try_start(2)
            .unwrap_err()
            .to_string()
            .contains("single node's data")
    );
    net.hosts[2].config.init = true;
    net.start(2);
    assert!(stop_reason(&mut net, 2).contains("single node's data"));
}

#[test]
fn a_wiped_founder_replaces_itself_and_founds_nothing() {
    let mut net = Net::formed();
    net.create(0);
    net.publish(0, 0..100);
    net.wipe(0);
    net.start(0);
    net.move_leader(0);
    let ids: Vec<u64> = net.view(0).voters().map(|it| it.id.0).collect();
    assert_eq!((ids, net.view(0).nodes.len()), (vec![2, 3, 4], 3));
    net.assert_holds(0, 0..100);
}

#[test]
fn a_removed_leader_hands_over_and_stops_and_a_learner_takes_its_vote() {
    let mut net = Net::new(4);
    net.start_all();
    net.pass(1_000);
    let learners = net
        .view(0)
        .nodes
        .iter()
        .filter(|it| it.membership == Membership::Learner);
    assert_eq!(learners.count(), 1);
    assert_eq!(net.change(1, ClusterChange::Remove(net.id(0))), Ok(()));
    assert!(stop_reason(&mut net, 0).contains("removed"));
    net.until_healthy();
    assert_eq!(net.view(3).voters().count(), 3);
    net.crash(0);
    if net.try_start(0).is_ok() {
        assert!(stop_reason(&mut net, 0).contains("removed"));
    }
}

#[test]
fn a_node_stays_after_its_last_leadership_and_then_refuses_requests_at_once() {
    let mut net = Net::with_groups(4);
    net.create(0);
    let id = net.id(3);
    let request = AdminRequest::ChangeCluster(ClusterChange::Remove(id));
    net.send(0, |reply| Request::Admin { reply, request });
    net.until(|net| net.led_by(3).is_empty());
    let stayed_ms = net.until(|net| net.view(3).is_removed);
    assert!(stayed_ms >= 1_800, "{stayed_ms}");
    let conn = net.send(3, |reply| {
        Request::Queue(reply, QueueRequest::Publish(batch(0..1, 0)))
    });
    net.pass(100);
    assert!(net.has_answer(3, conn));
}

/// Requests the removal of a node, and waits until no group's plan has it.
fn begin_retiring(net: &mut Net, id: NodeId) {
    let request = AdminRequest::ChangeCluster(ClusterChange::Remove(id));
    net.send(0, |reply| Request::Admin { reply, request });
    net.until(|net| {
        net.view(0)
            .groups
            .iter()
            .all(|it| !it.planned.contains(&id))
    });
}

#[test]
fn a_retiring_node_stays_while_groups_may_need_its_replicas() {
    for is_reachable in [true, false] {
        let mut net = Net::with_groups(4);
        let id = net.id(3);
        net.drops = Box::new(|_, _, it| !Packet::group_of(&it.bytes).is_meta());
        begin_retiring(&mut net, id);
        net.cut.extend((!is_reachable).then_some(3));
        net.until(|net| net.view(0).groups.iter().all(|it| it.leader.is_none()));
        // After a restart, the meta leader does not know where those groups have their replicas.
        for host in 0..3 {
            net.crash(host);
            net.hosts[host].replicas.clear();
            net.start(host);
        }
        net.pass(10_000);
        let view = net.view(net.leader().unwrap());
        assert!(view.groups.iter().all(|it| it.replicas.is_empty()));
        assert_eq!(view.node(id).map(|it| it.is_reachable), Some(is_reachable));
    }
}

#[test]
fn changes_that_would_stop_the_cluster_are_refused() {
    let mut net = Net::formed();
    let (down, other) = (net.id(2), net.id(1));
    net.crash(2);
    net.pass(2_500);
    assert_eq!(net.change(0, ClusterChange::Drain(other)), Ok(()));
    for change in [
        ClusterChange::Remove(other),
        ClusterChange::MoveLeader(down),
        ClusterChange::Drain(net.id(0)),
    ] {
        assert!(
            matches!(net.change(1, change), Err(ClusterChangeError::Refused(_))),
            "{change:?}"
        );
    }
    assert_eq!(
        net.change(1, ClusterChange::Drain(NodeId(9))),
        Err(ClusterChangeError::NodeNotFound)
    );
    assert_eq!(net.change(1, ClusterChange::Remove(down)), Ok(()));
}

#[test]
fn a_node_of_another_cluster_stops_and_disturbs_nothing() {
    let mut net = Net::formed();
    net.create(0);
    net.wipe(2);
    let join = core::mem::take(&mut net.hosts[2].config.join);
    net.hosts[2].config.init = true;
    net.start(2);
    net.pass(1_000);
    net.crash(2);
    net.hosts[2].config.join = join;
    net.start(2);
    assert!(stop_reason(&mut net, 2).contains("belongs to cluster"));
    assert!(
        net.hosts[0]
            .notices
            .iter()
            .any(|it| it.contains("host-2 belongs to cluster"))
    );
    net.publish(1, 0..1);
}

#[test]
fn members_find_each_other_at_new_addresses() {
    let mut net = Net::formed();
    for host in 0..3 {
        net.crash(host);
        net.hosts[host].config.info.address = format!("new-{host}");
        net.hosts[host].config.join = (0..3).map(|it| format!("new-{it}")).collect();
    }
    net.start_all();
    net.create(2);
}
