use tanda_model::{Membership, ReplicaView};

use super::*;

const ZONES: [&str; 3] = ["a", "b", "c"];

fn host(id: u64, zones: usize) -> Host<'static> {
    Host {
        grade: Grade::Fit,
        id: NodeId(id),
        zone: ZONES[usize::try_from(id).unwrap() % zones],
        shards: 1,
        is_draining: false,
        health: Health::Up,
    }
}

/// Plans until nothing changes, with groups that follow each plan at once.
fn settle(hosts: &[Host<'_>], mut plans: Vec<GroupPlan>, is_rebalancing: bool) -> Vec<GroupPlan> {
    for _ in 0..200 {
        let replica = |node: &NodeId| ReplicaView {
            node: *node,
            membership: Membership::Voter,
            is_up: true,
            lag_entries: 0,
        };
        let seen = (1..).zip(&plans).map(|(id, plan)| GroupView {
            id: GroupId(id),
            leader: Some(plan.leader),
            planned_leader: plan.leader,
            planned: plan.replicas.clone(),
            replicas: plan.replicas.iter().map(replica).collect(),
        });
        let planner = Planner {
            hosts: hosts.to_vec(),
            plans: plans.clone(),
            seen: &seen.collect::<Vec<_>>(),
            replication: 3,
            is_rebalancing,
            may_balance: is_rebalancing,
        };
        let next = planner.next();
        if next == plans {
            return plans;
        }
        plans = next;
    }
    panic!("the plans keep changing: {plans:?}");
}

fn spread(hosts: &[Host<'_>], count: impl Fn(NodeId) -> usize) -> usize {
    let counts = || hosts.iter().map(|it| count(it.id));
    counts().max().unwrap() - counts().min().unwrap()
}

fn assert_balanced(hosts: &[Host<'_>], plans: &[GroupPlan]) {
    let leaders = spread(hosts, |id| {
        plans.iter().filter(|it| it.leader == id).count()
    });
    let replicas = spread(hosts, |id| {
        plans.iter().filter(|it| it.replicas.contains(&id)).count()
    });
    assert!(
        leaders <= 1 && replicas <= 1,
        "{} nodes: {plans:?}",
        hosts.len()
    );
    for plan in plans {
        assert_eq!(plan.replicas.len(), hosts.len().min(3));
        assert!(plan.replicas.contains(&plan.leader));
    }
}

#[test]
fn a_cluster_stays_balanced_while_it_grows_to_nine_nodes_and_shrinks() {
    let (all, mut plans): (Vec<_>, _) = ((1..=9).map(|id| host(id, 1)).collect(), Vec::new());
    for count in (1..=9).chain((3..9).rev()) {
        plans = settle(&all[..count], plans, true);
        assert_balanced(&all[..count], &plans);
        assert!(plans.len() >= count);
    }
}

#[test]
fn each_group_has_a_replica_in_every_zone() {
    let (all, mut plans): (Vec<_>, _) = ((1..=9).map(|id| host(id, 3)).collect(), Vec::new());
    // The nodes of one zone join first.
    let mut order = all.clone();
    order.sort_by_key(|it| it.zone);
    for count in 1..=9 {
        plans = settle(&order[..count], plans, true);
    }
    assert_balanced(&all, &plans);
    for plan in plans {
        let mut zones: Vec<_> = plan.replicas.iter().map(|id| id.0 % 3).collect();
        zones.sort_unstable();
        assert_eq!(zones, [0, 1, 2]);
    }
}

#[test]
fn a_lost_node_is_replaced_only_while_rebalancing_is_on() {
    let mut hosts: Vec<_> = (1..=4).map(|id| host(id, 1)).collect();
    let plans = settle(&hosts, Vec::new(), true);
    hosts[3].health = Health::Lost;
    assert_eq!(settle(&hosts, plans.clone(), false), plans);
    assert_balanced(&hosts[..3], &settle(&hosts, plans, true));
}

#[test]
fn a_zone_gets_its_replicas_back_although_one_of_its_nodes_stays_lost() {
    let mut hosts: Vec<_> = (1..=6).map(|id| host(id, 3)).collect();
    let mut plans = settle(&hosts, Vec::new(), true);
    for health in [Health::Lost, Health::Up] {
        (hosts[2].health, hosts[5].health) = (health, Health::Lost);
        plans = settle(&hosts, plans, true);
    }
    for plan in plans {
        let mut zones: Vec<_> = plan.replicas.iter().map(|id| id.0 % 3).collect();
        zones.sort_unstable();
        assert_eq!(zones, [0, 1, 2]);
    }
}

#[test]
fn a_drained_node_keeps_its_replicas_and_leads_nothing() {
    let mut hosts: Vec<_> = (1..=3).map(|id| host(id, 1)).collect();
    let plans = settle(&hosts, Vec::new(), true);
    hosts[1].is_draining = true;
    let drained = settle(&hosts, plans, false);
    assert!(
        drained
            .iter()
            .all(|it| it.leader != NodeId(2) && it.replicas.contains(&NodeId(2)))
    );
    hosts[1].is_draining = false;
    assert_eq!(settle(&hosts, drained.clone(), false), drained);
    assert_balanced(&hosts, &settle(&hosts, drained, true));
}

#[test]
fn a_group_spares_a_node_only_with_a_majority_of_other_voters() {
    // The replica of each node from node 1 on: a voter, a voter that is down, a learner, or none.
    for (replicas, expected) in [
        ("VVV", true),
        ("DVV", true),
        ("LVV", true),
        ("VVVVD", true),
        ("-V", true),
        ("V", false),
        ("VVL", false),
        ("VVD", false),
        ("LV", false),
        ("VVVD", false),
    ] {
        let present = (1..).zip(replicas.chars()).filter(|it| it.1 != '-');
        let views = present.map(|(id, kind)| ReplicaView {
            node: NodeId(id),
            membership: if kind == 'L' {
                Membership::Learner
            } else {
                Membership::Voter
            },
            is_up: kind != 'D',
            lag_entries: 0,
        });
        let group = GroupView {
            id: GroupId(1),
            leader: None,
            planned_leader: NodeId(2),
            planned: Vec::new(),
            replicas: views.collect(),
        };
        assert_eq!(group.can_spare(NodeId(1)), expected, "{replicas}");
    }
}

#[test]
fn a_plan_keeps_its_leader_while_the_group_has_not_followed_it() {
    for states in 0..4_u64.pow(3) {
        let hosts = [1, 2, 3].map(|id| {
            let state = (states >> (2 * (id - 1))) & 3;
            Host {
                grade: if state == 1 { Grade::Slow } else { Grade::Fit },
                is_draining: state == 2,
                health: if state == 3 { Health::Down } else { Health::Up },
                ..host(id, 1)
            }
        });
        let healthy = settle(&[1, 2, 3].map(|id| host(id, 1)), Vec::new(), true);
        let seen = (1..).zip(&healthy).map(|(id, plan)| GroupView {
            id: GroupId(id),
            leader: Some(plan.leader),
            planned_leader: plan.leader,
            planned: plan.replicas.clone(),
            replicas: Vec::new(),
        });
        let seen: Vec<_> = seen.collect();
        let next = |plans| {
            let planner = Planner {
                hosts: hosts.to_vec(),
                plans,
                seen: &seen,
                replication: 3,
                is_rebalancing: false,
                may_balance: false,
            };
            planner.next()
        };
        let repaired = next(healthy.clone());
        assert_eq!(next(repaired.clone()), repaired, "{states:06b}");
    }
}
