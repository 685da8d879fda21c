//! The job queue of an application with 10,000 tenants, from the first publish to the last job.

use tanda_test_support::jobs;

use super::backlog::Backlog;
use crate::compare::broker::Broker;
use crate::compare::client::amqp::Amqp;
use crate::compare::client::{Client, Topology};
use crate::compare::method::block_on;
use crate::compare::servers::{Deployment, Servers};
use crate::compare::trial::Trial;
use crate::error::BenchError;
use crate::lab::{Lab, Scale};
use crate::report::CaseResult;
use crate::workloads::Workload;

/// Their bodies take 640 MiB, which is ten times Tanda's default log cache.
pub(super) const JOBS: u64 = 640 << 10;
pub(super) const PUBLISHERS: usize = 8;
pub(super) const WORKERS: usize = 64;
pub(super) const PREFETCH: u16 = 10;

pub(crate) const WORKLOAD: Workload = Workload {
    name: "saas",
    cases: |_| vec!["warm".to_owned(), "cold".to_owned()],
    run,
};

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let mut servers = Servers::start(lab, Broker::Tanda, Deployment::Single)?;
    let result = block_on(lab.scale, async {
        Trial::<Amqp>::new(&mut servers, Topology::Jobs, lab.scale).await?;
        measure::<Amqp>(&mut servers, lab.scale, case == "cold").await
    })?;
    Ok(vec![CaseResult {
        case: case.to_owned(),
        ..result
    }])
}

/// Returns the values of the comparison's rows, with a cold restart.
pub(in crate::compare) async fn compare<C: Client>(
    servers: &mut Servers,
    scale: Scale,
) -> Result<Vec<f64>, BenchError> {
    let result = measure::<C>(servers, scale, true).await?;
    let names = [
        "published_per_s",
        "completed_per_s",
        "stored_rss_mib",
        "to_delivery_s",
        "cpu_us",
        "peak_rss_mib",
    ];
    Ok(names.iter().filter_map(|it| result.value(it)).collect())
}

async fn measure<C: Client>(
    servers: &mut Servers,
    scale: Scale,
    is_cold: bool,
) -> Result<CaseResult, BenchError> {
    // The last jobs become due early in the drain, so no worker waits for them.
    let delay_ms_max = u64::try_from(scale.measure.as_millis() * 3 / 5).unwrap_or(u64::MAX);
    let jobs = jobs::saas(JOBS * scale.backlog / Scale::FULL.backlog, delay_ms_max);
    let mut backlog =
        Backlog::<C>::store(servers, Topology::Jobs, scale, &jobs, PUBLISHERS).await?;
    if is_cold {
        backlog.restart_cold(PREFETCH).await?;
    }
    backlog.drain(WORKERS, PREFETCH).await?;
    Ok(backlog.result)
}
