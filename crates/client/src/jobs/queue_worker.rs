//! The part of a running [`JobWorker`] that serves one queue.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::dispatch::Dispatcher;
use super::peers::Peer;
use super::queues::Queue;
use super::{JobError, JobWorker};
use crate::log::Log;
use crate::policy::random;
use crate::worker::{Hooks, Router};
use crate::{ReconnectPolicy, Shutdown};

pub(super) struct QueueWorker<'a> {
    worker: &'a JobWorker,
    name: &'a str,
    queue: Arc<Queue>,
    peer: Peer,
    dispatcher: &'a Dispatcher,
    shutdown: &'a Shutdown,
}

impl<'a> QueueWorker<'a> {
    pub(super) fn new(
        worker: &'a JobWorker,
        name: &'a str,
        dispatcher: &'a Dispatcher,
        shutdown: &'a Shutdown,
    ) -> Result<Self, JobError> {
        let queue = worker.jobs.broker()?.queues.get(name, false);
        let names = dispatcher.handlers.keys().copied().collect();
        Ok(Self {
            worker,
            name,
            peer: queue.workers.join(name, names, &worker.jobs.0.log),
            queue,
            dispatcher,
            shutdown,
        })
    }

    pub(super) async fn run(self) -> Result<(), JobError> {
        let result = self.subscribe_with_retries().await;
        self.peer.close();
        self.peer.requeue_passed().await;
        result
    }

    /// Waits for the broker at the start. After that, the Fila client reconnects by itself.
    async fn subscribe_with_retries(&self) -> Result<(), JobError> {
        let mut failures = 0_u32;
        loop {
            let subscribe = || Box::pin(self.subscribe());
            let error = match self.queue.create_if_missing(subscribe).await {
                Err(error) if error.retryable() => error,
                result => return result,
            };
            let detail = format!("queue {:?}: {error}", self.name);
            self.log().write("waiting for the broker", detail);
            self.peer.requeue_passed().await;
            let delay_ms = ReconnectPolicy::default().delay_ms(failures, random());
            failures = failures.saturating_add(1);
            tokio::select! {
                () = self.shutdown.begun() => return Ok(()),
                () = sleep(Duration::from_millis(delay_ms)) => {}
            }
        }
    }

    async fn subscribe(&self) -> Result<(), JobError> {
        let options = self.worker;
        let connect = async {
            let client = options.jobs.broker()?.client().await?;
            Ok::<_, JobError>((client, self.queue.current_settings().await?))
        };
        let (client, settings) = tokio::select! {
            biased;
            () = self.shutdown.begun() => return Ok(()),
            connected = connect => connected?,
        };
        let mut worker = client
            .consumer()
            .worker(self.name)
            .concurrency(options.concurrency);
        if let Some(limit) = options.timeout {
            worker = worker.timeout(limit);
        }
        let worker = worker.shutdown_timeout(options.shutdown_timeout);
        let worker = (options.configure)(self.name, worker);
        let queue = Arc::clone(&self.queue);
        let latest = move || (queue.known_settings()).unwrap_or_else(|| Arc::clone(&settings));
        let dispatcher = Arc::new(Dispatcher {
            settings: Arc::new(latest),
            ..self.dispatcher.clone()
        });
        let rules = Arc::clone(&dispatcher);
        let limits = Arc::clone(&dispatcher);
        let handler = move |delivery| {
            let dispatcher = Arc::clone(&dispatcher);
            async move { dispatcher.run(delivery).await }
        };
        let hooks = Hooks {
            retry: Some(Box::new(move |delivery| rules.retry(delivery))),
            timeout: Some(Box::new(move |delivery| limits.timeout(delivery))),
            router: Some(&self.peer),
        };
        let shutdown = self.shutdown.clone();
        Ok(worker.run_with_hooks(shutdown, handler, hooks).await?)
    }

    fn log(&self) -> &Log {
        &self.worker.jobs.0.log
    }
}
