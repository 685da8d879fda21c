//! What many schedules cost while they wait, and when they are due together.

use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};

use super::{Workload, beside, enqueue};
use crate::counters::Limits;
use crate::error::BenchError;
use crate::http;
use crate::lab::{Lab, Producers, settle};
use crate::meter::as_f64;
use crate::process::Process;
use crate::pump::{Goal, Pump};
use crate::report::CaseResult;
use crate::server::Server;

pub(super) const WORKLOAD: Workload = Workload {
    name: "schedules",
    cases: |_| vec!["waiting".to_owned(), "due".to_owned()],
    run: |lab, case| match case {
        "waiting" => waiting(lab),
        _ => due(lab),
    },
};

const PAYLOAD_BYTES: usize = 100;
const PER_IMPORT: usize = 5_000;
/// The interval of the due schedules, in units of the scale's measuring time.
const INTERVALS: u32 = 10;
const POLL: Duration = Duration::from_millis(5);

fn waiting(lab: &Lab) -> Result<Vec<CaseResult>, BenchError> {
    let server = lab.server()?;
    let (queue, addr) = (lab.queue(&server)?, server.endpoint("http")?);
    let usage = || {
        let cpu = || server.process.and_then(Process::cpu).unwrap_or_default();
        // The first pause lets the allocator return the memory of the import.
        std::thread::sleep(lab.scale.measure * 2);
        let before = cpu();
        std::thread::sleep(lab.scale.measure * 2);
        let percent = 50.0
            * cpu()
                .saturating_sub(before)
                .div_duration_f64(lab.scale.measure);
        let resident = server.process.and_then(Process::anonymous_bytes);
        http::accounted_bytes(addr).map(|it| (percent, it, resident.unwrap_or(0)))
    };
    let before = usage()?;
    let rule = json!({"cron": "0 0 29 2 *", "time_zone": "Europe/Berlin"});
    import(lab, addr, &queue, &rule)?;
    let after = usage()?;
    let each = |before: u64, after: u64| {
        as_f64(after.saturating_sub(before)) / f64::from(lab.scale.queues)
    };
    let mut result = CaseResult::new("waiting");
    result.push("cpu_percent_without", before.0);
    result.push("cpu_percent_with", after.0);
    result.push("accounted_bytes_each", each(before.1, after.1));
    result.push("resident_bytes_each", each(before.2, after.2));
    Ok(vec![result])
}

fn due(lab: &Lab) -> Result<Vec<CaseResult>, BenchError> {
    let publish_rate = publish_rate(lab, &lab.server()?)?;
    let server = lab.server()?;
    let (queue, addr) = (lab.queue(&server)?, server.endpoint("http")?);
    let every_ms = u64::try_from((lab.scale.measure * INTERVALS).as_millis()).unwrap_or(1);
    import(lab, addr, &queue, &json!({"every_ms": every_ms}))?;
    let mut pump = Pump::new(Limits::NONE)?;
    beside::load(lab, &server, &mut pump)?;
    // The quiet time ends just before the next occurrence that leaves room for it.
    let quiet_ms = every_ms / u64::from(INTERVALS) * 2;
    let due_ms = (now_ms() + 2 * quiet_ms).next_multiple_of(every_ms);
    pump.run(time_until(due_ms - quiet_ms), Goal::Time)?;
    let quiet = beside::measure(lab, &mut pump)?;
    pump.run(time_until(due_ms), Goal::Time)?;
    pump.counters.end_to_end.clear();
    // Schedules of the same time are stored by name.
    let last = name(lab.scale.queues - 1);
    let request = format!("GET /api/tanda/queues/{queue}/schedules/{last}");
    let deadline = Instant::now() + lab.scale.step_max;
    let watcher = std::thread::spawn(move || wait_for(addr, &request, due_ms, deadline));
    while !watcher.is_finished() {
        pump.run(POLL, Goal::Time)?;
    }
    let gone = |_panic| BenchError::Protocol("the watching thread panicked".to_owned());
    let taken_ms = watcher.join().map_err(gone)??;
    let busy = pump.counters.end_to_end.clone();
    settle(lab, &mut pump)?;
    let rate = f64::from(lab.scale.queues) * 1e3 / as_f64(taken_ms.max(1));
    let mut result = CaseResult::new("due");
    result.push("stored_per_s", rate);
    result.push("published_per_s", publish_rate);
    result.push("of_published", rate / publish_rate);
    result.push("p99_without_us", quiet.micros(99.0));
    result.push("p99_with_us", busy.micros(99.0));
    let ratio = busy.micros(99.0) / quiet.micros(99.0).max(1e-9);
    result.push("p99_with_of_without", ratio);
    Ok(vec![result])
}

fn publish_rate(lab: &Lab, server: &Server) -> Result<f64, BenchError> {
    let case = enqueue::Case {
        batch: 1,
        payload_bytes: PAYLOAD_BYTES,
        producers: Producers {
            connections: 64,
            outstanding: 16,
        },
    };
    let result = enqueue::measure(lab, server, case)?;
    Ok(result.value("messages_per_s").unwrap_or(f64::NAN))
}

fn name(number: u32) -> String {
    format!("tenant-{number:06}")
}

/// Creates a schedule for each of the scale's number of queues, with a fairness key of its own.
fn import(lab: &Lab, addr: SocketAddr, queue: &str, rule: &Value) -> Result<(), BenchError> {
    let entry = |number: &u32| {
        let message = json!({"payload": "x".repeat(PAYLOAD_BYTES), "fairness_key": name(*number)});
        let mut entry = rule.as_object().cloned().unwrap_or_default();
        let own = json!({"vhost": "/", "queue": queue, "name": name(*number), "message": message});
        entry.extend(own.as_object().cloned().unwrap_or_default());
        entry
    };
    for numbers in Vec::from_iter(0..lab.scale.queues).chunks(PER_IMPORT) {
        let body = json!({"tanda_schedules": Vec::from_iter(numbers.iter().map(entry))});
        http::call(addr, "POST /api/definitions", &body.to_string())?;
    }
    Ok(())
}

/// Returns the milliseconds from an occurrence until the schedule has durably stored it.
fn wait_for(addr: SocketAddr, get: &str, due_ms: u64, end: Instant) -> Result<u64, BenchError> {
    loop {
        let body = http::call(addr, get, "")?;
        let schedule = serde_json::from_str::<Value>(&body).unwrap_or_default();
        if schedule.get("last_time").and_then(Value::as_u64) >= Some(due_ms) {
            return Ok(now_ms().saturating_sub(due_ms));
        }
        if Instant::now() > end {
            return Err(BenchError::Protocol(format!("nothing was stored: {body}")));
        }
        std::thread::sleep(POLL);
    }
}

fn now_ms() -> u64 {
    let since_epoch = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
}

fn time_until(ms: u64) -> Duration {
    Duration::from_millis(ms.saturating_sub(now_ms()))
}
