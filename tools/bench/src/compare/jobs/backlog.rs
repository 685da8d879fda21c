//! Stores a backlog of jobs, and runs workers until each job has succeeded.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use tanda_test_support::jobs::Job;

use crate::compare::client::{Client, Endpoint, Event, Headers, Message, Topology};
use crate::compare::load::{Load, Publisher, per_second};
use crate::compare::servers::Servers;
use crate::compare::trial::{retry, within};
use crate::error::BenchError;
use crate::lab::Scale;
use crate::meter::{as_f64, mib};
use crate::process::Process;
use crate::report::CaseResult;

/// The jobs in the last queue of a topology. Each step adds its metrics to `result`.
pub(super) struct Backlog<'a, C> {
    pub(super) servers: &'a mut Servers,
    pub(super) result: CaseResult,
    pub(super) attempts: Rc<Attempts>,
    /// How long a worker takes for each job.
    pub(super) job_time: Duration,
    topology: Topology,
    scale: Scale,
    workers: Vec<C>,
}

/// The deliveries that each job still needs.
pub(super) struct Attempts {
    left: Vec<Cell<u8>>,
    pub(super) unfinished: Cell<u64>,
    deliveries: Cell<u64>,
}

impl<'a, C: Client> Backlog<'a, C> {
    /// Publishes to a topology that has been declared. Each publisher sends one part of `jobs`.
    /// The publishers use the nodes in turn, as do the workers later.
    pub(super) async fn store(
        servers: &'a mut Servers,
        topology: Topology,
        scale: Scale,
        jobs: &[Job],
        publishers: usize,
    ) -> Result<Self, BenchError> {
        let mut parts = Vec::new();
        let part_len = jobs.len().div_ceil(publishers);
        for (first, part) in (0..).step_by(part_len).zip(jobs.chunks(part_len)) {
            let endpoint = servers.endpoint_of(parts.len() % servers.count())?;
            let client = C::connect(&endpoint, topology).await?;
            parts.push(publish(client, topology.queues() - 1, first, part.to_vec()));
        }
        let (mut result, mut tasks, began) = (CaseResult::new(""), JoinSet::new(), Instant::now());
        for part in parts {
            tasks.spawn_local(part);
        }
        tasks
            .join_all()
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
        result.push("published_per_s", per_second(jobs.len() as u64, began));
        tokio::time::sleep(scale.measure * 2 / 5).await;
        result.push_some(
            "stored_rss_mib",
            servers.process().and_then(Process::rss_bytes).map(mib),
        );
        Ok(Self {
            servers,
            result,
            attempts: Rc::new(Attempts::new(jobs)),
            job_time: Duration::ZERO,
            topology,
            scale,
            workers: Vec::new(),
        })
    }

    /// Restarts the broker without its files in the page cache, and connects the first worker.
    pub(super) async fn restart_cold(&mut self, prefetch: u16) -> Result<(), BenchError> {
        self.servers.kill_and_evict()?;
        let began = Instant::now();
        self.servers.kill_and_restart()?;
        self.await_delivery(prefetch, began).await?;
        self.result
            .push("restart_cpu_s", Usage::of(self.servers)?.cpu.as_secs_f64());
        Ok(())
    }

    /// Connects a worker as soon as the broker delivers to it.
    pub(super) async fn await_delivery(
        &mut self,
        prefetch: u16,
        since: Instant,
    ) -> Result<(), BenchError> {
        let endpoint = self.servers.endpoint()?;
        let attempt = async || {
            let mut worker = self.connect(&endpoint, prefetch).await?;
            while worker
                .next_event_with(|it| self.attempts.succeeds(it))?
                .is_none()
            {
                worker.socket().exchange().await?;
            }
            Ok(worker)
        };
        let worker = retry(self.scale, attempt).await?;
        self.result
            .push("to_delivery_s", since.elapsed().as_secs_f64());
        self.workers.push(worker);
        Ok(())
    }

    /// Connects workers until there are `count`, and adds them to `load`.
    pub(super) async fn start_workers(
        &mut self,
        load: &mut Load,
        count: usize,
        prefetch: u16,
    ) -> Result<(), BenchError> {
        while self.workers.len() < count {
            let node = self.workers.len() % self.servers.count();
            let worker = self
                .connect(&self.servers.endpoint_of(node)?, prefetch)
                .await?;
            self.workers.push(worker);
        }
        for worker in self.workers.drain(..) {
            load.add_task(work(worker, Rc::clone(&self.attempts), self.job_time));
        }
        Ok(())
    }

