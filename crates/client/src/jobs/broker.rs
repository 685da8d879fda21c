//! The connections to a real broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::cached::Cached;
use super::hosts::Hosts;
use super::queues::Queues;
use super::upgrade::UpgradeDial;
use super::{JobError, JobMessage};
use crate::{Client, ClientBuilder, ConnectionState, ErrorCode, Receipt, RequestError};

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
            let sent = producer.send(message.to_message(headers)).await;
            Ok(sent.map_err(|error| explain_invalid(error, message))?)
        };
        queue.create_if_missing(send).await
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

/// The broker refuses an oversized message with a bare code, which an invalid header also gets.
fn explain_invalid(mut error: RequestError, message: &JobMessage) -> RequestError {
    if let RequestError::Rejected(rejection) = &mut error
        && rejection.code == ErrorCode::InvalidFrame
    {
        let mut text = format!(
            "the job {:?} has {} bytes of arguments; if that exceeds the broker's \
             limits.max_message or its frame size, send a reference to the data, and otherwise \
             check the job's headers",
            message.name(),
            message.payload.len()
        );
        if rejection.message != rejection.code.name() {
            text = format!("{}; {text}", rejection.message);
        }
        rejection.message = text;
    }
    error
}
