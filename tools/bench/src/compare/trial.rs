//! One measurement of a queue workload on one broker.

use std::marker::PhantomData;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::broker::Broker;
use super::client::{Client, Endpoint, Headers, LARGE_BODY_BYTES, Topology};
use super::disk;
use super::jobs::saas;
use super::load::{Counter, Handler, Load, Publisher, per_second};
use super::servers::Servers;
use super::worker_time::WorkerTime;
use crate::error::BenchError;
use crate::lab::Scale;
use crate::meter::mib;
use crate::process::Process;

pub(super) const PREFETCH: u16 = 1000;
/// How far a publisher may be ahead of consumers that should keep up.
const LAG_MAX: u64 = 2000;
/// The interval between the messages whose latency is measured.
pub(super) const PACE: Duration = Duration::from_millis(1);
/// The pause between attempts to use a broker that is not ready.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// What the clients do. `docs/development/internals/benchmarking.md` describes each.
#[derive(Clone, Copy, Debug)]
pub(super) enum Scenario {
    Confirm {
        connections: usize,
        publisher: Publisher,
    },
    Exchange {
        in_flight: u64,
    },
    Large,
    Drain {
        prefetch: u16,
    },
    /// This many workers, each with a prefetch of 1.
    Workers(u16),
    Saas(saas::Variant),
    Stream(Headers),
    Sustained,
    RequestReply,
    Latency,
    Deletion,
    Tenants,
    WorkerTime(WorkerTime),
    Backlog,
    Failover,
}

pub(super) struct Trial<'a, C> {
    servers: &'a mut Servers,
    topology: Topology,
    scale: Scale,
    client: PhantomData<C>,
}

