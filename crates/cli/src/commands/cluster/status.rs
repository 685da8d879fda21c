//! `tanda cluster status`.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::json;
use tanda_api::cluster::{Cluster, Member, Placement, Rebalancing, RebalancingMode};
use tanda_text::escape_controls;
use tokio::time::timeout;

use crate::{
    connect::{HttpClient, Target, decode},
    failure::Failure,
    output::Output,
    text::{Table, grouped},
};

pub(super) async fn run(target: &Target, all_queues: bool) -> Result<(), Failure> {
    let api = target.http()?;
    let mut response = api.read(super::PATH).await?;
    let cluster: Cluster = decode(&response)?;
    let placement: Option<Placement> = from_leader(&api, &cluster, "queues").await;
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
            &["LAG", "CLOCK SKEW"],
        );
        cluster.nodes.iter().for_each(|it| table.row(row(it)));
        out.table(&table)?;
        super::placement::print(&mut out, &cluster, placement.as_ref(), all_queues)?;
        let rebalancing: Option<Rebalancing> = from_leader(&api, &cluster, "rebalancing").await;
        if let Some(mode) = rebalancing
            .map(|it| it.mode)
            .filter(|it| *it != RebalancingMode::Enabled)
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
    out.flush()
}

/// What only the leader knows. The status must not wait for one.
async fn from_leader<T: DeserializeOwned>(
    api: &HttpClient,
    cluster: &Cluster,
    name: &str,
) -> Option<T> {
    cluster.leader.filter(|_| cluster.problem.is_none())?;
    let path = format!("{}/{name}", super::PATH);
    let response = timeout(Duration::from_secs(2), api.read(&path)).await;
    decode(&response.ok()?.ok()?).ok()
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

fn row(node: &Member) -> [String; 9] {
    // What an unreachable node reported last may be long outdated.
    let reported = |text| if node.reachable { text } else { "-".to_owned() };
    let states = [
        (!node.reachable, "unreachable"),
        (node.reachable && node.damaged, "damaged"),
        (node.reachable && node.disk_alarm, "disk alarm"),
        (node.reachable && node.memory_alarm, "memory alarm"),
        (node.draining, "drained"),
    ];
    let states: Vec<_> = states
        .iter()
        .filter_map(|&(applies, state)| applies.then_some(state))
        .collect();
    let state = if states.is_empty() {
        "up".to_owned()
    } else {
        states.join(", ")
    };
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
        state,
        reported(grouped(node.lag_entries)),
        reported(format!("{} ms", node.clock_skew_ms)),
    ]
}
