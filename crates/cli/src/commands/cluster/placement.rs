//! The groups and queues in `tanda cluster status`.

use tanda_api::cluster::{Cluster, Group, Membership, PlacedQueue, Placement, Replica};

use crate::{
    failure::Failure,
    output::Output,
    text::{Table, grouped},
};

/// More queues are listed only on request.
const QUEUES_MAX: usize = 20;

/// `placement` is `None` if the meta group did not answer.
pub(super) fn print(
    out: &mut Output,
    cluster: &Cluster,
    placement: Option<&Placement>,
    all_queues: bool,
) -> Result<(), Failure> {
    if cluster.groups.is_empty() {
        return Ok(());
    }
    let queues = placement.map_or(&[][..], |it| &it.queues);
    let mut table = Table::new(
        &["GROUP", "LEADER", "REPLICAS", "STATE"],
        &["LAG", "QUEUES"],
    );
    for group in &cluster.groups {
        let count = queues.iter().filter(|it| it.group == group.id).count();
        let count = placement.map_or_else(|| "-".to_owned(), |_| grouped(count as u64));
        let [leader, replicas, lag] = cells(group);
        table.row([
            group.id.to_string(),
            leader,
            replicas,
            state(group),
            lag,
            count,
        ]);
    }
    out.line("")?;
    out.table(&table)?;
    let is_listed = |it: &&PlacedQueue| {
        all_queues || queues.len() <= QUEUES_MAX || it.moving_to.is_some() || it.too_large_to_move
    };
    let listed: Vec<_> = queues.iter().filter(is_listed).collect();
    if !listed.is_empty() {
        let mut table = Table::new(&["VHOST", "QUEUE", "GROUP", "LEADER", "REPLICAS"], &["LAG"]);
        listed
            .iter()
            .for_each(|it| table.row(queue_row(cluster, it)));
        out.line("")?;
        out.table(&table)?;
    }
    if queues.iter().any(|it| it.too_large_to_move) {
        out.line("a queue that is too large to move by itself needs `tanda cluster move`")?;
    }
    if listed.len() < queues.len() {
        out.line(format!(
            "`tanda cluster status --queues` lists all {} queues",
            grouped(queues.len() as u64)
        ))?;
    }
    Ok(())
}

fn queue_row(cluster: &Cluster, queue: &PlacedQueue) -> [String; 6] {
    let [leader, replicas, lag] = cluster
        .group(queue.group)
        .as_ref()
        .map(cells)
        .unwrap_or_default();
    let group = match (queue.moving_to, &queue.move_progress) {
        (Some(to), Some(it)) => format!(
            "{}, moving to {to} ({} of {} copied)",
            queue.group,
            grouped(it.messages_copied),
            grouped(it.messages)
        ),
        (Some(to), None) => format!("{}, moving to {to}", queue.group),
        (None, _) if queue.too_large_to_move => format!("{}, too large to move", queue.group),
        (None, _) => queue.group.to_string(),
    };
    [
        queue.vhost.clone(),
        queue.name.clone(),
        group,
        leader,
        replicas,
        lag,
    ]
}

/// The leader, the replicas and their largest lag.
fn cells(group: &Group) -> [String; 3] {
    let replica = |it: &Replica| match (it.up, &it.membership) {
        (false, _) if it.catching_up => format!("{} (catching up)", it.node),
        (false, _) => format!("{} (down)", it.node),
        (true, Membership::Voter) => it.node.to_string(),
        (true, _) => format!("{} (learner)", it.node),
    };
    let replicas: Vec<_> = group.replicas.iter().map(replica).collect();
    let lag = group
        .replicas
        .iter()
        .filter(|it| it.up || it.catching_up)
        .map(|it| it.lag_entries)
        .max();
    [
        group
            .leader
            .map_or_else(|| "none".to_owned(), |id| id.to_string()),
        replicas.join(", "),
        lag.filter(|_| group.leader.is_some())
            .map_or_else(|| "-".to_owned(), grouped),
    ]
}

fn state(group: &Group) -> String {
    let mut nodes: Vec<_> = group.replicas.iter().map(|it| it.node).collect();
    nodes.sort_unstable();
    if group.leader.is_none() {
        "no leader".to_owned()
    } else if nodes != group.planned_replicas {
        let planned: Vec<_> = group.planned_replicas.iter().map(u64::to_string).collect();
        format!("moving to nodes {}", planned.join(", "))
    } else if group.leader != Some(group.planned_leader) {
        format!("node {} is to lead", group.planned_leader)
    } else if group.replicas.iter().all(|it| it.up) {
        "up".to_owned()
    } else {
        "degraded".to_owned()
    }
}
