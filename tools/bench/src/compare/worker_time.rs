//! Eight workers serve two backlogged tenants, one with slow jobs and one with fast jobs.

use std::ops::Range;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::timeout_at;

use super::client::{Client, Event, Headers, Message, Topology};
use super::servers::Servers;
use super::timer::Timer;
use crate::error::BenchError;
use crate::http;
use crate::lab::Scale;

const WORKERS: u32 = 8;
const SLOW_MS: u64 = 400;
const FAST_MS: u64 = 10;

#[derive(Clone, Copy, Debug)]
pub(super) struct WorkerTime {
    /// The definition of a Tanda policy for the queue, in JSON.
    pub(super) policy: Option<&'static str>,
}

/// What one worker did during the measurement.
#[derive(Default)]
struct Work {
    slow_time: Duration,
    fast_jobs: u32,
}

impl WorkerTime {
    /// Returns the slow tenant's percentage of the workers' time, and the fast tenant's jobs per
    /// second. With two queues, each tenant has its own queue and half of the workers.
    pub(super) async fn run<C: Client>(
        self,
        servers: &Servers,
        topology: Topology,
        scale: Scale,
    ) -> Result<Vec<f64>, BenchError> {
        if let Some(definition) = self.policy {
            let policy = format!(r#"{{"pattern": "^q", "definition": {definition}}}"#);
            http::call(servers.addr("http")?, "PUT /api/policies/%2F/q", &policy)?;
        }
        let endpoint = servers.endpoint()?;
        let publisher = C::connect(&endpoint, topology).await?;
        store_jobs(publisher, scale.warm_up + scale.measure).await?;
        let mut clients = Vec::new();
        for worker in 0..u64::from(WORKERS) {
            let mut client = C::connect(&endpoint, topology).await?;
            client.consume_shared(worker % topology.queues(), 1).await?;
            clients.push(client);
        }
        let start = Instant::now() + scale.warm_up;
        let mut workers = JoinSet::new();
        for client in clients {
            workers.spawn_local(work(client, start..start + scale.measure));
        }
        let mut total = Work::default();
        for outcome in workers.join_all().await {
            let work = outcome?;
            total.slow_time += work.slow_time;
            total.fast_jobs += work.fast_jobs;
        }
        Ok(vec![
            100.0 * total.slow_time.div_duration_f64(scale.measure * WORKERS),
            f64::from(total.fast_jobs) / scale.measure.as_secs_f64(),
        ])
    }
}

/// Publishes for the tenants in turn, until either could occupy all workers for `time`.
async fn store_jobs(mut client: impl Client, time: Duration) -> Result<(), BenchError> {
    // A broker may stop reading from a client that does not read its confirms.
    const BATCH: u64 = 200;
    let jobs = 2 * (time * WORKERS).as_millis() / u128::from(FAST_MS);
    for _ in 0..jobs.div_ceil(BATCH.into()) {
        let tenants = [("slow", SLOW_MS), ("fast", FAST_MS)].into_iter().cycle();
        for (number, (tenant, stamp)) in (0..BATCH).zip(tenants) {
            let headers = Headers::Tenant(tenant);
            client.publish(Message {
                number,
                stamp,
                headers,
                is_large: false,
            });
        }
        let mut confirmed = 0;
        while confirmed < BATCH {
            client.socket().exchange().await?;
            while let Some(Event::Confirmed(count)) = client.next_event()? {
                confirmed += count;
            }
        }
    }
    Ok(())
}

async fn work(mut client: impl Client, measured: Range<Instant>) -> Result<Work, BenchError> {
    let (timer, mut work) = (Timer::new()?, Work::default());
    while Instant::now() < measured.end {
        if let Some(Event::Delivered { stamp: job_ms }) = client.next_event()? {
            let start = Instant::now();
            let end = start + Duration::from_millis(job_ms);
            timer.sleep_until(end.min(measured.end)).await?;
            if job_ms == SLOW_MS {
                let (start, end) = (start.max(measured.start), end.min(measured.end));
                work.slow_time += end.saturating_duration_since(start);
            } else if measured.contains(&end) {
                work.fast_jobs += 1;
            }
        } else if let Ok(read) = timeout_at(measured.end.into(), client.socket().exchange()).await {
            read?;
        }
    }
    Ok(work)
}
