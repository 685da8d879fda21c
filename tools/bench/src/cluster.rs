//! Three server processes that form a cluster.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use tanda_test_support::cloud::DelayProxy;

use crate::delays::Delays;
use crate::error::BenchError;
use crate::http;
use crate::lab::Lab;
use crate::server::Server;

pub(crate) const NODES: usize = 3;

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) leader: Server,
    pub(crate) followers: [Server; NODES - 1],
}

impl Cluster {
    /// Starts the nodes, and waits until all vote in every group.
    pub(crate) fn start(lab: &Lab, options: &[&str]) -> Result<Self, BenchError> {
        let leader = start_node(lab, options, None)?;
        let join = || start_node(lab, options, Some(&leader));
        let followers = [join()?, join()?];
        Self { leader, followers }.formed(lab)
    }

    /// Like [`Self::start`], with delayed links and syncs.
    pub(crate) fn start_delayed(lab: &Lab, delays: &Delays) -> Result<Self, BenchError> {
        let [first, second, third] = &delays.proxies;
        let start = |proxy: &DelayProxy, peer| {
            let advertise = format!("--cluster-advertise={}", proxy.address);
            let node = launch(lab, &[&advertise], peer, Some(&delays.library))?;
            proxy.set_target(node.endpoint("cluster")?);
            Ok::<_, BenchError>(node)
        };
        let leader = start(first, None)?;
        let join = |proxy| start(proxy, Some(first.address));
        let followers = [join(second)?, join(third)?];
        Self { leader, followers }.formed(lab)
    }

    fn formed(self, lab: &Lab) -> Result<Self, BenchError> {
        // Joining moves no leadership, so the founder leads the meta group and the first queue.
        let founder = poll(lab, || status(&self.leader, "node_id"))?;
        for node in &self.followers {
            poll(lab, || check_formed(node, &founder))?;
        }
        for node in self.followers.iter().chain([&self.leader]) {
            poll(lab, || check_replicas(node, NODES))?;
        }
        Ok(self)
    }
}

/// Starts a node that joins the cluster of `peer`, or founds one.
pub(crate) fn start_node(
    lab: &Lab,
    options: &[&str],
    peer: Option<&Server>,
) -> Result<Server, BenchError> {
    let peer = peer.map(|node| node.endpoint("cluster")).transpose()?;
    launch(lab, options, peer, None)
}

fn launch(
    lab: &Lab,
    options: &[&str],
    peer: Option<SocketAddr>,
    library: Option<&Path>,
) -> Result<Server, BenchError> {
    let (binary, dir) = (lab.binary()?, lab.fresh_dir("secret"));
    let secret = dir.join("secret");
    let mut all = vec![
        "--cluster-listen=127.0.0.1:0".to_owned(),
        format!("--cluster-secret-file={}", secret.display()),
        match peer {
            Some(peer) => format!("--cluster-join={peer}"),
            None => "--cluster-init".to_owned(),
        },
    ];
    all.extend(options.iter().map(|it| (*it).to_owned()));
    fs::create_dir_all(&dir)
        .and_then(|()| fs::write(&secret, "the-secret-of-a-cluster-on-loopback"))
        .map_err(BenchError::io("writing the cluster's secret"))?;
    let started = Server::start(binary, lab.fresh_dir("server"), &all, library);
    drop(fs::remove_dir_all(&dir));
    started
}

/// A field of a node's cluster status that is not null.
pub(crate) fn status(node: &Server, field: &str) -> Result<Value, BenchError> {
    let body = http::call(node.endpoint("http")?, "GET /api/tanda/cluster", "")?;
    let status = serde_json::from_str::<Value>(&body).unwrap_or_default();
    let value = status.get(field).filter(|it| !it.is_null()).cloned();
    value.ok_or_else(|| BenchError::Stuck(format!("there is no {field} in {body}")))
}

pub(crate) fn groups(node: &Server) -> Result<Vec<Value>, BenchError> {
    Ok(status(node, "groups")?
        .as_array()
        .cloned()
        .unwrap_or_default())
}

/// The ID of the node that leads a queue.
pub(crate) fn queue_leader(node: &Server, queue: &str) -> Result<Value, BenchError> {
    let body = http::call(
        node.endpoint("http")?,
        &format!("GET /api/queues/%2F/{queue}"),
        "",
    )?;
    let found = serde_json::from_str::<Value>(&body).ok();
    let id = found.and_then(|it| {
        it.get("leader")?
            .as_str()?
            .strip_prefix("tanda@")?
            .parse::<u64>()
            .ok()
    });
    id.map(Value::from)
        .ok_or_else(|| BenchError::Stuck(format!("there is no leader in {body}")))
}

/// Checks that each of `nodes` leads a group, and has a whole replica of all.
pub(crate) fn check_replicas(node: &Server, nodes: usize) -> Result<(), BenchError> {
    let groups = groups(node)?;
    let is_whole = |it: &&Value| {
        it.get("up").is_some_and(|it| it == true)
            && it.get("membership").is_some_and(|it| it == "voter")
    };
    let is_settled = |it: &Value| {
        let replicas = it
            .get("replicas")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        replicas.filter(is_whole).count() == nodes && it.get("leader") == it.get("planned_leader")
    };
    if groups.len() == nodes && groups.iter().all(is_settled) {
        return Ok(());
    }
    Err(BenchError::Stuck(format!(
        "the groups did not form: {}",
        Value::from(groups)
    )))
}

fn check_formed(node: &Server, leader: &Value) -> Result<(), BenchError> {
    let nodes = status(node, "nodes")?;
    let is_voter = |it: &&Value| it.get("membership").is_some_and(|it| it == "voter");
    let voters = nodes.as_array().into_iter().flatten().filter(is_voter);
    if voters.count() == NODES && status(node, "leader")? == *leader {
        return Ok(());
    }
    Err(BenchError::Stuck(format!(
        "the cluster did not form around node {leader}: {nodes}"
    )))
}

/// Repeats `attempt` until it succeeds or a step's time is over.
pub(crate) fn poll<T>(
    lab: &Lab,
    mut attempt: impl FnMut() -> Result<T, BenchError>,
) -> Result<T, BenchError> {
    let began = Instant::now();
    loop {
        let outcome = attempt();
        if outcome.is_ok() || began.elapsed() > lab.scale.step_max {
            return outcome;
        }
        thread::sleep(Duration::from_millis(5));
    }
}
