//! The Rust producer and worker. `../workload.py` describes their input and output.
//!
//! The library `tanda` uses named jobs and `TANDA_URL`, and `tanda-plain` the Fila client.

use std::future::ready;
use std::io::{self, BufWriter, Write};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{env, thread};

use serde::{Deserialize, Serialize};
use tanda_client::jobs::{Definition, Jobs};
use tanda_client::{Client, Delivery, Message, Shutdown};
use tokio::task::JoinSet;

type Error = Box<dyn std::error::Error + Send + Sync>;

const QUEUE: &str = "jobs";
const JOB: Definition<Job> = Definition::new("job").queue(QUEUE);
const TIMEOUT: Duration = Duration::from_mins(1);

static SENT: AtomicU32 = AtomicU32::new(0);

#[derive(Serialize, Deserialize)]
struct Job {
    number: u32,
    tenant: String,
    sent_us: u128,
    padding: String,
}

#[derive(Clone)]
enum Library {
    Jobs(Jobs),
    Plain(Client),
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let [library, role, address, concurrency] = arguments.as_slice() else {
        return Err("expected LIBRARY send|work ADDRESS CONCURRENCY; run `make bench-jobs`".into());
    };
    let library = match library.as_str() {
        "tanda-plain" => Library::Plain(Client::connect(address.as_str()).await?),
        _ => Library::Jobs(Jobs::from_env()?),
    };
    if role == "send" {
        send(&library).await
    } else {
        work(&library, concurrency.parse()?).await
    }
}

async fn send(library: &Library) -> Result<(), Error> {
    // This blocks only the main thread, which runs no other task.
    for line in io::stdin().lines() {
        let line = line?;
        let (senders, milliseconds) = line.split_once(' ').ok_or("expected two numbers")?;
        let end = Instant::now() + Duration::from_millis(milliseconds.parse()?);
        let senders = (0..senders.parse::<u16>()?).map(|_| send_until(library.clone(), end));
        for result in senders.collect::<JoinSet<_>>().join_all().await {
            result?;
        }
        writeln!(io::stdout(), "{}", SENT.load(Ordering::Relaxed))?;
    }
    Ok(())
}

async fn send_until(library: Library, end: Instant) -> Result<(), Error> {
    loop {
        let number = SENT.fetch_add(1, Ordering::Relaxed);
        let tenant = 1000_f64.powf((f64::from(number / 20) * 0.618_034).fract());
        let job = Job {
            number,
            tenant: format!("t{}", tenant.floor()),
            sent_us: UNIX_EPOCH.elapsed()?.as_micros(),
            padding: "x".repeat(960),
        };
        let key = number.to_string();
        match &library {
            Library::Jobs(jobs) => {
                let job = JOB.job(&job).tenant(job.tenant).idempotency_key(key);
                jobs.send(job).await?
            }
            Library::Plain(client) => {
                let message = Message::to(QUEUE).json(&job)?;
                let message = message.fairness_key(job.tenant).idempotency_key(key);
                client.producer().send(message).await?
            }
        };
        if Instant::now() >= end {
            return Ok(());
        }
    }
}

async fn work(library: &Library, concurrency: u16) -> Result<(), Error> {
    let (log, handled) = mpsc::channel();
    let handle = move |job: Job| -> Result<(), Error> {
        let now_us = UNIX_EPOCH.elapsed()?.as_micros();
        Ok(log.send((job.number, now_us.saturating_sub(job.sent_us)))?)
    };
    let shutdown = Shutdown::new();
    let stop = shutdown.clone();
    // Unlike a task of the runtime, this thread lets the process exit if the worker fails.
    thread::spawn(move || {
        drop(io::read_to_string(io::stdin()));
        stop.stop(TIMEOUT);
    });
    match library {
        Library::Jobs(jobs) => {
            let worker = jobs.worker().concurrency(concurrency).timeout(TIMEOUT);
            let worker = worker.handle(JOB, move |job| ready(handle(job.args)));
            worker.run_with(shutdown).await?;
        }
        Library::Plain(client) => {
            let handler =
                move |it: Arc<Delivery>| ready(it.json().map_err(Error::from).and_then(&handle));
            let worker = client.consumer().worker(QUEUE).concurrency(concurrency);
            worker.timeout(TIMEOUT).run_with(shutdown, handler).await?;
        }
    }

    let mut out = BufWriter::new(io::stdout());
    for (number, wait_us) in handled.try_iter() {
        writeln!(out, "{number} {wait_us}")?;
    }
    Ok(out.flush()?)
}
