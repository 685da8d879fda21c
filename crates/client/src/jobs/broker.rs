//! The connections to a real broker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::cached::Cached;
use super::hosts::Hosts;
use super::queues::Queues;
use super::upgrade::{UpgradeDial, is_unavailable};
use super::watches::Watches;
use super::{JobError, JobMessage};
use crate::policy::random;
use crate::{
    Client, ClientBuilder, ConnectError, ConnectionState, ErrorCode, Receipt, ReconnectPolicy,
    RequestError,
};

const RETRY_DELAY_MS_MAX: u64 = 1_000;

pub(super) struct Broker {
    pub(super) hosts: Hosts,
    pub(super) queues: Queues,
    pub(super) watches: Watches,
    fila: ClientBuilder,
    /// Whether Fila uses the HTTP port, instead of the builder's address.
    upgrades: bool,
    connection: Cached<Connection>,
    is_closed: watch::Sender<bool>,
}

#[derive(Clone)]
struct Connection {
    client: Client,
    /// The client has stopped reconnecting, for example because its login was refused.
    is_stopped: Arc<AtomicBool>,
}

impl Broker {
    pub(super) fn new(hosts: Hosts, fila: ClientBuilder, upgrades: bool) -> Self {
        let is_closed = watch::Sender::new(false);
        Self {
            queues: Queues::new(hosts.clone()),
            watches: Watches::new(hosts.clone(), is_closed.subscribe()),
            hosts,
            fila,
            upgrades,
            connection: Cached::default(),
            is_closed,
        }
    }

    pub(super) async fn send(&self, message: &JobMessage) -> Result<Receipt, JobError> {
        outlast_outage(|| self.try_send(message)).await
    }

    /// An error of the HTTP API or of connecting means that the job is not stored.
    async fn try_send(&self, message: &JobMessage) -> Result<Receipt, JobError> {
        let producer = &self.client().await?.producer().resend_after_loss(true);
        let queue = &self.queues.get(&message.queue, message.is_unique());
        let send = || async move {
            let settings = queue.settings_for(message).await?;
            settings.check(message)?;
            let sent = producer
                .send(message.to_message(settings.renamed(message)))
                .await;
            Ok(sent.map_err(|error| explain_invalid(error, message))?)
        };
        queue.create_if_missing(send).await
    }

    /// Returns the Fila client, and connects if there is none.
    pub(super) async fn client(&self) -> Result<Client, JobError> {
        let is_usable = |it: &Connection| !it.is_stopped.load(Ordering::Relaxed);
        let connection = self.connection.get(is_usable, |_| self.connect()).await?;
        Ok(connection.client)
    }

    pub(super) async fn close(&self) {
        self.is_closed.send_replace(true);
        if let Some(connection) = self.connection.take().await {
            connection.client.close().await;
        }
        for host in self.hosts.all() {
            host.http.pool.close_idle(Duration::ZERO);
        }
    }

    fn connect(&self) -> impl Future<Output = Result<Connection, JobError>> + use<> {
        let is_stopped = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_stopped);
        let builder = self.fila.clone().on_state_change(move |state| {
            flag.store(state == ConnectionState::Closed, Ordering::Relaxed);
        });
        let dial = self.upgrades.then(|| UpgradeDial(self.hosts.clone()));
        let connect = async move {
            match dial {
                Some(dial) => Box::pin(dial.connect(builder)).await,
                None => Box::pin(builder.connect()).await,
            }
        };
        let mut is_closed = self.is_closed.subscribe();
        async move {
            let client = tokio::select! {
                biased;
                _ = is_closed.wait_for(|it| *it) => return Err(JobError::Closed),
                client = connect => client.map_err(|error| JobError::Connect(Arc::new(error)))?,
            };
            Ok(Connection { client, is_stopped })
        }
    }
}

/// Repeats `call` while the HTTP API is unavailable, for as long as a send waits for a reconnect.
/// A first connection that is refused fails at once, because its address may be wrong.
pub(super) async fn outlast_outage<T, F: Future<Output = Result<T, JobError>>>(
    call: impl Fn() -> F,
) -> Result<T, JobError> {
    let policy = ReconnectPolicy::default();
    let ends_at = Instant::now() + Duration::from_millis(policy.request_wait_ms);
    let mut failures = 0;
    loop {
        match call().await {
            Err(error) if is_outage(&error) && Instant::now() < ends_at => {}
            result => return result,
        }
        let delay_ms = policy.delay_ms(failures, random()).min(RETRY_DELAY_MS_MAX);
        sleep(Duration::from_millis(delay_ms)).await;
        failures += 1;
    }
}

fn is_outage(error: &JobError) -> bool {
    if let JobError::Connect(error) = error {
        return matches!(&**error, ConnectError::Io(it) if is_unavailable(it));
    }
    matches!(error, JobError::Management(it) if it.retryable())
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
