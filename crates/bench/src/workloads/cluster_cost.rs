//! The CPU time, disk writes and network traffic of a message that a cluster stores, delivers and
//! deletes.

use std::fs;

use super::{Workload, steady};
use crate::cluster::Cluster;
use crate::error::BenchError;
use crate::lab::{Lab, settle};
use crate::meter::as_f64;
use crate::pump::Goal;
use crate::report::CaseResult;
use crate::server::Server;

pub(super) const WORKLOAD: Workload = Workload {
    name: "cluster-cost",
    cases,
    run,
};

/// The use of resources so far, or per message.
#[derive(Clone, Copy)]
struct Usage {
    cpu_us: f64,
    disk_bytes: f64,
    /// Of all processes on the machine.
    loopback_bytes: f64,
}

fn cases(lab: &Lab) -> Vec<String> {
    let points = steady::points().filter(|_| lab.starts_servers());
    points.map(|it| steady::name(it.0, it.1)).collect()
}

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let Some(point) = steady::points().find(|it| steady::name(it.0, it.1) == case) else {
        return Ok(Vec::new());
    };
    let [single] = measure(lab, [&lab.server()?], point)?;
    let cluster = Cluster::start(lab, &[])?;
    let [follower, _] = &cluster.followers;
    let [leader, follower] = measure(lab, [&cluster.leader, follower], point)?;
    let mut result = CaseResult::new(case);
    result.push("one_node_cpu_us", single.cpu_us);
    result.push("leader_cpu_us", leader.cpu_us);
    result.push("follower_cpu_us", follower.cpu_us);
    result.push("disk_bytes", leader.disk_bytes.max(follower.disk_bytes));
    result.push("client_bytes", single.loopback_bytes);
    // The clients send the same bytes to a cluster as to one node.
    let replicated = leader.loopback_bytes - single.loopback_bytes;
    result.push("link_bytes", replicated / 2.0);
    Ok(vec![result])
}

/// Loads the first node, and returns each node's use per message.
fn measure<const N: usize>(
    lab: &Lab,
    nodes: [&Server; N],
    (batch, payload_bytes): (u32, usize),
) -> Result<[Usage; N], BenchError> {
    let unreadable = || BenchError::Stuck("a node's counters in /proc cannot be read".to_owned());
    let first = nodes.first().ok_or_else(unreadable)?;
    let mut pump = steady::warm_up(lab, first, batch, payload_bytes)?;
    let (acked, before) = (pump.counters.acked, nodes.map(usage));
    pump.run(lab.scale.measure, Goal::Time)?;
    let messages = as_f64(pump.counters.acked - acked).max(1.0);
    let each = nodes.into_iter().zip(before).map(|(node, before)| {
        let (before, after) = (before?, usage(node)?);
        Some(Usage {
            cpu_us: (after.cpu_us - before.cpu_us) / messages,
            disk_bytes: (after.disk_bytes - before.disk_bytes) / messages,
            loopback_bytes: (after.loopback_bytes - before.loopback_bytes) / messages,
        })
    });
    let each: Option<Vec<_>> = each.collect();
    settle(lab, &mut pump)?;
    each.and_then(|it| it.try_into().ok())
        .ok_or_else(unreadable)
}

fn usage(node: &Server) -> Option<Usage> {
    let (process, devices) = (node.process?, fs::read_to_string("/proc/net/dev").ok()?);
    let loopback = devices.lines().find_map(|it| it.trim().strip_prefix("lo:"));
    Some(Usage {
        cpu_us: process.cpu()?.as_secs_f64() * 1e6,
        disk_bytes: as_f64(process.written_bytes()?),
        loopback_bytes: loopback?.split_whitespace().next()?.parse().ok()?,
    })
}
