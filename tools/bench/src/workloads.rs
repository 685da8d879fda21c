//! The workloads, one per file. `docs/development/internals/benchmarking.md` describes them.

mod amaquet;
mod amqp;
mod backlog;
mod beside;
mod big;
mod cluster;
mod cluster_cost;
mod demand;
mod enqueue;
mod firemq;
mod flood;
mod footprint;
mod groups;
mod half_frames;
mod idle;
pub(crate) mod isolation;
mod job_batches;
mod keys;
mod latency;
mod lookup;
mod memory;
mod monitoring;
pub(crate) mod release;
mod schedules;
mod scripts;
mod single;
mod steady;
mod tenant_report;
mod throttles;
mod time_fairness;

use crate::compare::jobs::{aged, saas, tenants};
use crate::error::BenchError;
use crate::lab::Lab;
use crate::report::CaseResult;

/// One workload and its cases.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Workload {
    pub(crate) name: &'static str,
    /// Returns the names of the cases.
    pub(crate) cases: fn(&Lab) -> Vec<String>,
    /// Measures one case once. A case may produce several result rows.
    pub(crate) run: fn(&Lab, &str) -> Result<Vec<CaseResult>, BenchError>,
}

/// All workloads, in the order they run.
pub(crate) const ALL: &[Workload] = &[
    idle::WORKLOAD,
    single::WORKLOAD,
    enqueue::WORKLOAD,
    backlog::WORKLOAD,
    saas::WORKLOAD,
    tenants::WORKLOAD,
    aged::WORKLOAD,
    steady::WORKLOAD,
    latency::WORKLOAD,
    keys::WORKLOAD,
    time_fairness::WORKLOAD,
    lookup::WORKLOAD,
    schedules::WORKLOAD,
    job_batches::WORKLOAD,
    demand::WORKLOAD,
    tenant_report::WORKLOAD,
    memory::WORKLOAD,
    half_frames::WORKLOAD,
    beside::WORKLOAD,
    monitoring::WORKLOAD,
    amqp::STREAM,
    amqp::CONFIRM,
    amqp::BACKLOG,
    firemq::STREAM,
    firemq::CONFIRM,
    firemq::BACKLOG,
    amaquet::WORKLOAD,
    scripts::WORKLOAD,
    throttles::WORKLOAD,
    big::WORKLOAD,
    footprint::WORKLOAD,
    isolation::WORKLOAD,
    cluster::WORKLOAD,
    cluster_cost::WORKLOAD,
    groups::WORKLOAD,
];

/// The case list of a single-case workload.
fn only_one(_: &Lab) -> Vec<String> {
    vec!["all".to_owned()]
}
