//! The load generators that a workload can use.

use std::process::Command;
use std::time::Instant;

use tokio::task::LocalSet;

use super::broker::Broker;
use super::client::amqp::Amqp;
use super::client::nats::Nats;
use super::client::redis::Redis;
use super::client::{BODY_BYTES, Client, Endpoint, Topology};
use super::load::per_second;
use super::servers::{Servers, output_of};
use super::trial::{Scenario, Trial, within};
use crate::error::BenchError;
use crate::keyed::amaquet::Amaquet;
use crate::keyed::{Connections, Dialect, Op};
use crate::lab::Scale;
use crate::report::median;

/// The seconds of a PerfTest run that are left out, because the JVM is still compiling.
const JVM_WARM_UP_S: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(super) enum Method {
    Queues(Topology, Scenario),
    ExclusiveQueues,
    Keys {
        op: Op,
        in_flight: usize,
    },
    /// RabbitMQ's PerfTest, with these arguments.
    PerfTest(&'static str),
}

impl Method {
    /// Whether the broker's servers serve all runs. RabbitMQ takes longer to start than to measure,
    /// but is not kept once a run has killed a node or left it gigabytes to clean up.
    pub(super) const fn keeps(self, broker: Broker) -> bool {
        use Scenario::{Backlog, Deletion, Failover, Large, Saas};
        let Self::Queues(_, scenario) = self else {
            return false;
        };
        matches!(broker, Broker::RabbitQuorum | Broker::RabbitClassic)
            && !matches!(scenario, Backlog | Deletion | Failover | Large | Saas(_))
    }

    /// Measures once.
    pub(super) fn run(self, servers: &mut Servers, scale: Scale) -> Result<Vec<f64>, BenchError> {
        let endpoint = servers.endpoint()?;
        let rate = match self {
            Self::Queues(topology, scenario) => {
                let run = match endpoint.broker {
                    Broker::Tanda | Broker::RabbitQuorum | Broker::RabbitClassic => queues::<Amqp>,
                    Broker::Nats | Broker::NatsFsync => queues::<Nats>,
                    Broker::Redis => queues::<Redis>,
                };
                return run(servers, topology, scenario, scale);
            }
            Self::ExclusiveQueues => block_on(scale, exclusive_queues(&endpoint, scale)),
            Self::Keys { op, in_flight } if endpoint.broker == Broker::Redis => {
                keys::<Redis>(servers, op, in_flight, scale)
            }
            Self::Keys { op, in_flight } => keys::<Amaquet>(servers, op, in_flight, scale),
            Self::PerfTest(arguments) => perf_test(&endpoint, arguments, scale),
        };
        Ok(vec![rate?])
    }
}

fn queues<C: Client>(
    servers: &mut Servers,
    topology: Topology,
    scenario: Scenario,
    scale: Scale,
) -> Result<Vec<f64>, BenchError> {
    block_on(scale, async {
        let is_kept = Method::Queues(topology, scenario).keeps(servers.endpoint()?.broker);
        let mut trial = Trial::<C>::new(servers, topology, scale).await?;
        let values = trial.run(scenario).await?;
        if is_kept {
            trial.clear().await?;
        }
        Ok(values)
    })
}

pub(super) fn block_on<T>(
    scale: Scale,
    work: impl Future<Output = Result<T, BenchError>>,
) -> Result<T, BenchError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(BenchError::io("starting the runtime"))?;
    LocalSet::new().block_on(&runtime, within(scale.step_max * 5, Box::pin(work)))
}

async fn exclusive_queues(endpoint: &Endpoint, scale: Scale) -> Result<f64, BenchError> {
    let mut client = Amqp::connect(endpoint, Topology::Queue).await?;
    let (began, mut count) = (Instant::now(), 0);
    while began.elapsed() < scale.measure {
        client
            .declare_exclusive(&format!("exclusive{count}"))
            .await?;
        count += 1;
    }
    Ok(per_second(count, began))
}

fn keys<D: Dialect>(
    servers: &Servers,
    op: Op,
    in_flight: usize,
    scale: Scale,
) -> Result<f64, BenchError> {
    let addr = servers.addr("amaquet")?;
    let mut connections = Connections::warmed_up::<D>(addr, op, in_flight, scale.warm_up)?;
    let began = Instant::now();
    connections.run::<D>(scale.measure)?;
    Ok(per_second(connections.answered, began))
}

fn perf_test(endpoint: &Endpoint, arguments: &str, scale: Scale) -> Result<f64, BenchError> {
    let seconds = JVM_WARM_UP_S as u64 + scale.measure.as_secs() + 2;
    let output = output_of(
        Command::new("perf-test")
            .args(["--uri", &format!("amqp://{}", endpoint.addr)])
            .args(["--queue", "q0", "--quorum-queue", "--flag", "persistent"])
            .args([
                "--size",
                &BODY_BYTES.to_string(),
                "--time",
                &seconds.to_string(),
            ])
            .args(arguments.split(' ')),
    )?;
    perf_test_rate(&output)
        .ok_or_else(|| BenchError::Protocol(format!("PerfTest reported no rate:\n{output}")))
}

/// The median of the deliveries per second, or of the confirms if there is no consumer.
fn perf_test_rate(output: &str) -> Option<f64> {
    let rate = |line: &str| {
        let (_, rest) = line
            .split_once(" received: ")
            .or_else(|| line.split_once(" confirmed: "))?;
        rest.split_once(" msg/s")?.0.parse().ok()
    };
    median(
        &output
            .lines()
            .filter_map(rate)
            .skip(JVM_WARM_UP_S)
            .collect::<Vec<_>>(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn perf_test_counts_deliveries_or_else_confirms_after_its_warm_up() {
        let warm_up =
            "id: a, time 1.0 s, sent: 1 msg/s, confirmed: 1 msg/s\n".repeat(JVM_WARM_UP_S);
        let rate = |line| perf_test_rate(&format!("{warm_up}id: a, sent: 9 msg/s, {line}\n"));
        assert_eq!(rate("confirmed: 8 msg/s, nacked: 0 msg/s"), Some(8.0));
        assert_eq!(rate("confirmed: 8 msg/s, received: 7.5 msg/s"), Some(7.5));
        assert_eq!(perf_test_rate(&warm_up), None);
    }
}
