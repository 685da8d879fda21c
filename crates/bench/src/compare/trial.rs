//! One measurement of a queue workload on one broker.

use std::cell::Cell;
use std::marker::PhantomData;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::client::{Client, Endpoint, Headers, Topology};
use super::load::{Handler, Load, Progress, Publisher};
use super::servers::Servers;
use super::worker_time::WorkerTime;
use crate::error::BenchError;
use crate::lab::Scale;
use crate::meter::{as_f64, mib};
use crate::process::Process;

const PREFETCH: u16 = 1000;
/// How far a publisher may be ahead of consumers that should keep up.
const LAG_MAX: u64 = 2000;
/// The pause between attempts to use a broker that is not ready.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// What the clients do. `docs/comparison.md` describes each.
#[derive(Clone, Copy, Debug)]
pub(super) enum Scenario {
    Confirm {
        connections: usize,
        publisher: Publisher,
    },
    Drain,
    Stream(Headers),
    RequestReply,
    Latency,
    Tenants,
    WorkerTime(WorkerTime),
    Backlog,
    Failover,
}

pub(super) struct Trial<C> {
    servers: Servers,
    topology: Topology,
    scale: Scale,
    client: PhantomData<C>,
}

impl<C: Client> Trial<C> {
    /// Declares the topology, and selects the node that leads it.
    pub(super) async fn new(
        mut servers: Servers,
        topology: Topology,
        scale: Scale,
    ) -> Result<Self, BenchError> {
        let endpoint = servers.endpoint()?;
        // A NATS cluster ignores requests until it has a leader.
        let patience = if servers.count() > 1 {
            Duration::from_secs(3)
        } else {
            scale.step_max
        };
        let leader = retry(scale, async || {
            let mut client = C::connect(&endpoint, topology).await?;
            within(patience, client.declare(servers.count())).await
        })
        .await?;
        servers.select(leader);
        Ok(Self {
            servers,
            topology,
            scale,
            client: PhantomData,
        })
    }

    /// Returns one value for each row of the workload.
    pub(super) async fn run(mut self, scenario: Scenario) -> Result<Vec<f64>, BenchError> {
        Ok(match scenario {
            Scenario::Confirm {
                connections,
                publisher,
            } => vec![self.confirm(connections, publisher).await?],
            Scenario::Drain => vec![self.drain().await?],
            Scenario::Stream(headers) => vec![self.stream(headers).await?],
            Scenario::RequestReply => vec![self.request_reply().await?],
            Scenario::Latency => self.latency().await?,
            Scenario::Tenants => self.tenants().await?,
            Scenario::WorkerTime(it) => {
                it.run::<C>(&self.servers, self.topology, self.scale)
                    .await?
            }
            Scenario::Backlog => self.backlog().await?,
            Scenario::Failover => vec![self.failover().await?],
        })
    }

    async fn confirm(&self, connections: usize, publisher: Publisher) -> Result<f64, BenchError> {
        let mut clients = Vec::new();
        for _ in 0..connections {
            clients.push(self.connect().await?);
        }
        let mut load = Load::new(1)?;
        clients
            .into_iter()
            .for_each(|it| load.add_publisher(it, publisher));
        let rate = self.rate(&mut load, |it| &it.confirmed).await?;
        let confirmed = load.progress.confirmed.get();
        drop(load);
        // A broker also confirms a message that matches no queue.
        self.await_stored(confirmed).await?;
        Ok(rate)
    }

    async fn drain(&self) -> Result<f64, BenchError> {
        let stored = self
            .fill(self.scale.backlog, self.scale.measure * 2)
            .await?;
        let mut load = Load::new(1)?;
        load.add_consumer(self.consumer(0, PREFETCH).await?, Handler::Count);
        // The first deliveries need no acknowledgement, so they do not count.
        load.run_until(|it| it.delivered.get() >= u64::from(PREFETCH).min(stored / 4))
            .await?;
        let (began, before) = (Instant::now(), load.progress.delivered.get());
        let time_max = self.scale.measure;
        load.run_until(|it| it.delivered.get() >= stored || began.elapsed() > time_max)
            .await?;
        Ok(per_second(load.progress.delivered.get() - before, began))
    }

