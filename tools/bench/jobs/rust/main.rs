//! The Rust producer and worker. `../workload.py` describes their input and output.

use std::env;
use std::io::{self, BufWriter, Write};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use tanda_client::{Client, Delivery, Message};
use tokio::task::{JoinSet, spawn_blocking};

type Error = Box<dyn std::error::Error + Send + Sync>;

const QUEUE: &str = "jobs";

static SENT: AtomicU32 = AtomicU32::new(0);

#[derive(Serialize, Deserialize)]
struct Job {
    number: u32,
    tenant: String,
    sent_us: u128,
    padding: String,
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let [_library, role, address, concurrency] = arguments.as_slice() else {
        return Err("expected LIBRARY send|work ADDRESS CONCURRENCY; run `make bench-jobs`".into());
    };
    let client = Client::connect(address.as_str()).await?;
    if role == "send" {
        send(&client).await
    } else {
        work(&client, concurrency.parse()?).await
    }
}

async fn send(client: &Client) -> Result<(), Error> {
    // This blocks only the main thread, which runs no other task.
    for line in io::stdin().lines() {
        let line = line?;
        let (senders, milliseconds) = line.split_once(' ').ok_or("expected two numbers")?;
        let end = Instant::now() + Duration::from_millis(milliseconds.parse()?);
        let senders = (0..senders.parse::<u16>()?).map(|_| send_until(client.clone(), end));
        for result in senders.collect::<JoinSet<_>>().join_all().await {
            result?;
        }
        writeln!(io::stdout(), "{}", SENT.load(Ordering::Relaxed))?;
    }
    Ok(())
}

async fn send_until(client: Client, end: Instant) -> Result<(), Error> {
    loop {
        let number = SENT.fetch_add(1, Ordering::Relaxed);
        let tenant = 1000_f64.powf((f64::from(number / 20) * 0.618_034).fract());
        let job = Job {
            number,
            tenant: format!("t{}", tenant.floor()),
            sent_us: UNIX_EPOCH.elapsed()?.as_micros(),
            padding: "x".repeat(960),
        };
        // `Message::json` needs a feature that the broker's build of the client lacks.
        let message = Message::to(QUEUE)
            .header("content-type", "application/json")
            .payload(serde_json::to_vec(&job)?)
            .fairness_key(job.tenant)
            .idempotency_key(number.to_string());
        client.producer().send(message).await?;
        if Instant::now() >= end {
            return Ok(());
        }
    }
}

async fn work(client: &Client, concurrency: u16) -> Result<(), Error> {
    let (log, handled) = mpsc::channel();
    let handler = move |delivery: Arc<Delivery>| {
        let log = log.clone();
        async move {
            let job: Job = serde_json::from_slice(delivery.payload())?;
            let now_us = UNIX_EPOCH.elapsed()?.as_micros();
            log.send((job.number, now_us.saturating_sub(job.sent_us)))?;
            Ok::<_, Error>(())
        }
    };
    let input_ended = async { drop(spawn_blocking(|| io::read_to_string(io::stdin())).await) };
    let worker = client.consumer().worker(QUEUE).concurrency(concurrency);
    let worker = worker.timeout(Duration::from_mins(1));
    worker.run_until(input_ended, handler).await?;

    let mut out = BufWriter::new(io::stdout());
    for (number, wait_us) in handled.try_iter() {
        writeln!(out, "{number} {wait_us}")?;
    }
    Ok(out.flush()?)
}
