//! The traffic of `saas` for ten times a volume's size, while some of its jobs wait for days.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tanda_test_support::jobs::{self, JOB_BODY_BYTES, Job};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::saas::{JOBS, PREFETCH, PUBLISHERS, WORKERS};
use crate::compare::broker::Broker;
use crate::compare::client::amqp::Amqp;
use crate::compare::client::{Client, Endpoint, Event, Headers, Message, Topology};
use crate::compare::method::block_on;
use crate::error::BenchError;
use crate::lab::{Lab, Scale};
use crate::meter::{as_f64, mib};
use crate::report::CaseResult;
use crate::server::{LOG, Server};
use crate::workloads::Workload;

/// The bodies amount to this many volumes.
const VOLUMES: u64 = 10;
/// One job in this many waits in one of the queues after the first.
const WAITING_OF: u64 = 50;
const WAITING_QUEUES: u64 = 100;
const TOPOLOGY: Topology = Topology::Topic(1 + WAITING_QUEUES);
const DAY_MS: u64 = 86_400_000;
/// Unconfirmed jobs of one publisher.
const IN_FLIGHT_MAX: u64 = 1_000;
/// Unfinished jobs of the first queue, so that only the waiting jobs form a backlog.
const LAG_MAX: u64 = 20_000;
/// The default of `disk.alarm` on a large volume.
const ALARM_BYTES_MAX: u64 = 320 << 20;

pub(crate) const WORKLOAD: Workload = Workload {
    name: "aged",
    cases: |lab| {
        lab.volume_mib
            .iter()
            .map(|it| format!("{it} MiB"))
            .collect()
    },
    run,
};

/// What the publishers and workers share.
#[derive(Default)]
struct Traffic {
    /// These repeat, with new idempotency keys.
    jobs: Vec<Job>,
    total: u64,
    sent: Cell<u64>,
    confirmed: Cell<u64>,
    unfinished: Cell<u64>,
    /// The jobs that have yet to fail once.
    failing: RefCell<BTreeSet<u64>>,
}

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    confirmed: u64,
    disk_bytes: u64,
}

fn run(lab: &Lab, case: &str) -> Result<Vec<CaseResult>, BenchError> {
    let volume_bytes = lab.volume_mib.unwrap_or_default() << 20;
    let mut server = start(lab, volume_bytes)?;
    let body_bytes = VOLUMES * volume_bytes / (Scale::FULL.backlog / lab.scale.backlog);
    let traffic = Traffic {
        jobs: jobs::saas(JOBS, 3_000),
        total: body_bytes / JOB_BODY_BYTES as u64,
        ..Traffic::default()
    };
    // The duration depends on the volume, so `drive` limits only the time without a confirm.
    let unlimited = Scale {
        step_max: Duration::from_millis(DAY_MS),
        ..lab.scale
    };
    let samples = block_on(
        unlimited,
        drive(&server, Rc::new(traffic), lab.scale.step_max),
    )?;
    let mut minutes = samples.windows(1 + (samples.len() / 2).min(60));
    let first = minutes.clone().next().and_then(rate);
    let last = minutes.next_back().and_then(rate);
    let written = server.process.and_then(|it| it.written_bytes());
    let log = server
        .kill()
        .and_then(|dir| fs::read_to_string(dir.join(LOG)).ok());
    let mut result = CaseResult::new(case);
    result.push_some("first_minute_per_s", first);
    result.push_some(
        "last_of_first",
        last.zip(first).map(|(last, first)| last / first),
    );
    result.push_some(
        "written_per_byte",
        written.map(|it| as_f64(it) / as_f64(body_bytes)),
    );
    result.push_some(
        "blocks",
        log.map(|it| as_f64(it.matches("are blocked").count() as u64)),
    );
    result.push_some(
        "most_disk_mib",
        samples.iter().map(|it| it.disk_bytes).max().map(mib),
    );
    Ok(vec![result])
}

/// On a larger file system, `disk.alarm` keeps the broker out of the additional space.
fn start(lab: &Lab, volume_bytes: u64) -> Result<Server, BenchError> {
    let dir = lab.fresh_dir("server");
    let space = fs::create_dir_all(&dir).and_then(|()| Ok(rustix::fs::statvfs(&dir)?));
    let space = space.map_err(BenchError::io("measuring the free disk space"))?;
    let mut options = vec!["--queue-dedup-window=10s".to_owned()];
    if let Some(excess @ 1..) = (space.f_bavail * space.f_frsize).checked_sub(volume_bytes) {
        let alarm = excess + ALARM_BYTES_MAX.min(volume_bytes / 4);
        options.push(format!("--disk-alarm={alarm}B"));
    }
    Server::start(lab.binary()?, dir, &options, None)
}

