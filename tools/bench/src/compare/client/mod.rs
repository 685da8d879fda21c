//! Minimal clients of the brokers' protocols, behind one interface.
//!
//! The usual libraries cost as much CPU time as a fast broker, and would limit the results.

pub(super) mod amqp;
pub(super) mod nats;
pub(super) mod redis;
mod socket;

pub(super) use socket::{Endpoint, Socket};

use tanda_test_support::jobs::Job;

use crate::error::BenchError;

pub(super) const BODY_BYTES: usize = 100;
pub(super) const LARGE_BODY_BYTES: usize = 64 << 10;

/// The durable queues of a workload, which are numbered from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topology {
    Queue,
    /// One queue, with the options that a broker needs for delays and retries.
    Jobs,
    /// One queue, whose messages need not survive a restart.
    Transient,
    /// Each message goes to one of this many queues, by a wildcard pattern.
    Topic(u64),
    /// Each message goes to all of this many queues.
    Fanout(u64),
}

impl Topology {
    pub(super) const fn queues(self) -> u64 {
        match self {
            Self::Queue | Self::Jobs | Self::Transient => 1,
            Self::Topic(count) | Self::Fanout(count) => count,
        }
    }

    /// The NATS or Redis stream that holds a queue's messages.
    const fn stream_of(self, queue: u64) -> u64 {
        if matches!(self, Self::Topic(_)) {
            queue
        } else {
            0
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Headers {
    None,
    /// A message ID, a correlation ID and three headers, which differ between messages.
    Unique,
    /// `x-fairness-key`, which only Tanda interprets.
    Tenant(&'static str),
    /// The stamp is the job's number.
    Job(Job),
}

/// A message, which is persistent unless the topology is transient.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message {
    pub(super) number: u64,
    /// A number in the body: a job's duration in milliseconds, or the scheduled send time in
    /// nanoseconds, or 0 if the latency is not measured.
    pub(super) stamp: u64,
    pub(super) headers: Headers,
    /// The body has [`LARGE_BODY_BYTES`].
    pub(super) is_large: bool,
}

impl Message {
    /// `buffer` holds the previous body of the connection.
    fn body<'a>(&self, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        let bytes = match self.job() {
            Some(job) => job.body_bytes,
            None if self.is_large => LARGE_BODY_BYTES,
            None => BODY_BYTES,
        };
        buffer.resize(bytes - BODY_BYTES, b'x');
        buffer.extend_from_slice(&body(self.stamp));
        buffer
    }

    const fn job(&self) -> Option<Job> {
        if let Headers::Job(job) = self.headers {
            Some(job)
        } else {
            None
        }
    }

    fn idempotency_key(&self) -> Option<[u8; 16]> {
        self.job()?.is_idempotent.then(|| letters(self.stamp))
    }

    fn delay_ms(&self) -> Option<u64> {
        self.job().map(|it| it.delay_ms).filter(|it| *it > 0)
    }

    /// Passes the name and value of each header to `visit`.
    fn visit_headers(&self, mut visit: impl FnMut(&str, &[u8])) {
        match self.headers {
            Headers::None => {}
            Headers::Tenant(name) => visit("x-fairness-key", name.as_bytes()),
            Headers::Job(job) => visit(job.key_header, &letters(job.key)),
            Headers::Unique => {
                let names = [MESSAGE_ID, CORRELATION_ID, "trace", "span", "customer"];
                for (salt, name) in (0..).zip(names) {
                    visit(name, &self.id(salt));
                }
            }
        }
    }

    /// Sixteen letters that no other message or `salt` below 8 has.
    fn id(&self, salt: u64) -> [u8; 16] {
        letters(self.number << 3 | salt)
    }
}

/// Sixteen letters that no other number has.
fn letters(number: u64) -> [u8; 16] {
    let bits = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    std::array::from_fn(|digit| b'a' + (bits >> (4 * digit) & 15) as u8)
}

const MESSAGE_ID: &str = "message-id";
const CORRELATION_ID: &str = "correlation-id";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The broker has confirmed this many more messages.
    Confirmed(u64),
    /// A message has arrived. Its settlement is in the output buffer.
    Delivered { stamp: u64 },
}

/// One connection. The methods that are not `async` use only its buffers.
pub(super) trait Client: Sized + 'static {
    async fn connect(endpoint: &Endpoint, topology: Topology) -> Result<Self, BenchError>;

    /// Creates the topology, and returns the index of the node that leads queue 0.
    async fn declare(&mut self, replicas: usize) -> Result<usize, BenchError>;

    /// Deletes a queue with its messages.
    async fn delete(&mut self, queue: u64) -> Result<(), BenchError>;

    /// The number of messages in a queue that nothing has consumed from.
    async fn depth(&mut self, queue: u64) -> Result<u64, BenchError>;

    /// Starts consuming, with at most `prefetch` messages unacknowledged.
    async fn consume(&mut self, queue: u64, prefetch: u16) -> Result<(), BenchError>;

    /// Like [`Self::consume`], for a queue that has other such consumers.
    async fn consume_shared(&mut self, queue: u64, prefetch: u16) -> Result<(), BenchError> {
        self.consume(queue, prefetch).await
    }

    /// Starts receiving what [`Self::reply`] sends.
    async fn consume_replies(&mut self) -> Result<(), BenchError>;

    fn publish(&mut self, message: Message);

    /// Sends a transient message.
    fn reply(&mut self, stamp: u64);

    fn next_event(&mut self) -> Result<Option<Event>, BenchError> {
        self.next_event_with(|_| true)
    }

    /// Acknowledges a delivery if `succeeds` accepts its stamp, and otherwise requeues it.
    fn next_event_with(
        &mut self,
        succeeds: impl Fn(u64) -> bool,
    ) -> Result<Option<Event>, BenchError>;

    fn socket(&mut self) -> &mut Socket;
}

fn body(stamp: u64) -> [u8; BODY_BYTES] {
    let mut body = [b'x'; BODY_BYTES];
    body[..8].copy_from_slice(&stamp.to_be_bytes());
    body
}

/// The stamp of bytes that end with a [`body`].
fn stamp_of(bytes: &[u8]) -> Result<u64, BenchError> {
    let stamp = bytes
        .last_chunk::<BODY_BYTES>()
        .and_then(|it| it.first_chunk());
    Ok(u64::from_be_bytes(*stamp.ok_or_else(|| unexpected(bytes))?))
}

/// Splits off the first line of a text protocol, without its CRLF.
fn split_line(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (line, rest) = bytes.split_at(bytes.iter().position(|it| *it == b'\n')? + 1);
    Some((line.trim_ascii_end(), rest))
}

fn number(digits: &[u8]) -> Result<usize, BenchError> {
    let parsed = str::from_utf8(digits).ok().and_then(|it| it.parse().ok());
    parsed.ok_or_else(|| unexpected(digits))
}

fn unexpected(bytes: &[u8]) -> BenchError {
    BenchError::Protocol(format!("the broker sent `{}`", bytes.escape_ascii()))
}
