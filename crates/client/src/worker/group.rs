//! Several workers that stop together.

use std::fmt::{self, Display};
use std::future::Future;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use super::{SHUTDOWN_TIMEOUT, Shutdown, Signals, Worker, WorkerError};
use crate::delivery::Delivery;

type Run = Pin<Box<dyn Future<Output = Result<(), WorkerError>> + Send>>;
/// Starts a worker with the group's grace period.
type Start = Box<dyn FnOnce(Duration) -> Run + Send>;

/// Runs workers until the process gets SIGTERM or SIGINT, and then stops them with one grace
/// period. A second signal ends that period, unless it follows within half a second.
///
/// ```no_run
/// # use {std::sync::Arc, tanda_client::{Client, Delivery, HandlerError, WorkerGroup}};
/// # async fn send(_: Arc<Delivery>) -> Result<(), HandlerError> { Ok(()) }
/// # async fn export(_: Arc<Delivery>) -> Result<(), HandlerError> { Ok(()) }
/// # async fn example(client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// WorkerGroup::new()
///     .worker(client.consumer().worker("emails").concurrency(8), send)
///     .worker(client.consumer().worker("exports"), export)
///     .run()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "call run() to start the workers"]
pub struct WorkerGroup {
    starts: Vec<Start>,
    shutdown: Shutdown,
    shutdown_timeout: Duration,
}

impl WorkerGroup {
    /// Creates a group without workers.
    pub fn new() -> Self {
        Self {
            starts: Vec::new(),
            shutdown: Shutdown::new(),
            shutdown_timeout: SHUTDOWN_TIMEOUT,
        }
    }

    /// Adds a worker with its handler.
    pub fn worker<H, F, E>(mut self, worker: Worker, handler: H) -> Self
    where
        H: Fn(Arc<Delivery>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display + 'static,
    {
        let shutdown = self.shutdown.clone();
        self.starts.push(Box::new(|grace| {
            Box::pin(worker.shutdown_timeout(grace).run_with(shutdown, handler))
        }));
        self
    }

    /// Sets the grace period of all workers; 30 s by default.
    pub const fn shutdown_timeout(mut self, timeout: Duration) -> Self {
        self.shutdown_timeout = timeout;
        self
    }

    /// Runs until all workers have stopped. A worker that stops by itself stops the others. The two
    /// signals no longer end the process afterwards, because tokio keeps its handlers.
    ///
    /// # Errors
    /// Returns the first error of a worker, or fails if the signals cannot be handled.
    pub async fn run(self) -> Result<(), WorkerError> {
        let mut signals = Signals::install()?;
        let (mut result, mut grace) = (Ok(()), self.shutdown_timeout);
        let mut running: JoinSet<_> = self.starts.into_iter().map(|it| it(grace)).collect();
        loop {
            tokio::select! {
                ended = running.join_next() => match ended {
                    Some(Ok(ended)) => {
                        result = result.and(ended);
                        self.shutdown.stop(self.shutdown_timeout);
                    }
                    Some(Err(error)) if error.is_panic() => resume_unwind(error.into_panic()),
                    Some(Err(_)) | None => return result,
                },
                () = signals.next() => self.shutdown.stop(std::mem::take(&mut grace)),
            }
        }
    }
}

impl Default for WorkerGroup {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for WorkerGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerGroup")
            .field("workers", &self.starts.len())
            .finish_non_exhaustive()
    }
}
