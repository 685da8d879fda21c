//! The time to find one message by its ID among ten million.

use std::net::SocketAddr;
use std::time::Instant;

use tanda_model::MessageId;
use tanda_test_support::http;

use super::Workload;
use crate::counters::Latencies;
use crate::error::BenchError;
use crate::frames::{Shape, Template};
use crate::lab::{Lab, preload};
use crate::report::CaseResult;
use crate::setup::SetupConn;

pub(super) const WORKLOAD: Workload = Workload {
    name: "lookup",
    cases: |_| CASES.map(|it| it.0.to_owned()).into(),
    run,
};

/// The fairness keys take turns, so the pages of all keys cover the same ranges of IDs.
const CASES: [(&str, u32); 3] = [("1 key", 1), ("1000 keys", 1000), ("10000 keys", 10_000)];
/// Multiple of the scale's backlog.
const FACTOR: u64 = 10;
/// The IDs to find, which are spread evenly over the backlog and the keys.
const SAMPLES: u32 = 20;

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let keys = CASES.iter().find(|it| it.0 == case).map_or(1, |it| it.1);
    let server = lab.server()?;
    let (queue, other) = (lab.queue(&server)?, lab.queue(&server)?);
    let shape = |queue, batch| Shape {
        queue,
        batch,
        payload_bytes: 100,
        keys,
    };
    let (mut stored, mut unknown) = (Vec::new(), Vec::new());
    for sample in 0..SAMPLES {
        let messages = FACTOR * lab.scale.backlog / u64::from(SAMPLES);
        preload(lab, &server, &shape(&queue, 1000), messages)?;
        let mut connection = SetupConn::connect(server.addr)?;
        // An ID from another queue lies between the stored ones, so no range check excludes it.
        for (ids, queue) in [(&mut unknown, &other), (&mut stored, &queue)] {
            let mut template = Template::new(&shape(queue, 1), keys / SAMPLES * sample)?;
            ids.push(connection.enqueue(template.frame(1))?);
        }
    }
    let addr = server.endpoint("http")?;
    let stored = find(addr, &queue, &stored, "payload")?;
    let unknown = find(addr, &queue, &unknown, "message_not_found")?;
    let mut result = CaseResult::new(case);
    result.push("stored_p50_ms", stored.micros(50.0) / 1e3);
    result.push("stored_max_ms", stored.micros_max() / 1e3);
    result.push("unknown_p50_ms", unknown.micros(50.0) / 1e3);
    result.push("unknown_max_ms", unknown.micros_max() / 1e3);
    Ok(vec![result])
}

/// Returns the response times. Fails unless each response contains `expected`.
fn find(
    addr: SocketAddr,
    queue: &str,
    ids: &[MessageId],
    expected: &str,
) -> Result<Latencies, BenchError> {
    let mut times = Latencies::new()?;
    for id in ids {
        let request = format!("GET /api/tanda/queues/{queue}/messages/{id}");
        let began = Instant::now();
        let response = http::try_send(addr, &request, "", "");
        times.record(began.elapsed());
        let body = response.map_err(BenchError::io("finding a message"))?.text;
        if !body.contains(expected) {
            return Err(BenchError::Protocol(format!(
                "the response to {request} lacks {expected:?}: {body}"
            )));
        }
    }
    Ok(times)
}
