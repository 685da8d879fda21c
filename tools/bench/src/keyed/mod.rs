//! Closed-loop key-value load: small requests of one kind, over Amaquet or Redis.
//!
//! One thread drives all connections. Each has a ring of prebuilt requests with its own keys, and
//! sends a new request for each response to keep its window full. Each protocol implements
//! [`Dialect`].

pub(crate) mod amaquet;

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::time::Timespec;

use crate::counters::Latencies;
use crate::error::BenchError;

/// A key-value operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    /// Sets a value.
    Set,
    /// Reads a value.
    Get,
    /// Increments a counter.
    Count,
    /// Pushes an item to a list.
    Push,
    /// Publishes to a channel with one subscriber.
    Publish,
}

impl Op {
    pub(crate) const ALL: [Self; 5] =
        [Self::Set, Self::Get, Self::Count, Self::Push, Self::Publish];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Set => "set",
            Self::Get => "get",
            Self::Count => "count",
            Self::Push => "push",
            Self::Publish => "publish",
        }
    }
}

/// Bytes of values, items and messages.
pub(crate) const VALUE_BYTES: usize = 100;
pub(crate) const CONNECTIONS: usize = 50;
/// Requests and keys per connection.
const RING: usize = 1024;
const READ_BYTES: usize = 64 << 10;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const WAIT: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 20_000_000,
};

/// A protocol.
pub(crate) trait Dialect {
    /// Appends one request. `id` is unique among the requests in flight.
    fn request(op: Op, key: &str, id: u64, out: &mut Vec<u8>);

    /// Returns the total size and the number of the complete responses in `bytes`.
    fn scan(bytes: &[u8]) -> Result<(usize, usize), BenchError>;

    /// The request that subscribes to the channel of [`Op::Publish`].
    fn subscribe() -> Vec<u8>;
}

/// One connection.
struct Member {
    stream: TcpStream,
    ring: Vec<Vec<u8>>,
    /// Ring index of the next request.
    next: usize,
    /// Send time and size of each group of requests in flight.
    open: VecDeque<(Instant, usize)>,
    /// Bytes read and not yet parsed.
    rest: Vec<u8>,
}

/// All connections of a measurement.
pub(crate) struct Connections {
    epoll: OwnedFd,
    members: Vec<Member>,
    window: usize,
    subscriber: Option<Listener>,
    /// The number of responses.
    pub(crate) answered: u64,
    /// From writing a request to reading its response.
    pub(crate) latencies: Latencies,
}

impl Connections {
    /// Creates the values or the subscriber that `op` needs, and runs it for `warm_up`.
    pub(crate) fn warmed_up<D: Dialect>(
        addr: SocketAddr,
        op: Op,
        window: usize,
        warm_up: Duration,
    ) -> Result<Self, BenchError> {
        if op == Op::Get {
            fill::<D>(addr)?;
        }
        let mut it = Self::connect::<D>(addr, op, window)?;
        if op == Op::Publish {
            it.subscriber = Some(Listener::start::<D>(addr)?);
        }
        it.run::<D>(warm_up)?;
        it.answered = 0;
        it.latencies.clear();
        Ok(it)
    }

    fn connect<D: Dialect>(addr: SocketAddr, op: Op, window: usize) -> Result<Self, BenchError> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).map_err(BenchError::os("epoll"))?;
        let mut members = Vec::new();
        for index in 0..CONNECTIONS {
            let stream = connect(addr)?;
            let token = EventData::new_u64(index as u64);
            epoll::add(&epoll, &stream, token, EventFlags::IN).map_err(BenchError::os("epoll"))?;
            members.push(Member {
                stream,
                ring: ring::<D>(op, index),
                next: 0,
                open: VecDeque::new(),
                rest: Vec::new(),
            });
        }
        Ok(Self {
            epoll,
            members,
            window,
            subscriber: None,
            answered: 0,
            latencies: Latencies::new()?,
        })
    }

    /// Sends requests for `length`, then waits for the last responses.
    pub(crate) fn run<D: Dialect>(&mut self, length: Duration) -> Result<(), BenchError> {
        let (until, window) = (Instant::now() + length, self.window);
        self.members.iter_mut().try_for_each(|it| it.send(window))?;
        let mut open = window * self.members.len();
        let mut events = Vec::with_capacity(self.members.len());
        let mut buffer = vec![0; READ_BYTES];
        while open > 0 {
            let now = Instant::now();
            if now > until + RESPONSE_TIMEOUT {
                return Err(BenchError::Stuck(format!(
                    "{open} requests have no response"
                )));
            }
            events.clear();
            let spare = rustix::buffer::spare_capacity(&mut events);
            epoll::wait(&self.epoll, spare, Some(&WAIT)).map_err(BenchError::os("epoll"))?;
            for event in &events {
                let index = usize::try_from(event.data.u64()).unwrap_or(usize::MAX);
                let Some(member) = self.members.get_mut(index) else {
                    continue;
                };
                let answers = member.receive::<D>(&mut buffer)?;
                member.account(answers, &mut self.latencies);
                self.answered += answers as u64;
                if now < until {
                    member.send(answers)?;
                } else {
                    open = open.saturating_sub(answers);
                }
            }
        }
        Ok(())
    }
}

