//! `tanda cluster status`.

use std::time::Duration;

use serde_json::json;
use tanda_api::cluster::{Cluster, Fault, Member, Placement, Rebalancing, RebalancingMode};
use tanda_text::escape_controls;
use tokio::time::timeout;

use crate::{
    connect::{HttpClient, Target, decode},
    failure::Failure,
    output::Output,
    text::{Table, grouped, note},
};

const LEADER_WAIT: Duration = Duration::from_secs(5);

pub(super) async fn run(target: &Target, all_queues: bool) -> Result<(), Failure> {
    let api = target.http()?;
    let mut response = api.read(super::PATH).await?;
    let cluster: Cluster = decode(&response)?;
    let details = Details::read(&api, &cluster).await;
    let known = details.as_ref().ok();
    let placement = known.map(|it| &it.placement);
    let mut out = Output::new();
    if target.json {
        if let Some((fields, placement)) = response.as_object_mut().zip(placement) {
            fields.insert("queues".to_owned(), json!(placement.queues));
        }
        out.document(&response)?;
    } else if cluster.clustered {
        out.line(summary(&cluster))?;
        if let Some(problem) = &cluster.problem {
            out.line(escape_controls(problem))?;
        }
        if cluster.nodes.len() == 2 {
            out.line("a cluster of 2 nodes survives no failure; add a third node")?;
        }
        for it in &cluster.findings {
            out.line(escape_controls(&format!("{} {}", it.cause, it.advice)))?;
        }
        let mut table = Table::new(
            &[
                "NODE",
                "ADDRESS",
                "ZONE",
                "RELEASE",
                "ROLE",
                "MEMBERSHIP",
                "STATE",
            ],
            &["LAG", "CLOCK SKEW", "ROUND TRIP", "SYNC"],
        );
        cluster.nodes.iter().for_each(|it| table.row(row(it)));
        out.table(&table)?;
        super::placement::print(&mut out, &cluster, placement, all_queues)?;
        if let Some(mode) = known
            .map(|it| &it.rebalancing.mode)
            .filter(|it| **it != RebalancingMode::Enabled)
        {
            out.line(format!(
                "rebalancing is {mode}, so nothing moves; `tanda cluster rebalance on` resumes it"
            ))?;
        }
        if cluster.newest_version() > cluster.version {
            out.line("run `tanda cluster finalize` once all nodes have the new release")?;
        }
    } else {
        out.line("this broker is a single node, not a cluster")?;
    }
    out.flush()?;
    if let Some(cause) = details.err().filter(|_| cluster.clustered) {
        note(format_args!(
            "warning: the status lacks the queues and the rebalancing mode: {cause}"
        ));
    }
    Ok(())
}

/// What only the meta group's leader knows.
struct Details {
    placement: Placement,
    rebalancing: Rebalancing,
}

impl Details {
    /// The status must not wait long for a leader. The error is the cause.
    async fn read(api: &HttpClient, cluster: &Cluster) -> Result<Self, String> {
        if cluster.leader.is_none() || cluster.problem.is_some() {
            return Err("they need a quorum and a leader".to_owned());
        }
        let late = || format!("the leader did not answer in {} s", LEADER_WAIT.as_secs());
        let details = timeout(LEADER_WAIT, Self::ask(api)).await;
        details.ok().ok_or_else(late)?.map_err(|it| it.to_string())
    }

    async fn ask(api: &HttpClient) -> Result<Self, Failure> {
        let [queues, mode] = ["queues", "rebalancing"].map(|it| format!("{}/{it}", super::PATH));
        let (queues, mode) = tokio::try_join!(api.read(&queues), api.read(&mode))?;
        Ok(Self {
            placement: decode(&queues)?,
            rebalancing: decode(&mode)?,
        })
    }
}

fn summary(cluster: &Cluster) -> String {
    let node = |id: Option<u64>| id.map(|id| format!("node {id}"));
    format!(
        "{} is {}; {} leads in term {}",
        node(cluster.node_id).as_deref().unwrap_or("this node"),
        escape_controls(&cluster.state.to_string().replace('_', " ")),
        node(cluster.leader).as_deref().unwrap_or("no known node"),
        cluster.term,
    )
}

fn row(node: &Member) -> [String; 11] {
    // What an unreachable node reported last may be long outdated.
    let reported = |text| if node.reachable { text } else { "-".to_owned() };
    let measured =
        |ms: Option<u32>| reported(ms.map_or_else(|| "-".to_owned(), |ms| format!("{ms} ms")));
    [
        node.id.to_string(),
        node.address.clone(),
        if node.zone.is_empty() {
            "-"
        } else {
            &node.zone
        }
        .to_owned(),
        node.release.clone(),
        reported(node.role.to_string().replace('_', " ")),
        node.membership.to_string(),
        state(node),
        reported(grouped(node.lag_entries)),
        reported(format!("{} ms", node.clock_skew_ms)),
        measured(node.round_trip_ms),
        measured(node.sync_ms),
    ]
}

fn state(node: &Member) -> String {
    let states = [
        (!node.reachable, "unreachable"),
        (node.reachable && node.damaged, "damaged"),
        (node.reachable && node.disk_alarm, "disk alarm"),
        (node.reachable && node.slow_disk, "slow disk"),
        (node.reachable && node.memory_alarm, "memory alarm"),
        (node.draining, "drained"),
    ];
    let states = states.iter().filter(|it| it.0).map(|it| it.1.to_owned());
    let mut states: Vec<_> = states.chain(node.faults.iter().map(label)).collect();
    if let Some(fault) = node.recovering_from.as_ref().filter(|_| node.reachable) {
        states.push(format!("recovering ({})", label(fault)));
    }
    if states.is_empty() {
        "up".to_owned()
    } else {
        states.join(", ")
    }
}

fn label(fault: &Fault) -> String {
    match fault {
        Fault::Dns => "DNS failure".to_owned(),
        Fault::Blocked => "blocked port".to_owned(),
        Fault::LargePackets => "large packets lost".to_owned(),
        Fault::Loss => "packet loss".to_owned(),
        Fault::WrongPeer
        | Fault::Flapping
        | Fault::CannotCommit
        | Fault::NoPolicyLease
        | Fault::SlowDisk
        | Fault::StalledDisk
        | Fault::Other(_) => fault.to_string().replace('_', " "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_names_faults_and_recovery() {
        let mut node = Member {
            reachable: true,
            ..Member::default()
        };
        assert_eq!(state(&node), "up");
        node.recovering_from = Some(Fault::Loss);
        assert_eq!(state(&node), "recovering (packet loss)");
        node.reachable = false;
        node.faults = vec![Fault::WrongPeer, Fault::Dns];
        assert_eq!(state(&node), "unreachable, wrong peer, DNS failure");
    }
}
