//! Tracks whether an HTTP connection waits for the broker or for its client.
//!
//! A connection that waits for its client (for a request head, for a request body, or to read a
//! response) can be evicted when the listener is full, and is closed when the client stalls.
//!
//! A connection that is kept alive is not evicted between requests, because its client could not
//! tell whether a request that it had just sent was processed. Such connections never take more
//! than half of the listener.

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
/// A client makes progress when it sends or reads this much of a body. A response goes to `hyper`
/// in such pieces.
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

    /// The client has sent a request head, or has sent or read a piece of a body.
    pub(crate) fn on_progress(&self) {
        self.on_work();
        self.slot.on_progress();
    }

    /// Awaits a queue in which so many requests can wait that they fill the listener. Meanwhile the
    /// connection can be evicted.
    pub(crate) async fn evictable<T>(&self, wait: impl Future<Output = T>) -> T {
        self.state.lock().busy = None;
        let result = wait.await;
        self.on_work();
        result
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

    /// The broker works on a request.
    fn on_work(&self) {
        let mut state = self.state.lock();
        state.deadline = None;
        state.busy.get_or_insert_with(|| self.slot.begin());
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
    /// The bytes received since the client's last progress.
    pub(crate) piece_bytes: usize,
}

impl hyper::body::Body for RequestBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if polled.is_pending() {
            self.activity.on_wait();
        } else {
            self.activity.on_work();
        }
        if let Poll::Ready(Some(Ok(frame))) = &polled {
            self.piece_bytes += frame.data_ref().map_or(0, Bytes::len);
            if self.piece_bytes >= PIECE_BYTES {
                self.piece_bytes = 0;
                self.activity.on_progress();
            }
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
    reuse: Reuse,
    activity: Arc<Activity>,
}

/// What happens to a connection after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reuse {
    KeepAlive,
    Close,
}

impl ResponseBody {
    pub(crate) fn new(body: Body, reuse: Reuse, activity: Arc<Activity>) -> Self {
        let this = Self {
            is_streamed: body.size_hint().exact().is_none(),
            body,
            rest: Bytes::new(),
            reuse,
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
        self.activity.on_progress();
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
        if self.reuse == Reuse::KeepAlive {
            self.activity.on_work();
            self.activity.start_deadline();
        } else {
            self.activity.on_wait();
        }
    }
}
