//! One tenant loads a broker with a memory limit, while a publisher in another virtual host
//! measures whether it is affected.

mod bystander;
mod channel;
mod consumer;
mod drain;
mod publisher;
mod readers;
mod scenario;
mod tenant;
#[cfg(test)]
mod tests;

use std::time::Duration;

use self::bystander::Bystander;
use self::scenario::{SCENARIOS, Scenario};
use self::tenant::{Endpoints, Tenant};
use super::Workload;
use crate::error::BenchError;
use crate::http::accounted_bytes;
use crate::lab::Lab;
use crate::meter::{as_f64, mib};
use crate::process::Process;
use crate::report::CaseResult;
use crate::server::Server;

pub(super) const WORKLOAD: Workload = Workload {
    name: "isolation",
    cases: |_| SCENARIOS.iter().map(|it| it.name.to_owned()).collect(),
    run,
};

const LIMIT_MIB: u64 = 256;
/// The size of an idle broker, which the limit does not cover.
const IDLE_BYTES: u64 = 15 << 20;
/// A publisher that gets no confirm for this long while it is blocked ends the load.
const BLOCKED_MAX: Duration = Duration::from_secs(3);
/// Consumers that never acknowledge have all that they will get once nothing arrives for this long.
const QUIET: Duration = Duration::from_secs(2);
/// How long the other tenant publishes after the restart.
const AFTER_RESTART: Duration = Duration::from_secs(1);

/// The options of the `isolation` workload.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct Options {
    /// The messages of the `isolation` cases, in percent of their full number. Default: 100.
    #[arg(long, value_name = "PERCENT")]
    isolation_percent: Option<u64>,
    /// The broker's `memory.limit` in the `isolation` cases. Default: 256.
    #[arg(long, value_name = "MIB")]
    isolation_limit_mib: Option<u64>,
    /// Consume the backlog of each `isolation` case, and check its count and order.
    #[arg(long)]
    isolation_drain: bool,
}

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let mut result = CaseResult::new(case);
    match SCENARIOS.iter().find(|it| it.name == case) {
        Some(scenario) if lab.starts_servers() => measure(lab, scenario, &mut result)?,
        _ => result.note("needs a server of its own"),
    }
    Ok(vec![result])
}

fn measure(lab: &Lab, scenario: &Scenario, result: &mut CaseResult) -> Result<(), BenchError> {
    let options = lab.isolation;
    let percent = options
        .isolation_percent
        .unwrap_or(lab.scale.isolation_percent);
    let limit_mib = options.isolation_limit_mib.unwrap_or(LIMIT_MIB);
    let mut scenario = scenario.scaled(percent);
    if options.isolation_drain {
        scenario.delay = Duration::from_millis(600 * percent.max(5));
    }
    let limit = format!("--memory-limit={limit_mib}MiB");
    let mut server = lab.server_with(&[limit])?;
    let mut tenant = Tenant::declare(endpoints(&server)?, scenario)?;

    let bystander = Bystander::start(tenant.endpoints)?;
    let load = tenant.load(BLOCKED_MAX, QUIET)?;
    load.describe(&scenario, result);
    let accounted = accounted_bytes(tenant.endpoints.http)?;
    // A restart discards transient messages.
    let drains_first = options.isolation_drain && !scenario.is_persistent;
    if drains_first {
        tenant.drain(&load)?.describe(result);
    }
    let mut other = bystander.stop()?;
    let peak = peak_rss_bytes(&server);

    server.kill_and_restart()?;
    tenant.endpoints = endpoints(&server)?;
    let bystander = Bystander::start(tenant.endpoints)?;
    std::thread::sleep(AFTER_RESTART);
    let accounted_again = accounted_bytes(tenant.endpoints.http)?;
    if options.isolation_drain && !drains_first {
        tenant.drain(&load)?.describe(result);
    }
    other.add(bystander.stop()?);
    let peak_again = peak_rss_bytes(&server);

    result.push("peak_rss_mib", mib(peak));
    result.push("restart_peak_rss_mib", mib(peak_again));
    let allowed = (limit_mib << 20) / 4 * 5 + IDLE_BYTES;
    let share = as_f64(peak.max(peak_again)) / as_f64(allowed);
    result.push("of_allowed_rss", share);
    if share > 1.0 {
        result.note(format!("resident memory exceeded {:.0} MiB", mib(allowed)));
    }
    result.push("accounted_mib", mib(accounted));
    result.push("restart_accounted_mib", mib(accounted_again));
    result.push("restart_ms", server.ready.as_secs_f64() * 1e3);
    other.describe(result);
    Ok(())
}

fn endpoints(server: &Server) -> Result<Endpoints, BenchError> {
    Ok(Endpoints {
        amqp: server.endpoint("amqp")?,
        http: server.endpoint("http")?,
    })
}

fn peak_rss_bytes(server: &Server) -> u64 {
    let peak = server.process.and_then(Process::peak_rss_bytes);
    peak.unwrap_or_default()
}
