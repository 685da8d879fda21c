//! Opens the one connection that serves all watches of a client.

use std::time::Duration;

use hyper::Method;
use serde_json::json;
use tanda_api::report::PROTOCOL;
use tanda_http::Upgraded;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::cached::Cached;
use super::hosts::Hosts;
use super::upgrade::{TIMEOUT, switch};
use super::watch_connection::{Updates, WatchConnection, lost};
use super::{JobError, JobHandle};
use crate::management::{Management, ManagementError};

/// The shortest time between two attempts to connect, however many watches ask for one.
const REDIAL_DELAY: Duration = Duration::from_millis(250);
/// The broker closes the connection after a line of more than 4 KiB.
const HANDLE_BYTES_MAX: usize = 4_000;

pub(super) struct Watches {
    hosts: Hosts,
    attempt: Cached<Attempt>,
    is_closed: watch::Receiver<bool>,
}

#[derive(Clone)]
struct Attempt {
    connection: Result<WatchConnection, JobError>,
    ended_at: Instant,
}

impl Watches {
    pub(super) fn new(hosts: Hosts, is_closed: watch::Receiver<bool>) -> Self {
        Self {
            hosts,
            attempt: Cached::default(),
            is_closed,
        }
    }

    /// Starts a watch, and connects if there is no connection.
    pub(super) async fn start(&self, handle: &JobHandle) -> Result<Updates, JobError> {
        if *self.is_closed.borrow() {
            return Err(JobError::Closed);
        }
        let handle = handle.to_string();
        if json!(handle).to_string().len() > HANDLE_BYTES_MAX {
            let problem = "the handle is too long for a watch";
            return Err(ManagementError::rejected(414, "handle_too_long", problem, "").into());
        }
        let is_usable = |it: &Attempt| {
            it.connection.as_ref().is_ok_and(WatchConnection::is_open)
                || it.ended_at.elapsed() < REDIAL_DELAY
        };
        let attempt = self.attempt.get(is_usable, |_| self.connect()).await?;
        Ok(attempt.connection?.start(handle))
    }

    fn connect(&self) -> impl Future<Output = Result<Attempt, JobError>> + use<> {
        let hosts = self.hosts.clone();
        let mut is_closed = self.is_closed.clone();
        async move {
            let stream = tokio::select! {
                _ = is_closed.wait_for(|it| *it) => return Err(JobError::Closed),
                stream = hosts.read(upgrade) => stream,
            };
            Ok(Attempt {
                connection: stream.map(|it| WatchConnection::spawn(it, is_closed)),
                ended_at: Instant::now(),
            })
        }
    }
}

async fn upgrade(host: Management) -> Result<Upgraded, ManagementError> {
    let address = &host.http.address;
    let path = host.vhost_path("reports");
    match timeout(TIMEOUT, Box::pin(switch(&host, &path, PROTOCOL))).await {
        Ok(Ok(Ok(stream))) => Ok(stream),
        Ok(Ok(Err((status, body)))) => {
            Err(ManagementError::of_response(&Method::GET, status, &body))
        }
        Ok(Err(error)) => Err(lost(format_args!("{address}: {error}"))),
        Err(_elapsed) => Err(lost(format_args!(
            "{address}: no response within {TIMEOUT:?}"
        ))),
    }
}
