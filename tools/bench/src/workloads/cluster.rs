//! Three nodes on one machine: failover, draining, joining, and the cost of replication.

use std::time::Instant;

use tanda_wire::fila::queue_admin::DeliveryDurability;

use super::{Workload, enqueue};
use crate::cluster::{Cluster, check_replicas, poll, queue_leader, start_node, status};
use crate::counters::Limits;
use crate::error::BenchError;
use crate::frames::Shape;
use crate::http;
use crate::lab::{Lab, Producers, check_done, preload};
use crate::meter::{as_f64, mib};
use crate::peers::consumer::{Acks, Consumer, Payloads, Reading};
use crate::pump::{Goal, Pump, Timing};
use crate::report::CaseResult;
use crate::server::Server;
use crate::setup::SetupConn;

pub(super) const WORKLOAD: Workload = Workload {
    name: "cluster",
    cases,
    run,
};

const PAYLOAD_BYTES: usize = 100;
/// Messages that are stored before a failover, or leased before a drain.
const MESSAGES: u64 = 10_000;
/// A joining node copies this many backlogs, and has the time of a step for each.
const JOIN_STEPS: u64 = 10;
const BATCHES: [(&str, u32); 2] = [("batches of 100", 100), ("batches of 1000", 1000)];

fn cases(lab: &Lab) -> Vec<String> {
    let all = ["failover", "drain", "join"]
        .into_iter()
        .chain(BATCHES.map(|it| it.0));
    all.filter(|_| lab.starts_servers())
        .map(str::to_owned)
        .collect()
}

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    match BATCHES.into_iter().find(|it| it.0 == case) {
        Some((_, batch)) => compare(lab, case, batch),
        None if case == "failover" => failover(lab).map(|it| vec![it]),
        None if case == "join" => join(lab).map(|it| vec![it]),
        None => drain(lab).map(|it| vec![it]),
    }
}

const fn shape(queue: &str, batch: u32) -> Shape<'_> {
    Shape {
        queue,
        batch,
        payload_bytes: PAYLOAD_BYTES,
        keys: 0,
    }
}

/// The time from the leader's SIGKILL to the next confirm through a follower.
fn failover(lab: &Lab) -> Result<CaseResult, BenchError> {
    let Cluster {
        leader,
        followers: [follower, _other],
    } = Cluster::start(lab, &[])?;
    let queue = lab.queue(&leader)?;
    preload(lab, &follower, &shape(&queue, 100), MESSAGES)?;
    let killed_at = Instant::now();
    drop(leader);
    poll(lab, || preload(lab, &follower, &shape(&queue, 1), 1))?;
    let mut result = CaseResult::new("failover");
    result.push("first_confirm_ms", killed_at.elapsed().as_secs_f64() * 1e3);
    Ok(result)
}

/// Leases of a fast queue that a new consumer receives again after the leader is drained.
fn drain(lab: &Lab) -> Result<CaseResult, BenchError> {
    // The grace would hide a lost lease.
    let cluster = Cluster::start(lab, &["--queue-reclaim-grace=1ms"])?;
    let (leader, queue) = (&cluster.leader, lab.fresh_name("fast"));
    SetupConn::connect(leader.addr)?.create_queue_with(&queue, None, DeliveryDurability::Fast)?;
    preload(lab, leader, &shape(&queue, 100), MESSAGES)?;
    let mut holder = consumer(leader, &queue)?;
    let reached = holder.run(lab.scale.step_max, Goal::Delivered(MESSAGES))?;
    check_done(&holder, reached, "leasing the messages")?;
    let request = format!(
        "PUT /api/tanda/cluster/nodes/{}/drain",
        status(leader, "node_id")?
    );
    let began = Instant::now();
    http::call(leader.endpoint("http")?, &request, "")?;
    let mut result = CaseResult::new("drain");
    result.push("drain_ms", began.elapsed().as_secs_f64() * 1e3);
    let [first, second] = &cluster.followers;
    let is_first = status(first, "node_id")? == poll(lab, || queue_leader(leader, &queue))?;
    let successor = if is_first { first } else { second };
    // One new message shows that the consumer works.
    preload(lab, successor, &shape(&queue, 1), 1)?;
    let mut next = consumer(successor, &queue)?;
    let reached = next.run(lab.scale.step_max, Goal::Delivered(1))?;
    next.run(lab.scale.measure, Goal::Time)?;
    check_done(&next, reached, "consuming from the new leader")?;
    result.push("leases", as_f64(MESSAGES));
    result.push("leases_lost", as_f64(next.counters.delivered - 1));
    Ok(result)
}

/// A new node copies a backlog that is several times its memory limit.
fn join(lab: &Lab) -> Result<CaseResult, BenchError> {
    let options = [
        "--memory-limit=256MiB",
        "--cluster-log-retention=64MiB",
        "--cluster-snapshot-rate=1GiB",
    ];
    let founder = start_node(lab, &options, None)?;
    let queue = poll(lab, || lab.queue(&founder))?;
    let (messages, payload_bytes) = (JOIN_STEPS * lab.scale.backlog, 1024);
    let backlog = Shape {
        payload_bytes,
        ..shape(&queue, 1000)
    };
    for _ in 0..JOIN_STEPS {
        preload(lab, &founder, &backlog, lab.scale.backlog)?;
    }
    let began = Instant::now();
    let node = start_node(lab, &options, Some(&founder))?;
    let copied = || poll(lab, || check_replicas(&node, 2));
    (1..JOIN_STEPS).fold(copied(), |result, _| result.or_else(|_| copied()))?;
    let mut result = CaseResult::new("join");
    result.push("backlog_mib", mib(messages * payload_bytes as u64));
    result.push("copy_s", began.elapsed().as_secs_f64());
    for (name, node) in [("sender_peak_mib", &founder), ("receiver_peak_mib", &node)] {
        result.push_some(
            name,
            node.process.and_then(|it| it.peak_rss_bytes()).map(mib),
        );
    }
    Ok(result)
}

fn consumer(server: &Server, queue: &str) -> Result<Pump, BenchError> {
    let reading = Reading {
        window: 0,
        acks: Acks::Never,
        payloads: Payloads::Opaque,
    };
    let mut pump = Pump::new(Limits::NONE)?;
    pump.add(
        Lab::link(server)?,
        Consumer::new(queue, reading),
        Timing::Answering,
    )?;
    Ok(pump)
}

/// Durable enqueue on a single node, at a leader and through a follower.
fn compare(lab: &Lab, name: &str, batch: u32) -> Result<Vec<CaseResult>, BenchError> {
    let case = enqueue::Case {
        batch,
        payload_bytes: PAYLOAD_BYTES,
        producers: Producers {
            connections: 4,
            outstanding: 2,
        },
    };
    let measure = |place: &str, server: &Server| {
        let mut result = enqueue::measure(lab, server, case)?;
        result.case = format!("{name}, {place}");
        Ok::<_, BenchError>(result)
    };
    let single = measure("one node", &lab.server()?)?;
    let at_leader = measure("at the leader", &Cluster::start(lab, &[])?.leader)?;
    let Cluster {
        leader: _leader,
        followers: [follower, _other],
    } = Cluster::start(lab, &[])?;
    let forwarded = measure("through a follower", &follower)?;
    let base = single.value("messages_per_s");
    let mut results = vec![single, at_leader, forwarded];
    for result in &mut results {
        let rates = result.value("messages_per_s").zip(base);
        result.push_some(
            "of_one_node",
            rates.map(|(rate, base)| rate / base.max(1e-9)),
        );
    }
    Ok(results)
}
