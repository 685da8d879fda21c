//! The README's example: a worker that sends itself one job, and runs until SIGTERM or Ctrl-C.

use serde::{Deserialize, Serialize};
use tanda_client::HandlerError;
use tanda_client::jobs::{Definition, Job, JobError, Jobs};

#[derive(Serialize, Deserialize)]
struct Email {
    to: String,
}

const WELCOME: Definition<Email> = Definition::new("welcome").queue("emails").attempts(5);

async fn welcome(job: Job<Email>) -> Result<(), HandlerError> {
    eprintln!("sending to {}", job.args.to);
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), JobError> {
    let jobs = Jobs::from_env()?; // Reads TANDA_URL, and connects at first use.
    let to = "ada@example.com".to_owned();
    jobs.send(WELCOME.job(&Email { to }).tenant("acme")).await?;

    let worker = jobs.worker().handle(WELCOME, welcome);
    worker.concurrency(8).run().await
}
