//! Load generation for streaming protocols, whose clients do not wait for each message.
//!
//! A publisher writes slices of a prebuilt buffer of identical frames, as large as its window
//! allows. A consumer reads into a large buffer and parses only frame headers. Each protocol
//! implements [`Dialect`].
//!
//! Each connection has a blocking thread, unlike in the pump: there are few connections, and a
//! blocking write of many frames wakes only the server.

pub(crate) mod amqp;
pub(crate) mod check;
pub(crate) mod consumer;
pub(crate) mod firemq;
pub(crate) mod publisher;
pub(crate) mod sink;

use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::error::BenchError;

/// A queue that a measurement declares.
#[derive(Clone, Debug)]
pub(crate) struct QueueShape {
    pub(crate) name: String,
    /// Whether the queue and its messages survive a restart.
    pub(crate) durable: bool,
    /// The AMQP exchange to publish to, with the queue's name as the routing key.
    pub(crate) exchange: &'static str,
}

/// How a consumer settles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Settling {
    /// No acknowledgements.
    None,
    /// Holds up to this many messages and acknowledges half of them at a time.
    Window(u16),
}

/// The result of scanning the server's bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Seen {
    /// Bytes parsed. The rest is an incomplete frame.
    pub(crate) taken: usize,
    /// The number of deliveries.
    pub(crate) delivered: u64,
    /// The delivery tag of the last one.
    pub(crate) last_tag: u64,
    /// The highest confirmed publish, or 0.
    pub(crate) confirmed_to: u64,
}

/// A connection of one protocol.
pub(crate) trait Dialect: Sized + Send + 'static {
    /// Connects and completes the handshake.
    fn connect(addr: SocketAddr) -> Result<Self, BenchError>;

    /// Declares a queue.
    fn declare(&mut self, queue: &QueueShape) -> Result<(), BenchError>;

    /// Returns a queue's message count, after all earlier frames on this connection.
    fn count(&mut self, queue: &str) -> Result<u64, BenchError>;

    /// Enables publisher confirms.
    fn confirm(&mut self) -> Result<(), BenchError>;

    /// Starts consuming. Some deliveries may already be buffered.
    fn consume(&mut self, queue: &str, settling: Settling) -> Result<(), BenchError>;

    /// Builds the frames of `count` identical messages. `load` is the payload and whether to
    /// request confirms.
    fn publishes(queue: &QueueShape, payload: &[u8], confirmed: bool, count: usize) -> Vec<u8>;

    /// Sets the sequence numbers in frames from [`Self::publishes`], if the protocol has them.
    fn number(frames: &mut [u8], frame_bytes: usize, first: u64) {
        let _ = (frames, frame_bytes, first);
    }

    /// Scans the complete frames in `bytes`.
    fn scan(bytes: &[u8]) -> Result<Seen, BenchError>;

    /// Appends the frames that acknowledge `count` deliveries up to `tag`.
    fn settle(out: &mut Vec<u8>, tag: u64, count: u64);

    fn stream(&self) -> &TcpStream;

    /// Takes the bytes read and not yet parsed.
    fn take_rest(&mut self) -> Vec<u8>;
}

/// The counters and limits shared by all connections of a measurement.
#[derive(Debug)]
pub(crate) struct Flood {
    /// Messages handed to a socket.
    pub(crate) published: AtomicU64,
    /// Messages confirmed.
    pub(crate) confirmed: AtomicU64,
    /// Messages delivered.
    pub(crate) delivered: AtomicU64,
    /// Maximum messages published and not yet delivered.
    pub(crate) lag_max: u64,
    /// Maximum messages published in total.
    pub(crate) total: u64,
    stopping: AtomicBool,
    failure: Mutex<Option<BenchError>>,
}

