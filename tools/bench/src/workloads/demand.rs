//! The time to read a queue's demand, with two numbers of tenants.

use std::time::Instant;

use super::{Workload, only_one};
use crate::counters::Latencies;
use crate::error::BenchError;
use crate::frames::Shape;
use crate::http;
use crate::lab::{Lab, preload};
use crate::report::CaseResult;

pub(super) const WORKLOAD: Workload = Workload {
    name: "demand",
    cases: only_one,
    run,
};

const REQUESTS: u32 = 200;
const MESSAGES_PER_KEY: u64 = 3;

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let server = lab.server()?;
    let addr = server.endpoint("http")?;
    let mut queues = Vec::new();
    for keys in [10_000, 100_000] {
        let queue = lab.queue(&server)?;
        let settings = format!("PATCH /api/tanda/queues/{queue}/settings");
        http::call(addr, &settings, r#"{"max-in-flight-per-key": 2}"#)?;
        let shape = Shape {
            queue: &queue,
            batch: 1000,
            payload_bytes: 100,
            keys,
        };
        preload(lab, &server, &shape, MESSAGES_PER_KEY * u64::from(keys))?;
        let request = format!("GET /api/tanda/queues/{queue}/demand");
        queues.push((request, Latencies::new()?));
    }
    for _ in 0..REQUESTS {
        for (request, times) in &mut queues {
            let began = Instant::now();
            http::call(addr, request, "")?;
            times.record(began.elapsed());
        }
    }
    let mut result = CaseResult::new(case);
    if let [(_, few), (_, many)] = queues.as_slice() {
        result.push("p50_10000_keys_us", few.micros(50.0));
        result.push("p50_100000_keys_us", many.micros(50.0));
        result.push("ratio", many.micros(50.0) / few.micros(50.0).max(1e-9));
    }
    Ok(vec![result])
}
