//! Reuses a bounded number of connections to one server.

use std::{
    io,
    pin::pin,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use http_body_util::Full;
use hyper::{Method, Request, Response, body::Incoming};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    task::yield_now,
    time::{Instant, timeout},
};

use crate::{Connection, Error, Stream, read_body, tcp::is_closed_by_peer};

const CONNECTIONS_MAX: usize = 8;
/// Well under the 30 s after which the broker closes an idle connection, so that no request is on
/// its way at that moment.
const IDLE_MAX: Duration = Duration::from_secs(15);
/// The connections that one request tries, if the server closes them.
const ATTEMPTS_MAX: u32 = 3;

/// Up to 8 connections. Further requests wait, in order of arrival.
#[derive(Debug)]
pub struct Pool {
    timeout: Duration,
    response_bytes_max: usize,
    turns: Semaphore,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// With the times of their last responses, oldest first.
    idle: Vec<(Connection, Instant)>,
    answered_at: Instant,
}

/// Why a [`Pool`] has no complete response.
#[derive(Debug)]
pub struct FetchError {
    /// Whether the request is a change that may have reached the server.
    pub may_have_effect: bool,
    /// What went wrong.
    pub cause: Error,
}

impl Pool {
    /// `timeout` limits a request once it has its turn. Until then, it waits for as long as the
    /// server answers another request within each `timeout`.
    pub fn new(timeout: Duration, response_bytes_max: usize) -> Self {
        Self {
            timeout,
            response_bytes_max,
            turns: Semaphore::new(CONNECTIONS_MAX),
            state: Mutex::new(State {
                idle: Vec::new(),
                answered_at: Instant::now(),
            }),
        }
    }

    /// Sends a request and reads the whole response, whatever its status. If the connection closes
    /// before the response, the request is repeated on a new one, unless it may have had an effect.
    ///
    /// # Errors
    /// If no complete response arrives in time.
    pub async fn fetch<F: Future<Output = io::Result<Box<dyn Stream>>>>(
        &self,
        request: Request<Bytes>,
        dial: impl Fn() -> F,
    ) -> Result<Response<Bytes>, FetchError> {
        let mut may_have_effect = false;
        let result = async {
            let _turn = self.turn().await?;
            let exchange = self.exchange(request, dial, &mut may_have_effect);
            timeout(self.timeout, exchange).await.ok()
        };
        let timed_out = || Err(format!("timed out after {:?}", self.timeout).into());
        let result = result.await.unwrap_or_else(timed_out);
        result.map_err(|cause| FetchError {
            may_have_effect,
            cause,
        })
    }

    /// Closes the connections that have been idle for `time` or longer.
    pub fn close_idle(&self, time: Duration) {
        self.state()
            .idle
            .retain(|(_, since)| since.elapsed() < time);
    }

    /// `None` if the server has stopped answering.
    async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        let mut turn = pin!(self.turns.acquire());
        let mut wait = self.timeout;
        while !wait.is_zero() {
            if let Ok(turn) = timeout(wait, &mut turn).await {
                return turn.ok();
            }
            wait = self
                .timeout
                .saturating_sub(self.state().answered_at.elapsed());
        }
        None
    }

    async fn exchange<F: Future<Output = io::Result<Box<dyn Stream>>>>(
        &self,
        request: Request<Bytes>,
        dial: impl Fn() -> F,
        may_have_effect: &mut bool,
    ) -> Result<Response<Bytes>, Error> {
        let mut reused = self.take_idle().await;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let is_last = attempts == ATTEMPTS_MAX;
            let mut connection = if let Some(connection) = reused.take() {
                connection
            } else {
                let stream = match dial().await {
                    Err(error) if is_closed_by_peer(&error) && !is_last => continue,
                    stream => stream?,
                };
                Connection::open(stream).await?
            };
            *may_have_effect = request.method() != Method::GET;
            let response = connection
                .sender
                .try_send_request(request.clone().map(Full::new));
            match response.await {
                Ok(response) => return self.finish(connection, response).await,
                Err(mut error) => {
                    // `hyper` returns a request of which it has written nothing.
                    *may_have_effect &= error.take_message().is_none();
                    if is_last || *may_have_effect {
                        return Err(error.into_error().into());
                    }
                }
            }
        }
    }

    /// Takes the connection that was used last, so that the others expire after a burst.
    async fn take_idle(&self) -> Option<Connection> {
        // A runtime that was blocked has not yet noticed which connections the server has closed.
        yield_now().await;
        self.close_idle(IDLE_MAX);
        loop {
            let (mut connection, _) = self.state().idle.pop()?;
            if connection.sender.ready().await.is_ok() {
                return Some(connection);
            }
        }
    }

    /// Reads the response's body, which frees its connection.
    async fn finish(
        &self,
        connection: Connection,
        response: Response<Incoming>,
    ) -> Result<Response<Bytes>, Error> {
        let (head, body) = response.into_parts();
        let body = read_body(body, self.response_bytes_max).await?;
        let now = Instant::now();
        let mut state = self.state();
        state.idle.push((connection, now));
        state.answered_at = now;
        Ok(Response::from_parts(head, body))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