impl<'a, C: Client> Trial<'a, C> {
    /// Declares the topology, and selects the node that leads it.
    pub(super) async fn new(
        servers: &'a mut Servers,
        topology: Topology,
        scale: Scale,
    ) -> Result<Self, BenchError> {
        let endpoint = servers.endpoint()?;
        // A NATS cluster ignores requests until it has a leader.
        let patience = if servers.count() > 1 && endpoint.broker == Broker::Nats {
            Duration::from_millis(700)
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
    pub(super) async fn run(&mut self, scenario: Scenario) -> Result<Vec<f64>, BenchError> {
        Ok(match scenario {
            Scenario::Confirm {
                connections,
                publisher,
            } => vec![self.confirm(connections, publisher).await?],
            Scenario::Exchange { in_flight } => self.exchange(in_flight).await?,
            Scenario::Large => self.large().await?,
            Scenario::Drain { prefetch } => vec![self.drain(prefetch, false).await?],
            Scenario::Workers(count) => vec![self.drain(count, true).await?],
            Scenario::Saas(it) => saas::compare::<C>(self.servers, self.scale, it).await?,
            Scenario::Sustained => self.sustained().await?,
            Scenario::Deletion => vec![self.deletion().await?],
            Scenario::Stream(headers) => vec![
                self.rate(&mut self.stream(headers).await?, |it| &it.delivered)
                    .await?,
            ],
            Scenario::RequestReply => vec![self.request_reply().await?],
            Scenario::Latency => self.latency().await?,
            Scenario::Tenants => self.tenants().await?,
            Scenario::WorkerTime(it) => {
                it.run::<C>(self.servers, self.topology, self.scale).await?
            }
            Scenario::Backlog => self.backlog().await?,
            Scenario::Failover => vec![self.failover().await?],
        })
    }

    /// Deletes the queues, so that the servers can take another trial.
    pub(super) async fn clear(&self) -> Result<(), BenchError> {
        let mut client = self.connect().await?;
        for queue in 0..self.topology.queues() {
            client.delete(queue).await?;
        }
        Ok(())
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

    /// One publisher on each node publishes straight to the queue, and then through the exchange.
    async fn exchange(&self, in_flight_max: u64) -> Result<Vec<f64>, BenchError> {
        let publisher = Publisher {
            in_flight_max,
            ..Publisher::PIPELINED
        };
        let (mut rates, mut confirmed) = ([0.0; 2], 0);
        for (rate, route) in rates.iter_mut().zip([Topology::Queue, self.topology]) {
            let mut load = Load::new(1)?;
            for node in 0..self.servers.count() {
                let client = C::connect(&self.servers.endpoint_of(node)?, route).await?;
                load.add_publisher(client, publisher);
            }
            *rate = self.rate(&mut load, |it| &it.confirmed).await?;
            confirmed += load.progress.confirmed.get();
        }
        self.await_stored(confirmed).await?;
        let [direct, routed] = rates;
        Ok(vec![direct, routed, 100.0 * routed / direct])
    }

    async fn large(&self) -> Result<Vec<f64>, BenchError> {
        let disk = disk::synced_rate(&self.servers.dir, self.scale.measure);
        let disk = disk.map_err(BenchError::io("measuring the disk"))?;
        let rate = self.confirm(1, Publisher::LARGE).await? * mib(LARGE_BODY_BYTES as u64);
        Ok(vec![rate, disk, 100.0 * rate / disk])
    }

    /// If `is_shared`, each unit of the prefetch belongs to another worker.
    async fn drain(&self, prefetch: u16, is_shared: bool) -> Result<f64, BenchError> {
        // A consumer with a small prefetch is much slower than the publisher.
        let Scale {
            backlog, measure, ..
        } = self.scale;
        let total = backlog.min(backlog / 20 * u64::from(prefetch));
        let time_max = measure * if prefetch < PREFETCH { 1 } else { 2 };
        let stored = self.fill(total, time_max).await?;
        let mut load = Load::new(1)?;
        let mut clients = Vec::new();
        if is_shared {
            for _ in 0..prefetch {
                let mut client = self.connect().await?;
                client.consume_shared(0, 1).await?;
                clients.push(client);
            }
        } else {
            clients.push(self.consumer(0, prefetch).await?);
        }
        for client in clients {
            load.add_consumer(client, Handler::Count);
        }
        // The first deliveries need no acknowledgement, so they do not count.
        load.run_until(|it| it.delivered.get() >= u64::from(prefetch).min(stored / 4))
            .await?;
        let (began, before) = (Instant::now(), load.progress.delivered.get());
        load.run_until(|it| it.delivered.get() >= stored || began.elapsed() > measure)
            .await?;
        Ok(per_second(load.progress.delivered.get() - before, began))
    }

    async fn stream(&self, headers: Headers) -> Result<Load, BenchError> {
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
        Ok(load)
    }

    /// The mean and the lowest rate of 60 intervals, which are seconds at full scale.
    async fn sustained(&self) -> Result<Vec<f64>, BenchError> {
        const INTERVALS: u32 = 60;
        let mut load = self.stream(Headers::None).await?;
        load.warm_up(|it| &it.delivered, self.scale.warm_up).await?;
        let (mut sum, mut lowest) = (0.0, f64::MAX);
        for _ in 0..INTERVALS {
            let rate = load
                .rate(|it| &it.delivered, self.scale.measure / 5)
                .await?;
            (sum, lowest) = (sum + rate, lowest.min(rate));
        }
        Ok(vec![sum / f64::from(INTERVALS), lowest])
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
        let (mut load, client) = self.warm_probe().await?;
        Ok(load
            .probe(client, PACE, Headers::None, self.scale.measure)
            .await?
            .to_vec())
    }

    /// The 99th percentile of queue 0's latency after queue 1 was deleted with its backlog.
    async fn deletion(&self) -> Result<f64, BenchError> {
        // That is 1,000 MiB at full scale.
        let total = self.scale.backlog * 16 / 1000;
        let publisher = Publisher {
            total,
            queue: Some(1),
            ..Publisher::LARGE
        };
        fill::<C>(
            self.servers.endpoint()?,
            self.topology,
            publisher,
            Duration::MAX,
        )
        .await?;
        let (mut load, mut client) = self.warm_probe().await?;
        client.delete(1).await?;
        let [_, p99] = load
            .probe(client, PACE, Headers::None, self.scale.measure)
            .await?;
        Ok(p99)
    }

    /// A warmed-up consumer of queue 0, and a connection for its publisher.
    async fn warm_probe(&self) -> Result<(Load, C), BenchError> {
        let mut load = Load::new(1)?;
        load.add_consumer(self.consumer(0, PREFETCH).await?, Handler::Count);
        load.probe(
            self.connect().await?,
            PACE,
            Headers::None,
            self.scale.warm_up,
        )
        .await?;
        Ok((load, self.connect().await?))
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
        let probe = load.probe(self.connect().await?, interval, small, self.scale.measure);
        Ok(probe.await?.to_vec())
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
            let (endpoint, one) = (self.servers.endpoint()?, Publisher::of(1));
            attempts.spawn_local(fill::<C>(endpoint, self.topology, one, Duration::MAX));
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
        let endpoint = self.servers.endpoint()?;
        fill::<C>(endpoint, self.topology, Publisher::of(total), time_max).await
    }

    /// The growth of a counter per second, after the warm-up.
    async fn rate(&self, load: &mut Load, counter: Counter) -> Result<f64, BenchError> {
        load.warm_up(counter, self.scale.warm_up).await?;
        load.rate(counter, self.scale.measure).await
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
            (stored >= confirmed).ok_or_else(|| BenchError::Stuck(missing()))
        })
        .await
    }
}

/// Publishes until the publisher is done or `time_max` is over. Returns how many were confirmed.
async fn fill<C: Client>(
    endpoint: Endpoint,
    topology: Topology,
    publisher: Publisher,
    time_max: Duration,
) -> Result<u64, BenchError> {
    let (mut load, began) = (Load::new(1)?, Instant::now());
    load.add_publisher(C::connect(&endpoint, topology).await?, publisher);
    load.run_until(|it| it.confirmed.get() >= publisher.total || began.elapsed() > time_max)
        .await?;
    Ok(load.progress.confirmed.get())
}

pub(super) async fn retry<T>(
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
