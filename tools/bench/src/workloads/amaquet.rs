//! Values, counters, lists and publishes over 50 connections, with and without pipelining.

use super::Workload;
use crate::error::BenchError;
use crate::keyed::amaquet::Amaquet;
use crate::keyed::{CONNECTIONS, Connections, Op};
use crate::lab::Lab;
use crate::meter::Meter;
use crate::report::CaseResult;

pub(super) const WORKLOAD: Workload = Workload {
    name: "amaquet",
    cases: |_| cases(),
    run,
};

/// Requests in flight per connection.
const WINDOWS: [usize; 2] = [1, 16];

fn all() -> impl Iterator<Item = (Op, usize)> {
    let with = |window| Op::ALL.map(|op| (op, window));
    WINDOWS.into_iter().flat_map(with)
}

fn name(op: Op, window: usize) -> String {
    format!(
        "{}, {CONNECTIONS} connections, {window} in flight",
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
    let addr = server.endpoint("amaquet")?;
    let mut connections = Connections::warmed_up::<Amaquet>(addr, op, window, lab.scale.warm_up)?;
    let meter = Meter::start(server.process);
    connections.run::<Amaquet>(lab.scale.measure)?;
    let mut result = CaseResult::new(case);
    meter
        .lap()
        .describe(connections.answered, server.process, &mut result);
    result.push("p99_us", connections.latencies.micros(99.0));
    Ok(vec![result])
}