    async fn stream(&self, headers: Headers) -> Result<f64, BenchError> {
        let mut load = Load::new(self.topology.queues())?;
        for queue in 0..self.topology.queues() {
            load.add_consumer(self.consumer(queue, PREFETCH).await?, Handler::Count);
        }
        let publisher = Publisher {
            lag_max: LAG_MAX,
            headers,
            ..Publisher::PIPELINED
        };
        load.add_publisher(self.connect().await?, publisher);
        self.rate(&mut load, |it| &it.delivered).await
    }

    async fn request_reply(&self) -> Result<f64, BenchError> {
        let (mut load, mut replies) = (Load::new(1)?, self.connect().await?);
        replies.consume_replies().await?;
        load.add_consumer(replies, Handler::Count);
        load.add_consumer(self.consumer(0, PREFETCH).await?, Handler::Reply);
        let requester = Publisher {
            lag_max: 1,
            ..Publisher::SEQUENTIAL
        };
        load.add_publisher(self.connect().await?, requester);
        self.rate(&mut load, |it| &it.delivered).await
    }

    async fn latency(&self) -> Result<Vec<f64>, BenchError> {
        let mut load = Load::new(1)?;
        load.add_consumer(self.consumer(0, PREFETCH).await?, Handler::Count);
        let interval = Duration::from_millis(1);
        self.probe(&mut load, interval, Headers::None, self.scale.warm_up)
            .await?;
        self.probe(&mut load, interval, Headers::None, self.scale.measure)
            .await
    }

    async fn tenants(&self) -> Result<Vec<f64>, BenchError> {
        let mut load = Load::new(1)?;
        let large = Publisher {
            lag_max: LAG_MAX,
            headers: Headers::Tenant("large"),
            ..Publisher::PIPELINED
        };
        load.add_publisher(self.connect().await?, large);
        load.run_until(|it| it.confirmed.get() >= LAG_MAX).await?;
        let work = Handler::Work(Duration::from_millis(1));
        load.add_consumer(self.consumer(0, 10).await?, work);
        let (interval, small) = (Duration::from_millis(10), Headers::Tenant("small"));
        self.probe(&mut load, interval, small, self.scale.measure)
            .await
    }

    async fn backlog(&mut self) -> Result<Vec<f64>, BenchError> {
        let stored = self.fill(self.scale.backlog, Duration::MAX).await?;
        sleep(self.scale.measure).await;
        let resident = self.servers.process().and_then(Process::rss_bytes);
        let resident =
            resident.ok_or_else(|| BenchError::Server("the broker exited".to_owned()))?;
        let began = Instant::now();
        self.servers.kill_and_restart()?;
        self.await_stored(stored).await?;
        Ok(vec![mib(resident), began.elapsed().as_secs_f64()])
    }

    async fn failover(&mut self) -> Result<f64, BenchError> {
        let stored = self.fill(1000, Duration::MAX).await?;
        sleep(self.scale.warm_up).await;
        let began = Instant::now();
        self.servers.kill_first();
        // A broker may hold, refuse or drop a publish meanwhile, so the attempts overlap.
        let mut attempts = JoinSet::new();
        loop {
            attempts.spawn_local(fill::<C>(self.servers.endpoint()?, 1, Duration::MAX));
            sleep(RETRY_PAUSE).await;
            if std::iter::from_fn(|| attempts.try_join_next()).any(|it| matches!(it, Ok(Ok(_)))) {
                let seconds = began.elapsed().as_secs_f64();
                return self.await_stored(stored + 1).await.map(|()| seconds);
            }
        }
    }

    async fn connect(&self) -> Result<C, BenchError> {
        C::connect(&self.servers.endpoint()?, self.topology).await
    }

