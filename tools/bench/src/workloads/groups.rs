//! Many queues on three nodes, and the move of one queue.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::Workload;
use crate::cluster::{Cluster, groups, poll, queue_leader, status};
use crate::counters::Limits;
use crate::error::BenchError;
use crate::frames::Shape;
use crate::http;
use crate::lab::{Lab, Producers, add_producers, check_done, preload};
use crate::many_queues::in_parallel;
use crate::meter::{as_f64, mib};
use crate::pump::{Goal, Pump};
use crate::report::CaseResult;
use crate::server::Server;
use crate::setup::SetupConn;

pub(super) const WORKLOAD: Workload = Workload {
    name: "groups",
    cases,
    run,
};

/// The messages that a queue has when it moves, and its fairness keys.
const MOVES: [(&str, u64, u32); 4] = [
    ("move 0", 0, 0),
    ("move 90000", 90_000, 0),
    ("move 1000000", 1_000_000, 0),
    ("move 1000000, 1000 keys", 1_000_000, 1_000),
];

fn cases(lab: &Lab) -> Vec<String> {
    let all = ["idle"].into_iter().chain(MOVES.map(|it| it.0));
    all.filter(|_| lab.starts_servers())
        .map(str::to_owned)
        .collect()
}

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let result = match MOVES.into_iter().find(|it| it.0 == case) {
        Some((_, messages, keys)) => move_queue(lab, case, messages, keys),
        None => idle(lab),
    };
    result.map(|it| vec![it])
}

const fn shape(queue: &str, batch: u32) -> Shape<'_> {
    Shape {
        queue,
        batch,
        payload_bytes: 100,
        keys: 0,
    }
}

/// Declares durable queues, measures the nodes at rest, and then kills the meta group's leader.
fn idle(lab: &Lab) -> Result<CaseResult, BenchError> {
    let Cluster { leader, followers } = Cluster::start(lab, &[])?;
    let names: Vec<_> = (0..lab.scale.queues / 10)
        .map(|it| format!("idle-{it}"))
        .collect();
    let (began, addr) = (Instant::now(), leader.addr);
    in_parallel(&names, |names| {
        let mut conn = SetupConn::connect(addr)?;
        names.iter().try_for_each(|it| conn.create_queue(it))
    })?;
    let mut result = CaseResult::new("idle");
    result.push("queues", as_f64(names.len() as u64));
    result.push(
        "declarations_per_s",
        as_f64(names.len() as u64) / began.elapsed().as_secs_f64(),
    );

    thread::sleep(lab.scale.measure);
    let nodes: Vec<_> = followers
        .iter()
        .chain([&leader])
        .filter_map(|it| it.process)
        .collect();
    let (before, rest): (Vec<_>, _) = (
        nodes.iter().map(|it| it.cpu()).collect(),
        lab.scale.measure * 10,
    );
    thread::sleep(rest);
    let used = nodes
        .iter()
        .zip(before)
        .filter_map(|(it, before)| it.cpu()?.checked_sub(before?));
    result.push_some(
        "cpu_percent",
        used.max().map(|it| 100.0 * it.div_duration_f64(rest)),
    );
    result.push_some(
        "rss_mib",
        nodes.iter().filter_map(|it| it.rss_bytes()).max().map(mib),
    );

    let ([survivor, _], gone) = (&followers, status(&leader, "node_id")?);
    let killed_at = Instant::now();
    drop(leader);
    poll(lab, || {
        let is_led = |it: &serde_json::Value| {
            it.get("leader")
                .is_some_and(|it| it.is_u64() && *it != gone)
        };
        let is_done = groups(survivor)?.iter().all(is_led) && status(survivor, "leader")? != gone;
        is_done.ok_or_else(|| BenchError::Stuck("a group has no leader".to_owned()))
    })?;
    // Consecutive queues are in different groups.
    for name in names.iter().take(10) {
        poll(lab, || preload(lab, survivor, &shape(name, 1), 1))?;
    }
    result.push("all_led_ms", killed_at.elapsed().as_secs_f64() * 1e3);
    Ok(result)
}

/// The longest wait for a confirm on a queue that moves, and on one that stays in its group.
fn move_queue(lab: &Lab, case: &str, messages: u64, keys: u32) -> Result<CaseResult, BenchError> {
    let cluster = Cluster::start(lab, &[])?;
    let (node, [other, _]) = (&cluster.leader, &cluster.followers);
    let (moving, staying) = (lab.queue(node)?, lab.queue(node)?);
    put_leader(node, &moving, node)?;
    put_leader(node, &staying, node)?;
    let messages = messages.min(lab.scale.backlog);
    if messages > 0 {
        preload(
            lab,
            node,
            &Shape {
                keys,
                ..shape(&moving, 100)
            },
            messages,
        )?;
    }
    let (margin, mut result) = (lab.scale.measure / 16, CaseResult::new(case));
    let addr = node.addr;
    for (names, target) in [
        (["moving_before_ms", "staying_before_ms"], None),
        (["moving_ms", "staying_ms"], Some(other)),
    ] {
        let is_over = &AtomicBool::new(false);
        thread::scope(|scope| {
            let running = [&moving, &staying]
                .map(|queue| scope.spawn(move || longest_wait_ms(addr, queue, is_over)));
            thread::sleep(margin);
            let began = Instant::now();
            let moved = target.map(|it| put_leader(node, &moving, it).map(|()| began.elapsed()));
            thread::sleep(margin);
            is_over.store(true, Ordering::Relaxed);
            if let Some(length) = moved.transpose()? {
                result.push("move_ms", length.as_secs_f64() * 1e3);
            }
            for (name, thread) in names.into_iter().zip(running) {
                let panicked = |_panic| BenchError::Protocol("a producer panicked".to_owned());
                result.push(name, thread.join().map_err(panicked)??);
            }
            Ok::<_, BenchError>(())
        })?;
    }

    if queue_leader(node, &staying)? != status(node, "node_id")? {
        result.note("the other queue moved too");
    }
    Ok(result)
}

fn put_leader(node: &Server, queue: &str, target: &Server) -> Result<(), BenchError> {
    let id = status(target, "node_id")?;
    let request = format!("PUT /api/tanda/cluster/queues/%2F/{queue}/leader/{id}");
    http::call(node.endpoint("http")?, &request, "").map(drop)
}

/// Sends one message after another, and returns the longest time between two confirms.
fn longest_wait_ms(addr: SocketAddr, queue: &str, is_over: &AtomicBool) -> Result<f64, BenchError> {
    let (mut pump, node) = (Pump::new(Limits::NONE)?, Server::running(addr, None));
    add_producers(
        &mut pump,
        &node,
        &shape(queue, 1),
        Producers {
            connections: 1,
            outstanding: 1,
        },
    )?;
    let mut longest = Duration::ZERO;
    while !is_over.load(Ordering::Relaxed) {
        let sent_at = Instant::now();
        let reached = pump.run(
            Duration::from_secs(30),
            Goal::Confirmed(pump.counters.confirmed + 1),
        )?;
        check_done(&pump, reached, "publishing during a move")?;
        longest = longest.max(sent_at.elapsed());
    }
    Ok(longest.as_secs_f64() * 1e3)
}
