//! What the order, the keys and the size of a backlog cost Tanda.

use std::time::{Duration, Instant};

use tanda_test_support::cloud::build_library;
use tanda_test_support::jobs::{self, Job, PLAIN, TENANTS};

use super::backlog::Backlog;
use super::saas;
use crate::compare::broker::Broker;
use crate::compare::client::amqp::Amqp;
use crate::compare::client::{Client, Headers, Topology};
use crate::compare::load::{Handler, Load, per_second};
use crate::compare::method::block_on;
use crate::compare::servers::{Deployment, Servers};
use crate::compare::trial::{PACE, PREFETCH, Trial};
use crate::error::BenchError;
use crate::http;
use crate::lab::Lab;
use crate::report::CaseResult;
use crate::workloads::Workload;

pub(crate) const WORKLOAD: Workload = Workload {
    name: "tenants",
    cases: |_| {
        [
            "shapes",
            "restart",
            "failover",
            "slow-disk",
            "slow-disk-10ms",
        ]
        .map(String::from)
        .into()
    },
    run: |lab, case| match case {
        "shapes" => block_on(lab.scale, shapes(lab)),
        "restart" => block_on(lab.scale, restart(lab)),
        "failover" => block_on(lab.scale, failover(lab)),
        "slow-disk" => block_on(lab.scale, slow_disk(lab, case, Duration::ZERO)),
        _ => block_on(lab.scale, slow_disk(lab, case, Duration::from_millis(10))),
    },
};

async fn shapes(lab: &Lab) -> Result<Vec<CaseResult>, BenchError> {
    const ORDERED: &str = "ordering groups in bursts";
    const POLICY: &str = r#"{"pattern": "^q", "definition": {"ordering-key": ["header:group"]}}"#;
    let (total, mut results) = (lab.scale.backlog, Vec::new());
    let shapes = [
        ("plain", jobs::at_random(total, 1)),
        ("bursts", jobs::in_bursts(total, PLAIN)),
        ("random", jobs::at_random(total, TENANTS)),
        ("unequal", jobs::unequal(total)),
        (
            ORDERED,
            jobs::in_bursts(
                total,
                Job {
                    key_header: "group",
                    ..PLAIN
                },
            ),
        ),
    ];
    for (name, jobs) in shapes {
        let mut servers = Servers::start(lab, Broker::Tanda, Deployment::Single)?;
        if name == ORDERED {
            http::call(servers.addr("http")?, "PUT /api/policies/%2F/q", POLICY)?;
        }
        let mut backlog = store(lab, &mut servers, &jobs).await?;
        backlog.drain(1, PREFETCH).await?;
        add(&mut results, name.to_owned(), backlog.result, "cpu_us");
    }
    Ok(results)
}

async fn restart(lab: &Lab) -> Result<Vec<CaseResult>, BenchError> {
    let mut results = Vec::new();
    for total in [lab.scale.backlog * 4 / 10, lab.scale.backlog * 4] {
        let mut servers = Servers::start(lab, Broker::Tanda, Deployment::Single)?;
        let mut backlog = store(lab, &mut servers, &jobs::at_random(total, TENANTS)).await?;
        backlog.restart_cold(1).await?;
        add(
            &mut results,
            format!("restart, {total}"),
            backlog.result,
            "restart_cpu_s",
        );
    }
    Ok(results)
}

async fn failover(lab: &Lab) -> Result<Vec<CaseResult>, BenchError> {
    let mut results = Vec::new();
    for total in [lab.scale.backlog / 10, lab.scale.backlog] {
        let mut servers = Servers::start(lab, Broker::Tanda, Deployment::Cluster)?;
        let mut backlog = store(lab, &mut servers, &jobs::delayed(total)).await?;
        let began = Instant::now();
        backlog.servers.kill_first();
        backlog.await_delivery(1, began).await?;
        add(
            &mut results,
            format!("failover, {total}"),
            backlog.result,
            "to_delivery_s",
        );
    }
    Ok(results)
}

/// Measures the latency of queue 0, first alone and then while workers drain queue 1.
async fn slow_disk(
    lab: &Lab,
    case: &str,
    job_time: Duration,
) -> Result<Vec<CaseResult>, BenchError> {
    let (scale, topology) = (lab.scale, Topology::Topic(2));
    let mut servers = Servers::start(lab, Broker::Tanda, Deployment::Single)?;
    Trial::<Amqp>::new(&mut servers, topology, scale).await?;
    let jobs = jobs::at_random(scale.backlog, TENANTS);
    let mut backlog = Backlog::<Amqp>::store(&mut servers, topology, scale, &jobs, 1).await?;
    backlog.job_time = job_time;
    restart_with_slow_reads(backlog.servers)?;
    let (endpoint, mut load) = (backlog.servers.endpoint()?, Load::new(1)?);
    let mut consumer = Amqp::connect(&endpoint, topology).await?;
    consumer.consume(0, PREFETCH).await?;
    load.add_consumer(consumer, Handler::Count);
    let probe = async |load: &mut Load, time| {
        let publisher = Amqp::connect(&endpoint, topology).await?;
        load.probe(publisher, PACE, Headers::None, time)
            .await
            .map(|[_, p99]| p99)
    };
    probe(&mut load, scale.measure).await?;
    let quiet = probe(&mut load, scale.measure * 2).await?;
    let began = Instant::now();
    backlog
        .start_workers(&mut load, saas::WORKERS, saas::PREFETCH)
        .await?;
    let draining = probe(&mut load, scale.measure * 2).await?;
    let (mut result, left) = (CaseResult::new(case), backlog.attempts.unfinished.get());
    result.push("completed_per_s", per_second(scale.backlog - left, began));
    result.push("quiet_p99_ms", quiet);
    result.push("p99_ms", draining);
    result.push("ratio", draining / quiet);
    if left == 0 {
        result.note("the backlog was empty before the measurement ended");
    }
    Ok(vec![result])
}

fn restart_with_slow_reads(servers: &mut Servers) -> Result<(), BenchError> {
    let library = build_library(
        &servers.dir.join("slow_reads"),
        include_str!("slow_reads.c"),
    );
    let library = library.map_err(BenchError::io("compiling the library for slow reads"))?;
    servers.kill_and_evict()?;
    servers.preload(&library);
    servers.kill_and_restart()
}

async fn store<'a>(
    lab: &Lab,
    servers: &'a mut Servers,
    jobs: &[Job],
) -> Result<Backlog<'a, Amqp>, BenchError> {
    Trial::<Amqp>::new(servers, Topology::Jobs, lab.scale).await?;
    Backlog::store(servers, Topology::Jobs, lab.scale, jobs, 1).await
}

/// Adds a row, with the ratio of its `metric` to that of the first row.
fn add(results: &mut Vec<CaseResult>, case: String, mut result: CaseResult, metric: &str) {
    let first = results.first().and_then(|it| it.value(metric));
    result.push_some(
        "ratio",
        result
            .value(metric)
            .zip(first)
            .map(|(own, first)| own / first),
    );
    results.push(CaseResult { case, ..result });
}
