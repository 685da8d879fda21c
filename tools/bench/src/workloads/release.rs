//! Compares two brokers by their instructions for each message, which Valgrind counts.
//!
//! Each case runs with few and with many messages. The difference excludes the start of a broker.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rustix::process::Signal;
use tanda_client::{Client, Message};
use tanda_test_support::jobs;
use tokio::task::JoinSet;

use super::flood;
use crate::cluster::{NODES, check_replicas, poll, queue_leader, start_node, status};
use crate::error::BenchError;
use crate::flood::amqp::Amqp;
use crate::flood::firemq::Fire;
use crate::flood::publisher::Load;
use crate::flood::{Dialect, Flood, QueueShape, Settling, Workers};
use crate::lab::{Lab, Source};
use crate::meter::as_f64;
use crate::report::{CaseResult, Report};
use crate::server::Server;
use crate::{eprint_text, http};

/// Those of `examples/webhooks/definitions.json` that affect a job which succeeds.
const PRODUCTION: &str = r#"{"fairness": "time", "max-in-flight-per-key": 4, "max-attempts": 25,
    "cooldown-after": 5, "message-ttl": 86400000, "dedup-window": 3600000}"#;
const TYPES: &str = r#"{"type-header": "tanda-job"}"#;

struct Case {
    name: &'static str,
    is_cluster: bool,
    /// Of the smaller run. The larger one has five times as many.
    messages: u64,
    load: fn(&Lab, &[Server], u64) -> Result<(), BenchError>,
}

const CASES: [Case; 7] = [
    Case::single("amqp", 20_000, |lab, it, count| {
        stream::<Amqp>(lab, it, "amqp", count)
    }),
    Case::single("firemq", 20_000, |lab, it, count| {
        stream::<Fire>(lab, it, "firemq", count)
    }),
    Case::single("fila", 10_000, |lab, it, count| {
        fila(lab, it, &[], count, 100)
    }),
    Case::single("production", 10_000, |lab, it, count| {
        fila(lab, it, &[PRODUCTION], count, 100)
    }),
    Case::single("production, job types", 10_000, |lab, it, count| {
        fila(lab, it, &[PRODUCTION, TYPES], count, 100)
    }),
    Case::single("production, 1 in flight", 500, |lab, it, count| {
        fila(lab, it, &[PRODUCTION], count, 1)
    }),
    Case {
        name: "production, three nodes",
        is_cluster: true,
        messages: 5000,
        load: |lab, it, count| fila(lab, it, &[PRODUCTION], count, 100),
    },
];

impl Case {
    const fn single(
        name: &'static str,
        messages: u64,
        load: fn(&Lab, &[Server], u64) -> Result<(), BenchError>,
    ) -> Self {
        Self {
            name,
            is_cluster: false,
            messages,
            load,
        }
    }
}

/// Measures each case with the lab's broker and with `previous`. Returns the number of failures.
pub(crate) fn run(
    lab: &Lab,
    previous: &Path,
    only: &str,
    report: &mut Report,
) -> Result<u32, BenchError> {
    let previous = Counter::new(lab, previous)?;
    let current = Counter::new(lab, lab.binary()?)?;
    let compare = |case: &Case| {
        let before = previous.per_message(case)?;
        let after = current.per_message(case)?;
        let mut result = CaseResult::new(case.name);
        result.push("previous_instructions", before);
        result.push("current_instructions", after);
        result.push("change_percent", (after / before - 1.0) * 100.0);
        Ok::<_, BenchError>(result)
    };
    let mut failed = 0;
    for case in CASES.iter().filter(|it| it.name.contains(only)) {
        eprint_text(&format!("release/{}\n", case.name));
        match compare(case) {
            Ok(result) => report.add("release", vec![result]),
            Err(error) => {
                failed += 1;
                eprint_text(&format!("  failed: {error}\n"));
            }
        }
    }
    Ok(failed)
}

/// Runs one binary under Cachegrind.
struct Counter {
    lab: Lab,
    /// Has the script that starts a node, and each node's counts, named by its process ID.
    dir: PathBuf,
}

impl Counter {
    fn new(lab: &Lab, binary: &Path) -> Result<Self, BenchError> {
        let dir = lab.fresh_dir("counts");
        let script = dir.join("tanda");
        let text = format!(
            "#!/bin/sh\nexec valgrind -q --tool=cachegrind --cache-sim=no --fair-sched=yes \
             --cachegrind-out-file=\"${{0%/*}}/%p\" '{}' \"$@\"\n",
            binary.display()
        );
        fs::create_dir_all(&dir)
            .and_then(|()| fs::write(&script, text))
            .and_then(|()| fs::set_permissions(&script, fs::Permissions::from_mode(0o755)))
            .map_err(BenchError::io("writing the script that starts Valgrind"))?;
        let source = Source::Fresh { binary: script };
        let lab = Lab::new(source, dir.clone(), lab.scale);
        Ok(Self { lab, dir })
    }

    fn per_message(&self, case: &Case) -> Result<f64, BenchError> {
        let few = self.count(case, case.messages)?;
        let many = self.count(case, 5 * case.messages)?;
        Ok((many - few) / as_f64(4 * case.messages))
    }

