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
use crate::http;
use crate::lab::{Lab, Scale};
use crate::report::CaseResult;
use crate::workloads::Workload;

/// Their bodies take 640 MiB, which is ten times Tanda's default log cache.
pub(super) const JOBS: u64 = 640 << 10;
pub(super) const PUBLISHERS: usize = 8;
pub(super) const WORKERS: usize = 64;
pub(super) const PREFETCH: u16 = 10;

/// The limits are high enough that the largest tenant does not decide the duration.
const PRODUCTION_POLICY: &str = r#"{"pattern": "^q", "definition": {
    "fairness": "time",
    "max-in-flight-per-key": 64,
    "throttles": [
        {"name": "api", "key": ["fairness-key"], "max_deliveries": 20000, "window_ms": 1000}
    ]
}}"#;

const CASES: [(&str, Variant, Deployment); 4] = [
    ("warm", Variant::Warm, Deployment::Single),
    ("cold", Variant::Cold, Deployment::Single),
    ("production, one node", Variant::Production, Deployment::Tls),
    (
        "production, three nodes",
        Variant::Production,
        Deployment::TlsCluster,
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::compare) enum Variant {
    Warm,
    /// The broker restarts before the workers start.
    Cold,
    /// A quarter of the jobs. Tanda has [`PRODUCTION_POLICY`].
    Production,
}

pub(crate) const WORKLOAD: Workload = Workload {
    name: "saas",
    cases: |_| CASES.map(|it| it.0.to_owned()).into(),
    run,
};

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let Some((_, variant, deployment)) = CASES.into_iter().find(|it| it.0 == case) else {
        return Ok(Vec::new());
    };
    let mut servers = Servers::start(lab, Broker::Tanda, deployment)?;
    let result = block_on(lab.scale, async {
        Trial::<Amqp>::new(&mut servers, Topology::Jobs, lab.scale).await?;
        measure::<Amqp>(&mut servers, lab.scale, variant).await
    })?;
    Ok(vec![CaseResult {
        case: case.to_owned(),
        ..result
    }])
}

/// Returns the values of the comparison's rows.
pub(in crate::compare) async fn compare<C: Client>(
    servers: &mut Servers,
    scale: Scale,
    variant: Variant,
) -> Result<Vec<f64>, BenchError> {
    let result = measure::<C>(servers, scale, variant).await?;
    let costs: &[&str] = match variant {
        Variant::Warm | Variant::Cold => {
            &["stored_rss_mib", "to_delivery_s", "cpu_us", "peak_rss_mib"]
        }
        Variant::Production => &["cpu_us", "all_nodes_cpu_us", "peak_rss_mib"],
    };
    let names = ["published_per_s", "completed_per_s"].iter().chain(costs);
    Ok(names.filter_map(|it| result.value(it)).collect())
}

async fn measure<C: Client>(
    servers: &mut Servers,
    scale: Scale,
    variant: Variant,
) -> Result<CaseResult, BenchError> {
    let mut total = JOBS * scale.backlog / Scale::FULL.backlog;
    if variant == Variant::Production {
        total /= 4;
        if servers.endpoint()?.broker == Broker::Tanda {
            http::call(
                servers.addr("http")?,
                "PUT /api/policies/%2F/q",
                PRODUCTION_POLICY,
            )?;
        }
    }
    // The last jobs become due early in the drain, so no worker waits for them.
    let delay_ms_max = u64::try_from(scale.measure.as_millis() * 3 / 5).unwrap_or(u64::MAX);
    let jobs = jobs::saas(total, delay_ms_max);
    let mut backlog =
        Backlog::<C>::store(servers, Topology::Jobs, scale, &jobs, PUBLISHERS).await?;
    if variant == Variant::Cold {
        backlog.restart_cold(PREFETCH).await?;
    }
    backlog.drain(WORKERS, PREFETCH).await?;
    Ok(backlog.result)
}