    /// Fails unless every job succeeds.
    pub(super) async fn drain(&mut self, workers: usize, prefetch: u16) -> Result<(), BenchError> {
        let mut load = Load::new(1)?;
        self.start_workers(&mut load, workers, prefetch).await?;
        let Attempts {
            unfinished,
            deliveries,
            ..
        } = &*self.attempts;
        let (jobs, before, began) = (unfinished.get(), Usage::of(self.servers)?, Instant::now());
        while let left @ 1.. = unfinished.get() {
            let progress = load.run_until(|_| unfinished.get() < left);
            within(self.scale.step_max, progress)
                .await
                .map_err(|error| {
                    BenchError::Stuck(format!("{left} jobs did not complete: {error}"))
                })?;
        }
        let (result, after) = (&mut self.result, Usage::of(self.servers)?);
        let each = |total: f64| total / as_f64(deliveries.get());
        result.push("completed_per_s", per_second(jobs, began));
        result.push("cpu_us", each((after.cpu - before.cpu).as_secs_f64() * 1e6));
        if self.servers.count() > 1 {
            let cpu = after.all_nodes_cpu - before.all_nodes_cpu;
            result.push("all_nodes_cpu_us", each(cpu.as_secs_f64() * 1e6));
        }
        result.push(
            "read_bytes",
            each(as_f64(after.read_bytes - before.read_bytes)),
        );
        result.push(
            "disk_bytes",
            each(as_f64(after.disk_bytes - before.disk_bytes)),
        );
        result.push("peak_rss_mib", mib(after.peak_rss_bytes));
        Ok(())
    }

    async fn connect(&self, endpoint: &Endpoint, prefetch: u16) -> Result<C, BenchError> {
        let mut worker = C::connect(endpoint, self.topology).await?;
        worker
            .consume_shared(self.topology.queues() - 1, prefetch)
            .await?;
        Ok(worker)
    }
}

impl Attempts {
    fn new(jobs: &[Job]) -> Self {
        Self {
            left: jobs
                .iter()
                .map(|it| Cell::new(1 + u8::from(it.fails_once)))
                .collect(),
            unfinished: Cell::new(jobs.len() as u64),
            deliveries: Cell::new(0),
        }
    }

    /// Counts a delivery, and returns whether the worker acknowledges it.
    fn succeeds(&self, job: u64) -> bool {
        self.deliveries.update(|it| it + 1);
        let left = usize::try_from(job).ok().and_then(|it| self.left.get(it));
        let before = left.map_or(0, |it| it.replace(it.get().saturating_sub(1)));
        self.unfinished.update(|it| it - u64::from(before == 1));
        before <= 1
    }
}

/// What the first node has used since it started.
struct Usage {
    cpu: Duration,
    all_nodes_cpu: Duration,
    read_bytes: u64,
    disk_bytes: u64,
    peak_rss_bytes: u64,
}

impl Usage {
    fn of(servers: &Servers) -> Result<Self, BenchError> {
        let usage = servers.process().and_then(|it| {
            Some(Self {
                cpu: it.cpu()?,
                all_nodes_cpu: servers.processes().map(|it| it?.cpu()).sum::<Option<_>>()?,
                read_bytes: it.read_bytes()?,
                disk_bytes: it.disk_read_bytes()?,
                peak_rss_bytes: it.peak_rss_bytes()?,
            })
        });
        usage.ok_or_else(|| BenchError::Server("the broker exited".to_owned()))
    }
}

/// `first` is the number of the first job.
async fn publish(
    mut client: impl Client,
    queue: u64,
    first: u64,
    jobs: Vec<Job>,
) -> Result<(), BenchError> {
    let (mut unsent, mut confirmed) = ((first..).zip(&jobs).peekable(), 0);
    while confirmed < jobs.len() as u64 {
        let end = first + confirmed + Publisher::PIPELINED.in_flight_max;
        while let Some((stamp, job)) = unsent.next_if(|it| it.0 < end) {
            client.publish(Message {
                number: queue,
                stamp,
                headers: Headers::Job(*job),
                is_large: false,
            });
        }
        client.socket().exchange().await?;
        while let Some(Event::Confirmed(count)) = client.next_event()? {
            confirmed += count;
        }
    }
    Ok(())
}

async fn work(
    mut client: impl Client,
    attempts: Rc<Attempts>,
    job_time: Duration,
) -> Result<(), BenchError> {
    loop {
        while client
            .next_event_with(|it| attempts.succeeds(it))?
            .is_some()
        {
            if !job_time.is_zero() {
                tokio::time::sleep(job_time).await;
                client.socket().flush().await?;
            }
        }
        client.socket().exchange().await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tanda_test_support::jobs::PLAIN;

    #[test]
    fn a_duplicate_does_not_replace_a_missing_job() {
        let attempts = Attempts::new(&[
            PLAIN,
            Job {
                fails_once: true,
                ..PLAIN
            },
        ]);
        assert_eq!(
            [0, 0, 1, 7].map(|it| attempts.succeeds(it)),
            [true, true, false, true]
        );
        assert_eq!(attempts.unfinished.get(), 1);
        assert!(attempts.succeeds(1));
        assert_eq!(attempts.unfinished.get(), 0);
    }
}
