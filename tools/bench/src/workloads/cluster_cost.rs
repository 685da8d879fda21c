//! The CPU time, disk writes and network traffic of a message that a cluster stores, delivers and
//! deletes.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tanda_wire::amqp::{ShortStr, Table, queue};

use super::{Workload, flood, steady};
use crate::cluster::{Cluster, poll, queue_leader, status};
use crate::error::BenchError;
use crate::flood::amqp::Amqp;
use crate::flood::publisher::Load;
use crate::flood::{Dialect, Flood, QueueShape, Settling, Workers};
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

/// The AMQP cases and their exchanges.
const ROUTES: [(&str, &str); 2] = [
    ("amqp, to the queue", ""),
    ("amqp, topic exchange", "amq.topic"),
];

/// The use of resources so far, or per message.
#[derive(Clone, Copy)]
struct Usage {
    cpu_us: f64,
    disk_bytes: f64,
    /// Of all processes on the machine.
    loopback_bytes: f64,
}

fn cases(lab: &Lab) -> Vec<String> {
    let fila = steady::points().map(|it| steady::name(it.0, it.1));
    let all = fila.chain(ROUTES.map(|it| it.0.to_owned()));
    all.filter(|_| lab.starts_servers()).collect()
}

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let (single, leader, follower);
    if let Some(point) = steady::points().find(|it| steady::name(it.0, it.1) == case) {
        [single] = fila(lab, [&lab.server()?], point)?;
        let cluster = Cluster::start(lab, &[])?;
        [leader, follower] = fila(lab, [&cluster.leader, &cluster.followers[0]], point)?;
    } else if let Some((_, exchange)) = ROUTES.into_iter().find(|it| it.0 == case) {
        [single] = amqp(lab, [&lab.server()?], exchange)?;
        let cluster = Cluster::start(lab, &[])?;
        // The measured follower leads the meta group, so any work of that role shows.
        [leader, follower] = amqp(lab, [&cluster.followers[0], &cluster.leader], exchange)?;
    } else {
        return Ok(Vec::new());
    }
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
fn fila<const N: usize>(
    lab: &Lab,
    nodes: [&Server; N],
    (batch, payload_bytes): (u32, usize),
) -> Result<[Usage; N], BenchError> {
    let first = nodes.first().ok_or_else(unreadable)?;
    let mut pump = steady::warm_up(lab, first, batch, payload_bytes)?;
    let (acked, before) = (pump.counters.acked, nodes.map(usage));
    pump.run(lab.scale.measure, Goal::Time)?;
    let each = per_message(nodes, before, pump.counters.acked - acked);
    settle(lab, &mut pump)?;
    each
}

/// Like [`fila`], with one AMQP publisher and one consumer of a queue that the first node leads.
fn amqp<const N: usize>(
    lab: &Lab,
    nodes: [&Server; N],
    exchange: &'static str,
) -> Result<[Usage; N], BenchError> {
    let first = nodes.first().ok_or_else(unreadable)?;
    let mut setup = Amqp::connect(first.endpoint("amqp")?)?;
    // New queues go to the nodes in turn.
    let queue = poll(lab, || {
        let queue = QueueShape {
            name: lab.fresh_name("q"),
            durable: true,
            exchange,
        };
        setup.declare(&queue)?;
        let is_led = N == 1 || queue_leader(first, &queue.name)? == status(first, "node_id")?;
        is_led
            .then_some(queue)
            .ok_or_else(|| BenchError::Stuck("the node leads no new queue".to_owned()))
    })?;
    if !exchange.is_empty() {
        setup.send_method(&queue::Bind {
            queue: ShortStr::clip(&queue.name),
            exchange: ShortStr::clip(exchange),
            routing_key: ShortStr::clip("*"),
            no_wait: false,
            arguments: Table::default(),
        })?;
        setup.count(&queue.name)?;
    }
    let counters = Flood::new(steady::LAG_MAX, u64::MAX);
    let mut workers = Workers::new(Arc::clone(&counters));
    let load = Load {
        payload_bytes: 100,
        window: Some(1000),
    };
    flood::consume::<Amqp>(&mut workers, first, "amqp", &queue, Settling::Window(8000))?;
    flood::publish::<Amqp>(&mut workers, first, "amqp", &queue, load)?;
    let delivered = |it: &Flood| it.delivered.load(Ordering::Relaxed);
    workers.wait(delivered, 1, lab.scale.step_max)?;
    workers.sleep(lab.scale.warm_up)?;
    let (earlier, before) = (delivered(&counters), nodes.map(usage));
    workers.sleep(lab.scale.measure)?;
    per_message(nodes, before, delivered(&counters) - earlier)
}

fn per_message<const N: usize>(
    nodes: [&Server; N],
    before: [Option<Usage>; N],
    messages: u64,
) -> Result<[Usage; N], BenchError> {
    let messages = as_f64(messages).max(1.0);
    let each = nodes.into_iter().zip(before).map(|(node, before)| {
        let (before, after) = (before?, usage(node)?);
        Some(Usage {
            cpu_us: (after.cpu_us - before.cpu_us) / messages,
            disk_bytes: (after.disk_bytes - before.disk_bytes) / messages,
            loopback_bytes: (after.loopback_bytes - before.loopback_bytes) / messages,
        })
    });
    let each: Option<Vec<_>> = each.collect();
    each.and_then(|it| it.try_into().ok())
        .ok_or_else(unreadable)
}

fn unreadable() -> BenchError {
    BenchError::Stuck("a node's counters in /proc cannot be read".to_owned())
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
