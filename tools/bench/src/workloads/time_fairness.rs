//! The delivery rate under many fairness keys with `fairness: time`, beside the default's.

use super::Workload;
use crate::counters::Limits;
use crate::error::BenchError;
use crate::frames::Shape;
use crate::http;
use crate::lab::{Lab, check_done, preload};
use crate::meter::{Lap, Meter};
use crate::peers::consumer::{Acks, Consumer, Payloads, Reading};
use crate::pump::{Goal, Pump, Timing};
use crate::report::CaseResult;

pub(super) const WORKLOAD: Workload = Workload {
    name: "time-fairness",
    cases: |_| CASES.map(|it| it.0.to_owned()).into(),
    run,
};

const TIME: &str = r#"{"fairness": "time"}"#;
const LIMITED: &str = r#"{"fairness": "time", "max-in-flight-per-key": 4}"#;

/// The name, the settings, the divisor of a million keys, and the messages of each key.
/// A key leaves the schedule with its last message, and is ranked again after any other.
const CASES: [(&str, &str, u32, u64); 4] = [
    ("1 per key", TIME, 1, 1),
    ("3 per key", TIME, 1, 3),
    ("limit, 10,000 keys", LIMITED, 100, 100),
    ("limit, 100,000 keys", LIMITED, 10, 10),
];

/// Acknowledgements are included, because time fairness also works at the end of a lease.
const READING: Reading = Reading {
    window: 4000,
    acks: Acks::Batches(1000),
    payloads: Payloads::Opaque,
};

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let found = CASES.into_iter().find(|it| it.0 == case);
    let (_, settings, divisor, per_key) = found.unwrap_or(CASES[0]);
    let keys = lab.scale.keyed_backlog / divisor;
    let messages = per_key * u64::from(keys);
    let default = drain(lab, r#"{"fairness": "deliveries"}"#, keys, messages)?;
    let time = drain(lab, settings, keys, messages)?;
    let mut result = CaseResult::new(case);
    result.push("default_per_s", default.rate(messages));
    result.push("time_per_s", time.rate(messages));
    result.push(
        "time_of_default",
        time.rate(messages) / default.rate(messages),
    );
    result.push_some(
        "default_cpu_s_per_million",
        default.server_cpu_per_million(messages),
    );
    result.push_some(
        "time_cpu_s_per_million",
        time.server_cpu_per_million(messages),
    );
    let cpu = (time.server_cpu_per_million(messages)).zip(default.server_cpu_per_million(messages));
    result.push_some("cpu_of_default", cpu.map(|(time, default)| time / default));
    Ok(vec![result])
}

fn drain(lab: &Lab, settings: &str, keys: u32, messages: u64) -> Result<Lap, BenchError> {
    let server = lab.server()?;
    let queue = lab.queue(&server)?;
    http::call(
        server.endpoint("http")?,
        &format!("PATCH /api/tanda/queues/{queue}/settings"),
        settings,
    )?;
    let shape = Shape {
        queue: &queue,
        batch: 1000,
        payload_bytes: 100,
        keys,
    };
    preload(lab, &server, &shape, messages)?;
    let mut pump = Pump::new(Limits {
        delivered_expected: messages,
        ..Limits::NONE
    })?;
    let consumer = Consumer::new(&queue, READING);
    pump.add(Lab::link(&server)?, consumer, Timing::Answering)?;
    let meter = Meter::start(server.process);
    let reached = pump.run(lab.scale.step_max, Goal::Acked(messages))?;
    let lap = meter.lap();
    check_done(&pump, reached, "draining the keys").map(|()| lap)
}
