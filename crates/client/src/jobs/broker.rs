//! The connections to a real broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::cached::Cached;
use super::hosts::Hosts;
use super::queues::Queues;
use super::upgrade::UpgradeDial;
use super::{JobError, JobMessage};
use crate::management::ScheduleSpec;
use crate::{Client, ClientBuilder, ConnectionState, Receipt};

pub(super) struct Broker {
    pub(super) hosts: Hosts,
    pub(super) queues: Queues,
    fila: ClientBuilder,
    /// Whether Fila uses the HTTP port, instead of the builder's address.
    upgrades: bool,
    connection: Cached<Connection>,
    is_closed: AtomicBool,
}

#[derive(Clone)]
struct Connection {
    client: Client,
    /// The client has stopped reconnecting, for example because its login was refused.
    is_stopped: Arc<AtomicBool>,
}

impl Broker {
    pub(super) fn new(hosts: Hosts, fila: ClientBuilder, upgrades: bool) -> Self {
        Self {
            queues: Queues::new(hosts.clone()),
            hosts,
            fila,
            upgrades,
            connection: Cached::default(),
            is_closed: AtomicBool::new(false),
        }
    }

    pub(super) async fn send(&self, message: &JobMessage) -> Result<Receipt, JobError> {
        let producer = &self.client().await?.producer().resend_after_loss(true);
        let queue = &self.queues.get(&message.queue, message.is_unique());
        let send = || async move {
            let headers = queue.headers(message).await?;
            Ok(producer.send(message.to_message(headers)).await?)
        };
        queue.create_if_missing(send).await
    }

    pub(super) async fn schedule(
        &self,
        name: &str,
        times: ScheduleSpec,
        message: &JobMessage,
    ) -> Result<(), JobError> {
        let queue = &self.queues.get(&message.queue, message.is_unique());
        let mut times = times.payload(&message.payload);
        if !message.fairness_key.is_empty() {
            times = times.fairness_key(&message.fairness_key);
        }
        let times = &times;
        let set = || async move {
            let headers = queue.headers(message).await?.into_iter();
            let spec = &headers.fold(times.clone(), |it, (name, value)| it.header(name, value));
            let queue = &message.queue;
            let set = self
                .hosts
                .call(|host| async move { host.set_schedule(queue, name, spec.clone()).await });
            set.await.map(drop)
        };
        queue.create_if_missing(set).await
    }

    /// Returns the Fila client, and connects if there is none.
    pub(super) async fn client(&self) -> Result<Client, JobError> {
        let is_usable = |it: &Connection, _age| !it.is_stopped.load(Ordering::Relaxed);
        let connection = self.connection.get(is_usable, |_| self.connect()).await?;
        Ok(connection.client)
    }

    pub(super) async fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        if let Some(connection) = self.connection.take().await {
            connection.client.close().await;
        }
    }

    async fn connect(&self) -> Result<Connection, JobError> {
        if self.is_closed.load(Ordering::Relaxed) {
            return Err(JobError::Closed);
        }
        let is_stopped = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_stopped);
        let builder = self.fila.clone().on_state_change(move |state| {
            flag.store(state == ConnectionState::Closed, Ordering::Relaxed);
        });
        let client = if self.upgrades {
            Box::pin(builder.connect_through(UpgradeDial(self.hosts.clone()))).await
        } else {
            Box::pin(builder.connect()).await
        };
        let client = client.map_err(|error| JobError::Connect(Arc::new(error)))?;
        Ok(Connection { client, is_stopped })
    }
}
