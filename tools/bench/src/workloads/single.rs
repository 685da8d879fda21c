//! Confirm latency with one message in flight, compared with its limit: a commit of the bare log
//! and a bare round trip.
//!
//! The broker and the log write to the same file system in alternating sub-second turns, so that a
//! disk slowdown affects both.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use super::{Workload, only_one};
use crate::bare_log::BareLog;
use crate::counters::{Latencies, Limits};
use crate::error::BenchError;
use crate::frames::Shape;
use crate::lab::{Lab, Producers, add_producers, settle};
use crate::meter::Meter;
use crate::pump::{Goal, Pump};
use crate::report::CaseResult;

pub(super) const WORKLOAD: Workload = Workload {
    name: "single",
    cases: only_one,
    run,
};

const PAYLOAD_BYTES: usize = 100;
const ONE: Producers = Producers {
    connections: 1,
    outstanding: 1,
};
/// Turns per side in one measurement.
const TURNS: u32 = 8;

fn run(lab: &Lab, _: &str) -> Result<Vec<CaseResult>, BenchError> {
    let server = lab.server()?;
    let queue = lab.queue(&server)?;
    let mut pump = Pump::new(Limits::NONE)?;
    let shape = Shape {
        queue: &queue,
        batch: 1,
        payload_bytes: PAYLOAD_BYTES,
        keys: 0,
    };
    add_producers(&mut pump, &server, &shape, ONE)?;
    let mut log = BareLog::create(&lab.fresh_dir("log"))?;
    let mut commits = Latencies::new()?;
    pump.run(lab.scale.warm_up, Goal::Time)?;
    log.commit_latency(PAYLOAD_BYTES, lab.scale.warm_up, &mut commits)?;
    commits.clear();

    let mut round_trips = Latencies::new()?;
    let mut confirms = Latencies::new()?;
    let meter = Meter::start(server.process);
    let before = pump.counters.confirmed;
    for _ in 0..TURNS {
        // The request that waited while the log had its turn is not counted.
        pump.run(
            lab.scale.step_max,
            Goal::Confirmed(pump.counters.confirmed + 2),
        )?;
        pump.counters.confirms.clear();
        pump.run(lab.scale.measure / TURNS, Goal::Time)?;
        confirms.merge(&pump.counters.confirms);
        log.commit_latency(PAYLOAD_BYTES, lab.scale.measure / TURNS, &mut commits)?;
        echo(lab.scale.measure / TURNS, &mut round_trips)
            .map_err(BenchError::io("measuring a bare round trip"))?;
    }
    let lap = meter.lap();
    let confirmed = pump.counters.confirmed - before;
    let mut result = CaseResult::new("1 message of 100 B outstanding");
    result.push("confirm_p50_us", confirms.micros(50.0));
    result.push("commit_p50_us", commits.micros(50.0));
    let ratio = confirms.micros(50.0) / commits.micros(50.0).max(1e-9);
    result.push("p50_of_commit", ratio);
    result.push("round_trip_p50_us", round_trips.micros(50.0));
    let limit = commits.micros(50.0) + round_trips.micros(50.0);
    result.push("p50_of_limit", confirms.micros(50.0) / limit.max(1e-9));
    result.push("confirm_p10_us", confirms.micros(10.0));
    result.push("commit_p10_us", commits.micros(10.0));
    let ratio = confirms.micros(10.0) / commits.micros(10.0).max(1e-9);
    result.push("p10_of_commit", ratio);
    result.push("confirm_p99_us", confirms.micros(99.0));
    result.push("commit_p99_us", commits.micros(99.0));
    result.push_some(
        "server_cpu_s_per_million",
        lap.server_cpu_per_million(confirmed),
    );
    settle(lab, &mut pump)?;
    Ok(vec![result])
}

/// Measures round trips to a thread that returns each message over a loopback connection.
fn echo(time: Duration, latencies: &mut Latencies) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut client = TcpStream::connect(listener.local_addr()?)?;
    let (server, _) = listener.accept()?;
    thread::spawn(move || -> io::Result<()> {
        let mut message = [0; PAYLOAD_BYTES];
        loop {
            (&server).read_exact(&mut message)?;
            (&server).write_all(&message)?;
        }
    });
    let mut message = [7; PAYLOAD_BYTES];
    let began = Instant::now();
    while began.elapsed() < time {
        let at = Instant::now();
        client.write_all(&message)?;
        client.read_exact(&mut message)?;
        latencies.record(at.elapsed());
    }
    Ok(())
}