impl Flood {
    pub(crate) fn new(lag_max: u64, total: u64) -> Arc<Self> {
        Arc::new(Self {
            published: AtomicU64::new(0),
            confirmed: AtomicU64::new(0),
            delivered: AtomicU64::new(0),
            lag_max,
            total,
            stopping: AtomicBool::new(false),
            failure: Mutex::new(None),
        })
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    /// Reserves up to `want` messages to publish.
    pub(crate) fn reserve(&self, want: u64) -> u64 {
        let published = self.published.load(Ordering::Relaxed);
        let delivered = self.delivered.load(Ordering::Relaxed);
        let lag = published.saturating_sub(delivered);
        let room = self.lag_max.saturating_sub(lag);
        let left = self.total.saturating_sub(published);
        let count = want.min(room).min(left);
        self.published.fetch_add(count, Ordering::Relaxed);
        count
    }

    /// Whether all messages are published.
    pub(crate) fn is_spent(&self) -> bool {
        self.published.load(Ordering::Relaxed) >= self.total
    }

    fn fail(&self, error: BenchError) {
        let mut failure = self.failure.lock().unwrap_or_else(PoisonError::into_inner);
        // Errors during shutdown are caused by the shutdown.
        if !self.is_stopping() && failure.is_none() {
            *failure = Some(error);
        }
    }

    /// Returns the first connection error, if any.
    pub(crate) fn check(&self) -> Result<(), BenchError> {
        let mut failure = self.failure.lock().unwrap_or_else(PoisonError::into_inner);
        failure.take().map_or(Ok(()), Err)
    }
}

/// The threads and sockets of a measurement, which are stopped on drop.
#[derive(Debug)]
pub(crate) struct Workers {
    flood: Arc<Flood>,
    streams: Vec<TcpStream>,
    threads: Vec<JoinHandle<()>>,
}

impl Workers {
    pub(crate) const fn new(flood: Arc<Flood>) -> Self {
        Self {
            flood,
            streams: Vec::new(),
            threads: Vec::new(),
        }
    }

    /// Runs `work` on a new thread until it finishes or the socket closes.
    pub(crate) fn spawn(
        &mut self,
        stream: &TcpStream,
        work: impl FnOnce(&Flood) -> Result<(), BenchError> + Send + 'static,
    ) -> Result<(), BenchError> {
        let stream = stream
            .try_clone()
            .map_err(BenchError::io("cloning a socket"))?;
        self.streams.push(stream);
        let flood = Arc::clone(&self.flood);
        self.threads.push(thread::spawn(move || {
            if let Err(error) = work(&flood) {
                flood.fail(error);
            }
        }));
        Ok(())
    }

    /// Sleeps for `time`, or until a connection fails.
    pub(crate) fn sleep(&self, time: Duration) -> Result<(), BenchError> {
        let end = Instant::now() + time;
        while Instant::now() < end {
            let rest = end.saturating_duration_since(Instant::now());
            thread::sleep(rest.min(Duration::from_millis(50)));
            self.flood.check()?;
        }
        Ok(())
    }

    /// Waits until `count` has reached `goal`.
    pub(crate) fn wait(
        &self,
        count: impl Fn(&Flood) -> u64,
        goal: u64,
        time_max: Duration,
    ) -> Result<(), BenchError> {
        let end = Instant::now() + time_max;
        loop {
            self.flood.check()?;
            let reached = count(&self.flood);
            if reached >= goal {
                return Ok(());
            }
            if Instant::now() >= end {
                let text = format!("{reached} of {goal} messages in {time_max:?}");
                return Err(BenchError::Stuck(text));
            }
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Waits for threads that finish on their own.
    pub(crate) fn join(mut self) -> Result<(), BenchError> {
        for thread in self.threads.drain(..) {
            // The thread has already printed any panic.
            drop(thread.join());
        }
        self.flood.check()
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        self.flood.stopping.store(true, Ordering::Relaxed);
        for stream in &self.streams {
            // It may be closed already.
            drop(stream.shutdown(Shutdown::Both));
        }
        for thread in self.threads.drain(..) {
            drop(thread.join());
        }
    }
}
