//! The worker commands.

use std::sync::Arc;

use serde_json::{Value, json};
use tanda_client::{Delivery, WorkerError};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::arguments::Arguments;
use crate::failure::{Failure, Reply, done};
use crate::handles::Handles;
use crate::{emit, fila};

type Jobs = Handles<mpsc::UnboundedSender<Result<(), String>>>;

#[derive(Default)]
pub(crate) struct Workers {
    running: Handles<Mutex<Option<Running>>>,
    jobs: Arc<Jobs>,
}

struct Running {
    /// Dropping it starts the shutdown.
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), WorkerError>>,
}

impl Workers {
    pub(crate) async fn execute(
        &self,
        clients: &fila::Clients,
        op: &str,
        command: Arguments<'_>,
    ) -> Reply {
        match op {
            "start" => self.start(clients, command)?,
            "finish" => {
                let result = command
                    .optional_text("error")
                    .map_or(Ok(()), |it| Err(it.to_owned()));
                // The handler may have been cancelled.
                drop(self.jobs.get(command.get("job"))?.send(result));
            }
            "stop" => self.stop(command).await?,
            _ => return Err(Failure::unsupported(op)),
        }
        Ok(done(()))
    }

    fn start(&self, clients: &fila::Clients, command: Arguments<'_>) -> Result<(), Failure> {
        let consumer = clients.client(command)?.consumer();
        let worker = consumer
            .worker(command.text("queue"))
            .concurrency(command.number("concurrency").unwrap_or(1));
        let (name, jobs) = (command.get("worker").0.clone(), Arc::clone(&self.jobs));
        let (stop, stopped) = oneshot::channel();
        let handler = move |delivery| handle(name.clone(), Arc::clone(&jobs), delivery);
        let task = tokio::spawn(worker.run_until(async { stopped.await.unwrap_or(()) }, handler));
        let running = Mutex::new(Some(Running { stop, task }));
        self.running.insert(command.get("worker"), running);
        Ok(())
    }

    async fn stop(&self, command: Arguments<'_>) -> Result<(), Failure> {
        let running = self.running.get(command.get("worker"))?;
        let Some(Running { stop, mut task }) = running.lock().await.take() else {
            return Ok(());
        };
        drop(stop);
        // The timeout is known only now, so the driver cancels by dropping the worker's future.
        let limit = command.duration("timeout_ms").unwrap_or_default();
        let stopped = timeout(limit, &mut task).await;
        task.abort();
        Ok(stopped.map_err(Failure::other)?.map_err(Failure::other)??)
    }
}

async fn handle(worker: Value, jobs: Arc<Jobs>, delivery: Arc<Delivery>) -> Result<(), String> {
    let (finish, mut finished) = mpsc::unbounded_channel();
    let job = jobs.add(finish);
    let message = fila::describe(&delivery);
    emit(&json!({ "event": "job", "worker": worker, "job": job, "message": message }));
    let mut cancelled = EmitOnDrop(Some(
        json!({ "event": "cancelled", "worker": worker, "job": job }),
    ));
    let result = finished.recv().await;
    cancelled.0.take();
    result.unwrap_or(Ok(()))
}

struct EmitOnDrop(Option<Value>);

impl Drop for EmitOnDrop {
    fn drop(&mut self) {
        self.0.iter().for_each(emit);
    }
}
