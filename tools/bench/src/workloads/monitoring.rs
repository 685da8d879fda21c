//! List pages and scrapes on a broker with many queues and connections, and the latency of
//! deliveries meanwhile.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use super::beside::{load, measure};
use super::{Workload, only_one};
use crate::counters::{Latencies, Limits};
use crate::error::BenchError;
use crate::frames::{Shape, Template};
use crate::http;
use crate::lab::{Lab, settle};
use crate::pump::Pump;
use crate::report::CaseResult;
use crate::server::Server;
use crate::setup::SetupConn;

pub(super) const WORKLOAD: Workload = Workload {
    name: "monitoring",
    cases: only_one,
    run,
};

const REQUESTS: [(&str, &str); 7] = [
    ("queues", "/api/queues?page=1"),
    (
        "queues by depth",
        "/api/queues?page=1&sort=messages&sort_reverse=true",
    ),
    ("queues by name filter", "/api/queues?page=1&name=many-77"),
    (
        "queues by expression",
        "/api/queues?page=1&use_regex=true&name=7%5Cd%24",
    ),
    ("connections", "/api/connections?page=1"),
    ("overview", "/api/overview"),
    ("scrape", "/metrics"),
];

/// The idle connections answer no pings.
const OPTIONS: [&str; 3] = [
    "--limits-ping-idle=1h",
    "--limits-connections-max=11000",
    "--limits-queues-max=110000",
];

fn run(lab: &Lab, _: &str) -> Result<Vec<CaseResult>, BenchError> {
    let server = lab.server_with(&OPTIONS.map(str::to_owned))?;
    let http = server.endpoint("http")?;
    create_queues(&server, lab.scale.queues)?;
    let connections = (0..lab.scale.queues / 10).map(|_| SetupConn::connect(server.addr));
    let connections = connections.collect::<Result<Vec<_>, _>>()?;
    let mut pump = Pump::new(Limits::NONE)?;
    load(lab, &server, &mut pump)?;
    let mut results = Vec::new();
    for (name, path) in REQUESTS {
        let quiet = measure(lab, &mut pump)?;
        let stop = AtomicBool::new(false);
        let (busy, responses) = std::thread::scope(|scope| {
            let client = scope.spawn(|| repeat(http, path, &stop));
            let busy = measure(lab, &mut pump);
            stop.store(true, Ordering::Relaxed);
            (busy, client.join())
        });
        let panicked = |_panic| BenchError::Protocol("the HTTP client panicked".to_owned());
        let (busy, responses) = (busy?, responses.map_err(panicked)??);
        let mut result = CaseResult::new(name);
        result.push("response_p50_ms", responses.micros(50.0) / 1e3);
        result.push("response_max_ms", responses.micros_max() / 1e3);
        result.push("p99_without_us", quiet.micros(99.0));
        result.push("p99_with_us", busy.micros(99.0));
        result.push("max_without_us", quiet.micros_max());
        result.push("max_with_us", busy.micros_max());
        results.push(result);
    }
    settle(lab, &mut pump)?;
    drop(connections);
    Ok(results)
}

/// Half of the queues hold a message, and the others are their dead-letter queues.
fn create_queues(server: &Server, count: u32) -> Result<(), BenchError> {
    let mut setup = SetupConn::connect(server.addr)?;
    for number in 0..count / 2 {
        let queue = format!("many-{number}");
        setup.create_queue(&queue)?;
        let shape = Shape {
            queue: &queue,
            batch: 1,
            payload_bytes: 100,
            keys: 0,
        };
        setup.exchange(Template::new(&shape, 0)?.frame(1))?;
    }
    Ok(())
}

/// Requests `path` without pause until `stop` is set, and returns the response times.
fn repeat(addr: SocketAddr, path: &str, stop: &AtomicBool) -> Result<Latencies, BenchError> {
    let request = format!("GET {path}");
    let mut times = Latencies::new()?;
    while times.count() == 0 || !stop.load(Ordering::Relaxed) {
        let began = Instant::now();
        http::call(addr, &request, "")?;
        times.record(began.elapsed());
    }
    Ok(times)
}
