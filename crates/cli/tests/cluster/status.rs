//! A node's view of its cluster, over HTTP.

use serde_json::Value;
use tanda_test_support::http;

use crate::cli::broker::Broker;

#[derive(Debug)]
pub(crate) struct Status {
    pub(crate) own_id: Option<u64>,
    pub(crate) version: u64,
    pub(crate) is_current: bool,
    pub(crate) leader: Option<u64>,
    pub(crate) members: usize,
    pub(crate) voter_zones: Vec<String>,
    /// The IDs of the members that the node hears.
    pub(crate) reachable: Vec<u64>,
    /// Every node has its group, and every group is as planned, with all its replicas up.
    pub(crate) has_groups: bool,
}

impl Status {
    pub(super) fn of(node: &Broker) -> Option<Self> {
        let status: Value = serde_json::from_str(&get(node, "/api/tanda/cluster")?).unwrap();
        let nodes = status["nodes"].as_array().unwrap();
        let groups = status["groups"].as_array().unwrap();
        let reachable = nodes.iter().filter(|it| it["reachable"] == true);
        Some(Self {
            own_id: status["node_id"].as_u64(),
            version: status["version"].as_u64().unwrap_or(0),
            is_current: status["state"] == "current",
            leader: status["leader"].as_u64(),
            members: nodes.len(),
            has_groups: groups.len() >= nodes.len()
                && groups.iter().all(|it| is_whole(it, nodes.len().min(3))),
            voter_zones: nodes
                .iter()
                .filter(|it| it["membership"] == "voter")
                .map(|it| it["zone"].as_str().unwrap().to_owned())
                .collect(),
            reachable: reachable.map(|it| it["id"].as_u64().unwrap()).collect(),
        })
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.is_current && self.leader == self.own_id
    }
}

fn is_whole(group: &Value, count: usize) -> bool {
    let replicas = group["replicas"].as_array().unwrap();
    let votes = |it: &&Value| it["up"] == true && it["membership"] == "voter";
    let voters: Vec<_> = replicas
        .iter()
        .filter(votes)
        .map(|it| it["node"].clone())
        .collect();
    (replicas.len(), voters.len()) == (count, count)
        && group["planned_replicas"] == Value::from(voters)
        && group["leader"] == group["planned_leader"]
}

/// The body of a successful response.
pub(crate) fn get(node: &Broker, path: &str) -> Option<String> {
    let response = http::try_send(node.address("http"), &format!("GET {path}"), "", "").ok()?;
    (response.status == 200).then_some(response.text)
}