impl Member {
    fn send(&mut self, count: usize) -> Result<(), BenchError> {
        if count == 0 {
            return Ok(());
        }
        let mut out = Vec::new();
        for _ in 0..count {
            out.extend_from_slice(self.ring.get(self.next).map_or(&[], Vec::as_slice));
            self.next = (self.next + 1) % self.ring.len().max(1);
        }
        self.open.push_back((Instant::now(), count));
        // Blocks only until the server reads, because the windows fit its buffers.
        self.stream
            .write_all(&out)
            .map_err(BenchError::io("sending requests"))
    }

    /// Reads once and returns the number of complete responses.
    fn receive<D: Dialect>(&mut self, buffer: &mut [u8]) -> Result<usize, BenchError> {
        let count = self
            .stream
            .read(buffer)
            .map_err(BenchError::io("reading responses"))?;
        if count == 0 {
            return Err(BenchError::Protocol(
                "the server closed the connection".to_owned(),
            ));
        }
        self.rest
            .extend_from_slice(buffer.get(..count).unwrap_or_default());
        let (taken, answers) = D::scan(&self.rest)?;
        self.rest.drain(..taken);
        Ok(answers)
    }

    fn account(&mut self, mut answers: usize, latencies: &mut Latencies) {
        let now = Instant::now();
        while answers > 0 {
            let Some((at, count)) = self.open.front_mut() else {
                return;
            };
            let done = answers.min(*count);
            let latency = now.saturating_duration_since(*at);
            (0..done).for_each(|_| latencies.record(latency));
            answers -= done;
            *count -= done;
            if *count == 0 {
                self.open.pop_front();
            }
        }
    }
}

fn ring<D: Dialect>(op: Op, connection: usize) -> Vec<Vec<u8>> {
    let request = |place: usize| {
        let key = format!("{}:{connection:03}:{place:04}", op.family());
        let mut bytes = Vec::new();
        D::request(op, &key, place as u64, &mut bytes);
        bytes
    };
    (0..RING).map(request).collect()
}

impl Op {
    /// The prefix of the operation's keys.
    const fn family(self) -> &'static str {
        match self {
            Self::Set | Self::Get => "value",
            Self::Count => "counter",
            Self::Push => "list",
            Self::Publish => "channel",
        }
    }
}

fn connect(addr: SocketAddr) -> Result<TcpStream, BenchError> {
    let stream = TcpStream::connect(addr).map_err(BenchError::io("connecting"))?;
    stream
        .set_nodelay(true)
        .map_err(BenchError::io("setting TCP_NODELAY"))?;
    Ok(stream)
}

/// A subscriber that discards its messages. Closed on drop.
struct Listener {
    stream: TcpStream,
    thread: Option<JoinHandle<()>>,
}

impl Listener {
    /// Returns once the server has confirmed the subscription.
    fn start<D: Dialect>(addr: SocketAddr) -> Result<Self, BenchError> {
        let mut stream = connect(addr)?;
        let mut buffer = vec![0; READ_BYTES];
        stream
            .write_all(&D::subscribe())
            .and_then(|()| stream.read(&mut buffer))
            .map_err(BenchError::io("subscribing"))?;
        let mut reading = stream
            .try_clone()
            .map_err(BenchError::io("cloning a socket"))?;
        let thread = thread::spawn(
            move || {
                while reading.read(&mut buffer).is_ok_and(|count| count > 0) {}
            },
        );
        Ok(Self {
            stream,
            thread: Some(thread),
        })
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // It may be closed already.
        drop(self.stream.shutdown(Shutdown::Both));
        if let Some(thread) = self.thread.take() {
            drop(thread.join());
        }
    }
}

/// Sets the values that [`Op::Get`] reads.
fn fill<D: Dialect>(addr: SocketAddr) -> Result<(), BenchError> {
    const FILL_MAX: Duration = Duration::from_secs(60);
    let mut conns = Connections::connect::<D>(addr, Op::Set, 16)?;
    let end = Instant::now() + FILL_MAX;
    let all = (CONNECTIONS * RING) as u64;
    // Twice the total, because faster connections wrap around and set their keys again.
    while conns.answered < all * 2 {
        if Instant::now() > end {
            let done = conns.answered;
            return Err(BenchError::Stuck(format!("{done} values set in a minute")));
        }
        conns.run::<D>(Duration::from_millis(20))?;
    }
    Ok(())
}