/// Returns a sample for each second in which the publishers had jobs left.
async fn drive(
    server: &Server,
    traffic: Rc<Traffic>,
    stall_max: Duration,
) -> Result<Vec<Sample>, BenchError> {
    let endpoint = Endpoint {
        broker: Broker::Tanda,
        addr: server.endpoint("amqp")?,
        tls: None,
    };
    let connect = || Amqp::connect(&endpoint, TOPOLOGY);
    connect().await?.declare(1).await?;
    let mut tasks = JoinSet::new();
    for _ in 0..WORKERS {
        let mut worker = connect().await?;
        worker.consume(0, PREFETCH).await?;
        tasks.spawn_local(work(worker, Rc::clone(&traffic)));
    }
    for _ in 0..PUBLISHERS {
        tasks.spawn_local(publish(connect().await?, Rc::clone(&traffic)));
    }
    let mut samples: Vec<Sample> = Vec::new();
    while traffic.confirmed.get() < traffic.total {
        let confirmed = traffic.confirmed.get();
        let stalled = samples.iter().find(|it| it.confirmed == confirmed);
        if stalled.is_some_and(|it| it.at.elapsed() > stall_max) {
            let problem = format!("the broker stopped confirming after {confirmed} jobs");
            return Err(BenchError::Stuck(problem));
        }
        samples.push(Sample {
            at: Instant::now(),
            confirmed,
            disk_bytes: server.disk_bytes().unwrap_or_default(),
        });
        // A task ends only with an error.
        if let Ok(Some(ended)) = timeout(Duration::from_secs(1), tasks.join_next()).await {
            ended.map_err(|it| BenchError::Stuck(it.to_string()))??;
        }
    }
    Ok(samples)
}

fn rate(samples: &[Sample]) -> Option<f64> {
    let [first, .., last] = samples else {
        return None;
    };
    Some(as_f64(last.confirmed - first.confirmed) / (last.at - first.at).as_secs_f64())
}

async fn publish(mut client: Amqp, traffic: Rc<Traffic>) -> Result<(), BenchError> {
    let mut in_flight = 0;
    loop {
        while in_flight < IN_FLIGHT_MAX
            && let Some(message) = traffic.next_message()
        {
            client.publish(message);
            in_flight += 1;
        }
        if in_flight == 0 {
            sleep(Duration::from_millis(10)).await;
            continue;
        }
        client.socket().exchange().await?;
        while let Some(Event::Confirmed(count)) = client.next_event()? {
            in_flight -= count;
            traffic.confirmed.update(|it| it + count);
        }
    }
}

async fn work(mut client: Amqp, traffic: Rc<Traffic>) -> Result<(), BenchError> {
    loop {
        while client.next_event_with(|it| traffic.succeeds(it))?.is_some() {}
        client.socket().exchange().await?;
    }
}

impl Traffic {
    fn next_message(&self) -> Option<Message> {
        let stamp = self.sent.get();
        if stamp == self.total || self.unfinished.get() >= LAG_MAX {
            return None;
        }
        let mut job = *self.jobs.get(usize::try_from(stamp % JOBS).ok()?)?;
        self.sent.set(stamp + 1);
        let mut queue = 0;
        if stamp.is_multiple_of(WAITING_OF) {
            queue = 1 + stamp / WAITING_OF % WAITING_QUEUES;
            job.delay_ms = DAY_MS + stamp.wrapping_mul(0x9e37_79b9_7f4a_7c15) % (23 * DAY_MS);
        } else {
            self.unfinished.update(|it| it + 1);
            self.failing
                .borrow_mut()
                .extend(job.fails_once.then_some(stamp));
        }
        Some(Message {
            number: queue,
            stamp,
            headers: Headers::Job(job),
            is_large: false,
        })
    }

    fn succeeds(&self, stamp: u64) -> bool {
        let succeeds = !self.failing.borrow_mut().remove(&stamp);
        self.unfinished
            .update(|it| it.saturating_sub(succeeds.into()));
        succeeds
    }
}
