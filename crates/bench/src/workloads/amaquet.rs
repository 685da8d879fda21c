//! Values, counters, lists and publishes over 50 connections, with and without pipelining, on Tanda
//! and Redis.
//!
//! The servers are loaded alternately in sub-second turns, so that a temporary slowdown affects
//! both.

use std::marker::PhantomData;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::Workload;
use crate::error::BenchError;
use crate::keyed::amaquet::Amaquet;
use crate::keyed::redis::{self, Redis, RedisServer};
use crate::keyed::{Connections, Dialect, Listener, Op, fill};
use crate::lab::Lab;
use crate::meter::{Meter, as_f64};
use crate::process::Process;
use crate::report::CaseResult;

pub(super) const WORKLOAD: Workload = Workload {
    name: "amaquet",
    cases: |_| cases(),
    run,
};

const CONNECTIONS: usize = 50;
/// Requests in flight per connection.
const WINDOWS: [usize; 2] = [1, 16];
/// Turns per server in one measurement.
const TURNS: u32 = 8;

fn all() -> impl Iterator<Item = (Op, usize)> {
    let with = |window| Op::ALL.map(|op| (op, window));
    WINDOWS.into_iter().flat_map(with)
}

fn name(op: Op, window: usize) -> String {
    format!(
        "{}, {CONNECTIONS} connections, {window} under way",
        op.name()
    )
}

fn cases() -> Vec<String> {
    all().map(|(op, window)| name(op, window)).collect()
}

fn of(case: &str) -> Result<(Op, usize), BenchError> {
    let found = all().find(|&(op, window)| name(op, window) == case);
    found.ok_or_else(|| BenchError::Stuck(format!("there is no case {case}")))
}

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let (op, window) = of(case)?;
    let server = lab.server()?;
    // The comparison is skipped if Redis is not installed.
    let peer = redis::find().map(|binary| RedisServer::start(&binary, lab.fresh_dir("redis")));
    let peer = peer.transpose()?;
    let mut ours =
        Side::<Amaquet>::warm(lab, server.endpoint("amaquet")?, server.process, op, window)?;
    let warm =
        |peer: &RedisServer| Side::<Redis>::warm(lab, peer.addr, Some(peer.process()), op, window);
    let mut theirs = peer.as_ref().map(warm).transpose()?;
    for _ in 0..TURNS {
        ours.turn(lab.scale.measure / TURNS)?;
        if let Some(theirs) = &mut theirs {
            theirs.turn(lab.scale.measure / TURNS)?;
        }
    }
    let mut result = CaseResult::new(case);
    result.push("messages_per_s", ours.rate());
    result.push_some("server_cpu_s_per_million", ours.cpu_per_million());
    result.push("p99_us", ours.conns.latencies.micros(99.0));
    if let Some(theirs) = theirs {
        result.push("redis_per_s", theirs.rate());
        result.push_some("redis_cpu_s_per_million", theirs.cpu_per_million());
        result.push("redis_p99_us", theirs.conns.latencies.micros(99.0));
        result.push("of_redis", ours.rate() / theirs.rate().max(1e-9));
    }
    Ok(vec![result])
}

/// The load on one server and its accumulated results.
struct Side<D> {
    conns: Connections,
    _listener: Option<Listener>,
    meter: Meter,
    elapsed: Duration,
    dialect: PhantomData<D>,
}

impl<D: Dialect> Side<D> {
    fn warm(
        lab: &Lab,
        addr: SocketAddr,
        process: Option<Process>,
        op: Op,
        window: usize,
    ) -> Result<Self, BenchError> {
        if op == Op::Get {
            fill::<D>(addr, CONNECTIONS)?;
        }
        let listener = (op == Op::Publish).then(|| Listener::start::<D>(addr));
        let listener = listener.transpose()?;
        let mut conns = Connections::connect::<D>(addr, CONNECTIONS, op, window)?;
        conns.run::<D>(lab.scale.warm_up)?;
        conns.answered = 0;
        conns.latencies.clear();
        Ok(Self {
            conns,
            _listener: listener,
            meter: Meter::start(process),
            elapsed: Duration::ZERO,
            dialect: PhantomData,
        })
    }

    fn turn(&mut self, length: Duration) -> Result<(), BenchError> {
        let began = Instant::now();
        self.conns.run::<D>(length)?;
        self.elapsed += began.elapsed();
        Ok(())
    }

    fn rate(&self) -> f64 {
        as_f64(self.conns.answered) / self.elapsed.as_secs_f64().max(1e-9)
    }

    fn cpu_per_million(&self) -> Option<f64> {
        self.meter.lap().server_cpu_per_million(self.conns.answered)
    }
}
