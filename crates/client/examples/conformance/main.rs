//! The Rust client's driver for the conformance suite. `sdk/conformance/README.md` specifies the
//! commands.

mod admin;
mod arguments;
mod failure;
mod fila;
mod fire;
mod handles;
mod job_batch;
mod jobs;
mod jobs_args;
mod jobs_reports;
mod jobs_worker;
mod manage;
mod schedule;
mod token;
mod trace;
mod typed_value;
mod worker;

use std::error::Error;
use std::io::{Write, stdin, stdout};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::runtime::Builder;

use arguments::Arguments;
use failure::{Failure, Reply};

#[derive(Default)]
struct Driver {
    fila: fila::Clients,
    fire: fire::Clients,
    workers: worker::Workers,
    managers: manage::Managers,
    jobs: jobs::Clients,
}

impl Driver {
    async fn execute(&self, command: Arguments<'_>) -> Reply {
        let op = command.text("op");
        match op.split_once('.') {
            Some(("fire", op)) => self.fire.execute(op, command).await,
            Some(("jobs", op)) => Box::pin(self.jobs.execute(op, command)).await,
            Some(("token", "set")) => Ok(token::set(command)),
            Some(("manage", op)) => self.managers.execute(&self.fila, op, command).await,
            Some(("fila" | "trace", op)) => self.fila.execute(op, command).await,
            Some(("admin", op)) => {
                admin::execute(&self.fila.client(command)?.admin(), op, command).await
            }
            Some(("worker", op)) => self.workers.execute(&self.fila, op, command).await,
            None if self.fire.owns(command) => self.fire.execute(op, command).await,
            None => self.fila.execute(op, command).await,
            Some(_) => Err(Failure::unsupported(op)),
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let runtime = Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    let driver = Arc::new(Driver::default());
    for line in stdin().lines() {
        let command: Value = serde_json::from_str(&line?)?;
        let driver = Arc::clone(&driver);
        runtime.spawn(async move {
            let id = command.get("id");
            emit(&match driver.execute(Arguments(&command)).await {
                Ok(result) => json!({ "id": id, "ok": result }),
                Err(Failure(error)) => json!({ "id": id, "error": error }),
            });
        });
    }
    runtime.block_on(async {
        driver.jobs.close_all().await;
        driver.fila.close_all().await;
        driver.fire.close_all().await;
    });
    for _ in 0..500 {
        if runtime.metrics().num_alive_tasks() == 0 {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Err("tasks are still running after all clients were closed".into())
}

fn emit(message: &Value) {
    // A failure means that the runner is gone, so the input ends too.
    drop(stdout().write_all(format!("{message}\n").as_bytes()));
}