    /// The instructions of all nodes.
    fn count(&self, case: &Case, messages: u64) -> Result<f64, BenchError> {
        let nodes = if case.is_cluster {
            self.start_cluster()?
        } else {
            vec![self.lab.server()?]
        };
        (case.load)(&self.lab, &nodes, messages)?;
        let processes = nodes.iter().filter_map(|it| it.process);
        // SIGKILL would lose the counts, and SIGTERM would add those of a shutdown.
        let pids = processes.map(|it| it.signal(Signal::ALARM));
        let pids = pids.collect::<Result<Vec<_>, _>>()?;
        let counts = pids.into_iter().map(|it| poll(&self.lab, || self.read(it)));
        counts.sum()
    }

    /// Accepts any leader, because Valgrind delays the start of a node enough for an election.
    fn start_cluster(&self) -> Result<Vec<Server>, BenchError> {
        let mut nodes = Vec::new();
        for _ in 0..NODES {
            nodes.push(start_node(&self.lab, &[], nodes.first())?);
        }
        for node in &nodes {
            poll(&self.lab, || check_replicas(node, NODES))?;
        }
        Ok(nodes)
    }

    fn read(&self, pid: u32) -> Result<f64, BenchError> {
        let text = fs::read_to_string(self.dir.join(pid.to_string())).unwrap_or_default();
        let summary = text.rsplit_once("\nsummary: ");
        let count = summary.and_then(|it| it.1.strip_suffix('\n')?.trim().parse().ok());
        count.ok_or_else(|| BenchError::Server(format!("Valgrind has no count of process {pid}")))
    }
}

impl Drop for Counter {
    fn drop(&mut self) {
        // A leftover directory does not affect measurements.
        drop(fs::remove_dir_all(&self.dir));
    }
}

/// Publishes messages of 100 bytes with confirms, and then consumes them.
fn stream<D: Dialect>(
    lab: &Lab,
    nodes: &[Server],
    endpoint: &str,
    messages: u64,
) -> Result<(), BenchError> {
    let server = first(nodes)?;
    let queue = QueueShape {
        name: lab.fresh_name("q"),
        durable: true,
        exchange: "",
    };
    D::connect(server.endpoint(endpoint)?)?.declare(&queue)?;
    let load = Load {
        payload_bytes: 100,
        window: Some(1000),
    };
    let mut publishers = Workers::new(Flood::new(u64::MAX, messages));
    flood::publish::<D>(&mut publishers, server, endpoint, &queue, load)?;
    publishers.join()?;
    let mut consumers = Workers::new(Flood::new(u64::MAX, 0));
    let window = Settling::Window(1000);
    flood::consume::<D>(&mut consumers, server, endpoint, &queue, window)?;
    let delivered = |it: &Flood| it.delivered.load(Ordering::Relaxed);
    consumers.wait(delivered, messages, lab.scale.step_max)
}

/// Sends and completes named jobs of 1 KiB in rounds, so that every run has the same batches.
fn fila(
    lab: &Lab,
    nodes: &[Server],
    settings: &[&str],
    messages: u64,
    round_jobs: usize,
) -> Result<(), BenchError> {
    let queue: Arc<str> = lab.queue(first(nodes)?)?.into();
    // Another node would forward each job, which adds instructions.
    let server = poll(lab, || leader(nodes, &queue))?;
    let request = format!("PATCH /api/tanda/queues/{queue}/settings");
    for it in settings {
        match http::call(server.endpoint("http")?, &request, it) {
            // A release before 0.1.5 runs this case without job types.
            Err(error) if *it == TYPES && error.to_string().contains("type-header") => {}
            result => drop(result?),
        }
    }
    let job = |number: u64| {
        Message::to(Arc::clone(&queue))
            .header("tanda-job", format!("job{}", number % 5))
            .fairness_key(format!("tenant{}", number / 2 % 1000))
            .idempotency_key(number.to_string())
            .payload(&[b'x'; jobs::JOB_BODY_BYTES][..])
    };
    let work = async {
        let client = Client::connect(server.addr.to_string()).await?;
        let subscribe = client.consumer().subscribe(&*queue).prefetch(200);
        let mut deliveries = subscribe.open().await?;
        for first in (0..messages).step_by(round_jobs) {
            let round = (first..).take(round_jobs).map(job).collect();
            for receipt in client.producer().send_batch(round).await {
                receipt?;
            }
            let mut received = Vec::new();
            while received.len() < round_jobs {
                received.push(deliveries.next().await.ok_or("the subscription ended")??);
            }
            let acks = received.into_iter().map(|it| async move { it.ack().await });
            for ack in acks.collect::<JoinSet<_>>().join_all().await {
                ack?;
            }
        }
        Ok::<_, Box<dyn std::error::Error>>(())
    };
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build();
    let runtime = runtime.map_err(BenchError::io("starting the runtime"))?;
    runtime
        .block_on(work)
        .map_err(|error| BenchError::Stuck(format!("sending and completing jobs: {error}")))
}

fn first(nodes: &[Server]) -> Result<&Server, BenchError> {
    let missing = || BenchError::Server("the case has no node".to_owned());
    nodes.first().ok_or_else(missing)
}

fn leader<'a>(nodes: &'a [Server], queue: &str) -> Result<&'a Server, BenchError> {
    if let [node] = nodes {
        return Ok(node);
    }
    let id = queue_leader(first(nodes)?, queue)?;
    let leads = |node: &&Server| status(node, "node_id").is_ok_and(|it| it == id);
    let missing = || BenchError::Stuck(format!("no node has the leader's ID {id}"));
    nodes.iter().find(leads).ok_or_else(missing)
}
