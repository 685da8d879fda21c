//! Tracks whether an HTTP connection waits for the broker or for its client.
//!
//! A connection that waits for its client (for a request head, for a request body, or to read a
//! response) can be evicted when the listener is full, and is closed when the client stalls.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::body::{Body, Bytes};
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use tanda_runtime::listen::{Busy, ConnectionSlot};
use tokio::time::{Instant, sleep_until};

/// How long a client may send nothing of a request body, or read nothing of a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// A response goes to `hyper` in pieces of this size, so that a slow reader shows progress.
const PIECE_BYTES: usize = 64 << 10;

type Polled = Poll<Option<Result<Frame<Bytes>, axum::Error>>>;

/// The state of one connection.
#[derive(Debug)]
pub(crate) struct Activity {
    slot: Arc<ConnectionSlot>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Protects the connection from eviction.
    busy: Option<Busy>,
    /// When the client counts as stalled; `None` while the connection waits for the broker.
    deadline: Option<Instant>,
}

impl Activity {
    pub(crate) fn new(slot: Arc<ConnectionSlot>) -> Arc<Self> {
        let state = Mutex::default();
        Arc::new(Self { slot, state })
    }

    /// Marks the broker as working on a request. Returns false if the connection was already
    /// evicted.
    pub(crate) fn on_work(&self) -> bool {
        let mut state = self.state.lock();
        state.deadline = None;
        if state.busy.is_none() {
            state.busy = self.slot.begin();
        }
        state.busy.is_some()
    }

    /// Awaits a queue in which so many requests can wait that they fill the listener. Meanwhile the
    /// connection can be evicted, and then the result is `None`.
    pub(crate) async fn evictable<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        self.state.lock().busy = None;
        let result = wait.await;
        self.on_work().then_some(result)
    }

    /// Returns when the client has stalled.
    pub(crate) async fn stalled(&self) {
        loop {
            let now = Instant::now();
            let deadline = self.state.lock().deadline.unwrap_or(now + STALL_TIMEOUT);
            if deadline <= now {
                return;
            }
            sleep_until(deadline).await;
        }
    }

    /// The connection waits for its client and can be evicted.
    fn on_wait(&self) {
        self.start_deadline();
        self.state.lock().busy = None;
    }

    fn start_deadline(&self) {
        let mut state = self.state.lock();
        state.deadline = state
            .deadline
            .or_else(|| Some(Instant::now() + STALL_TIMEOUT));
    }
}

/// A request body that reports when it waits for the client.
pub(crate) struct RequestBody {
    pub(crate) body: Incoming,
    pub(crate) activity: Arc<Activity>,
    /// Set once the body has been read to its end.
    pub(crate) is_read: Arc<AtomicBool>,
}

impl hyper::body::Body for RequestBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if polled.is_pending() {
            self.activity.on_wait();
        } else if !self.activity.on_work() {
            return Poll::Ready(Some(Err(axum::Error::new("the connection was evicted"))));
        }
        if matches!(polled, Poll::Ready(None)) || self.body.is_end_stream() {
            self.is_read.store(true, Ordering::Relaxed);
        }
        polled.map_err(axum::Error::new)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A response body that reports when it waits for the client.
pub(crate) struct ResponseBody {
    body: Body,
    /// Data taken from `body` but not yet passed on.
    rest: Bytes,
    /// A backup, the only response of unknown length, is not evicted: only one runs at a time.
    is_streamed: bool,
    activity: Arc<Activity>,
}

impl ResponseBody {
    pub(crate) fn new(body: Body, activity: Arc<Activity>) -> Self {
        let this = Self {
            is_streamed: body.size_hint().exact().is_none(),
            body,
            rest: Bytes::new(),
            activity,
        };
        this.wait_for_client();
        this
    }

    fn wait_for_client(&self) {
        if self.is_streamed {
            self.activity.start_deadline();
        } else {
            self.activity.on_wait();
        }
    }
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        // `hyper` asks for more only when the client has read the earlier pieces.
        self.activity.on_work();
        if self.rest.is_empty() {
            let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(cx)) else {
                return Poll::Ready(None);
            };
            // No response has trailers.
            self.rest = frame?.into_data().unwrap_or_default();
        }
        self.wait_for_client();
        let len = self.rest.len().min(PIECE_BYTES);
        Poll::Ready(Some(Ok(Frame::data(self.rest.split_to(len)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let len = self.body.size_hint().exact();
        len.map_or_else(SizeHint::new, |len| {
            SizeHint::with_exact(len + self.rest.len() as u64)
        })
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        self.activity.on_wait();
    }
}
