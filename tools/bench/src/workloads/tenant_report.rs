//! The time to report one tenant, with two sizes of the other tenants' backlog and dead letters.

use std::net::SocketAddr;
use std::time::Instant;

use serde_json::{Value, json};

use super::Workload;
use crate::counters::Latencies;
use crate::error::BenchError;
use crate::frames::Shape;
use crate::http;
use crate::lab::{Lab, preload};
use crate::report::CaseResult;
use crate::server::Server;

pub(super) const WORKLOAD: Workload = Workload {
    name: "tenant-report",
    cases: |lab| Vec::from_iter(lab.starts_servers().then(|| "10 queues".to_owned())),
    run,
};

const QUEUES: u64 = 10;
const REQUESTS: u32 = 500;
const OTHER_TENANTS: u32 = 1000;
const REQUEST: &str = "GET /api/tanda/tenants/acme";

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let mut brokers = Vec::new();
    for backlog in [lab.scale.backlog / 10, lab.scale.backlog] {
        let server = lab.server()?;
        for _ in 0..QUEUES {
            add_queue(lab, &server, backlog / QUEUES)?;
        }
        check_report(server.endpoint("http")?)?;
        brokers.push((server, Latencies::new()?));
    }
    for _ in 0..REQUESTS {
        for (server, times) in &mut brokers {
            let addr = server.endpoint("http")?;
            let began = Instant::now();
            http::call(addr, REQUEST, "")?;
            times.record(began.elapsed());
        }
    }
    let mut result = CaseResult::new(case);
    if let [(_, small), (_, large)] = brokers.as_slice() {
        result.push("p50_us", small.micros(50.0));
        result.push("p50_10x_us", large.micros(50.0));
        result.push("ratio", large.micros(50.0) / small.micros(50.0).max(1e-9));
    }
    Ok(vec![result])
}

/// The queue is filled twice, so that the first filling overflows into its dead-letter queue.
fn add_queue(lab: &Lab, server: &Server, backlog: u64) -> Result<(), BenchError> {
    let addr = server.endpoint("http")?;
    let queue = lab.queue(server)?;
    let settings = json!({"max-length": backlog + 1, "overflow": "drop-head"}).to_string();
    http::call(
        addr,
        &format!("PATCH /api/tanda/queues/{queue}/settings"),
        &settings,
    )?;
    let shape = Shape {
        queue: &queue,
        batch: 1000,
        payload_bytes: 100,
        keys: OTHER_TENANTS,
    };
    let own = json!({
        "routing_key": queue, "payload": "", "payload_encoding": "string",
        "properties": {"headers": {"x-fairness-key": "acme"}},
    });
    for _ in 0..2 {
        preload(lab, server, &shape, backlog)?;
        http::call(
            addr,
            "POST /api/exchanges/%2F/amq.default/publish",
            &own.to_string(),
        )?;
    }
    Ok(())
}

fn check_report(addr: SocketAddr) -> Result<(), BenchError> {
    let body = http::call(addr, REQUEST, "")?;
    let report: Value = serde_json::from_str(&body).unwrap_or_default();
    let sum = |field: &str| -> u64 {
        let queues = report.get("queues").and_then(Value::as_array);
        (queues.into_iter().flatten())
            .filter_map(|it| it.get(field)?.as_u64())
            .sum()
    };
    if [sum("waiting"), sum("dead_letters")] == [QUEUES; 2] {
        return Ok(());
    }
    Err(BenchError::Protocol(format!(
        "expected a message and a dead letter in each queue: {body}"
    )))
}