    async fn consumer(&self, queue: u64, prefetch: u16) -> Result<C, BenchError> {
        let mut client = self.connect().await?;
        client.consume(queue, prefetch).await.map(|()| client)
    }

    async fn fill(&self, total: u64, time_max: Duration) -> Result<u64, BenchError> {
        fill::<C>(self.servers.endpoint()?, total, time_max).await
    }

    /// The growth of a counter per second, after the warm-up.
    async fn rate(
        &self,
        load: &mut Load,
        counter: fn(&Progress) -> &Cell<u64>,
    ) -> Result<f64, BenchError> {
        load.run_until(|it| counter(it).get() > 0).await?;
        load.run_for(self.scale.warm_up).await?;
        let (began, before) = (Instant::now(), counter(&load.progress).get());
        load.run_for(self.scale.measure).await?;
        Ok(per_second(counter(&load.progress).get() - before, began))
    }

    /// Publishes on a schedule for `time`. Returns the median and the 99th percentile of the
    /// latencies in milliseconds, once all messages have arrived.
    async fn probe(
        &self,
        load: &mut Load,
        interval: Duration,
        headers: Headers,
        time: Duration,
    ) -> Result<Vec<f64>, BenchError> {
        let total = u64::try_from(time.as_micros() / interval.as_micros()).unwrap_or(u64::MAX);
        let publisher = Publisher {
            total,
            interval: Some(interval),
            headers,
            ..Publisher::PIPELINED
        };
        load.progress.latencies.borrow_mut().clear();
        load.add_publisher(self.connect().await?, publisher);
        load.run_for(time).await?;
        load.run_until(|it| it.latencies.borrow().count() >= total)
            .await?;
        let latencies = load.progress.latencies.borrow();
        Ok([50.0, 99.0]
            .map(|it| latencies.micros(it) / 1000.0)
            .to_vec())
    }

    /// Waits until the broker reports that its queues hold the confirmed messages.
    async fn await_stored(&self, confirmed: u64) -> Result<(), BenchError> {
        retry(self.scale, async || {
            let (mut client, mut stored) = (self.connect().await?, 0);
            for queue in 0..self.topology.queues() {
                stored += within(Duration::from_secs(3), client.depth(queue)).await?;
            }
            let missing =
                || format!("the broker confirmed {confirmed} messages, but holds {stored}");
            (stored >= confirmed)
                .then_some(())
                .ok_or_else(|| BenchError::Stuck(missing()))
        })
        .await
    }
}

/// Publishes `total` messages, or as many as `time_max` allows. Returns how many were confirmed.
async fn fill<C: Client>(
    endpoint: Endpoint,
    total: u64,
    time_max: Duration,
) -> Result<u64, BenchError> {
    let (mut load, began) = (Load::new(1)?, Instant::now());
    let client = C::connect(&endpoint, Topology::Queue).await?;
    load.add_publisher(
        client,
        Publisher {
            total,
            ..Publisher::PIPELINED
        },
    );
    load.run_until(|it| it.confirmed.get() >= total || began.elapsed() > time_max)
        .await?;
    Ok(load.progress.confirmed.get())
}

async fn retry<T>(
    scale: Scale,
    attempt: impl AsyncFn() -> Result<T, BenchError>,
) -> Result<T, BenchError> {
    let began = Instant::now();
    loop {
        let outcome = attempt().await;
        if outcome.is_ok() || began.elapsed() > scale.step_max {
            return outcome;
        }
        sleep(RETRY_PAUSE).await;
    }
}

pub(super) async fn within<T>(
    time: Duration,
    work: impl Future<Output = Result<T, BenchError>>,
) -> Result<T, BenchError> {
    let late = |_| {
        Err(BenchError::Stuck(format!(
            "the broker took more than {time:?}"
        )))
    };
    timeout(time, work).await.unwrap_or_else(late)
}

pub(super) fn per_second(count: u64, since: Instant) -> f64 {
    as_f64(count) / since.elapsed().as_secs_f64()
}
