//! A connection that publishes numbered messages without waiting for their confirms.

use std::collections::BTreeMap;

use tanda_model::{
    AdminRequest, ConnId, ConnRequest, Event, Form, GetSpec, Millis, PublishBatch, PublishItem,
    PublishResult, PublishTarget, QueueEvent, QueueRequest, ReplyTo, Request, Span, Take,
};

use crate::client::LIMITS;
use crate::net::Net;

/// The token of all requests but publishes, whose tokens are their numbers.
const OTHER: u32 = u32::MAX;

pub(crate) struct Publisher {
    host: usize,
    conn: ConnId,
    /// The times of the unanswered publishes, by number.
    pending: BTreeMap<u32, Millis>,
    /// The number of publishes so far.
    pub(crate) count: u32,
    /// The result of each answered publish, and how long it took.
    pub(crate) results: Vec<(PublishResult, u64)>,
}

impl Publisher {
    pub(crate) fn connect(net: &mut Net, host: usize) -> Self {
        net.counter += 1;
        let it = Self {
            host,
            conn: ConnId(net.counter.into()),
            pending: BTreeMap::new(),
            count: 0,
            results: Vec::new(),
        };
        it.send(net, |to| {
            Request::Conn(to.conn, ConnRequest::Connect(LIMITS))
        });
        it
    }

    fn send(&self, net: &mut Net, request: impl FnOnce(ReplyTo) -> Request) {
        let (now, conn, token) = (net.time_of(self.host), self.conn, OTHER);
        net.member(self.host)
            .on_request(now, request(ReplyTo { conn, token }));
    }

    /// Sends a request, and ignores its reply.
    pub(crate) fn admin(&self, net: &mut Net, request: AdminRequest) {
        self.send(net, |reply| Request::Admin { reply, request });
    }

    pub(crate) fn publish(&mut self, net: &mut Net, exchange: &str, key: &str) {
        let token = self.count;
        let request = QueueRequest::Publish(numbered(token, exchange, &[key]));
        self.send(net, |to| Request::Queue(ReplyTo { token, ..to }, request));
        self.pending.insert(token, net.now);
        self.count += 1;
    }

    /// Lets one step of time pass.
    pub(crate) fn step(&mut self, net: &mut Net) {
        net.pass(10);
        let events = &mut net.hosts[self.host].events;
        for (_, event) in events.extract_if(.., |it| it.0 == self.conn) {
            match event {
                Event::Queue(token, QueueEvent::Published(results)) => {
                    let sent_at = self.pending.remove(&token).unwrap();
                    self.results.push((results[0], sent_at.until(net.now)));
                }
                Event::Admin { .. } | Event::Queue(_, QueueEvent::Reasons(_)) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    pub(crate) fn wait(&mut self, net: &mut Net) {
        while let Some((_, sent_at)) = self.pending.first_key_value() {
            assert!(sent_at.until(net.now) < 30_000, "{:?}", self.pending);
            self.step(net);
        }
    }

    /// Waits until all publishes are stored, and returns the longest wait since the last call.
    pub(crate) fn confirm(&mut self, net: &mut Net) -> u64 {
        self.wait(net);
        let waits = self.results.drain(..).map(|(result, ms)| {
            assert!(matches!(result, PublishResult::Stored(_)), "{result:?}");
            ms
        });
        waits.max().unwrap()
    }
}

/// One message with this number for each key.
pub(crate) fn numbered(number: u32, exchange: &str, keys: &[&str]) -> PublishBatch {
    let mut data = Vec::new();
    let items = keys.iter().map(|key| {
        let start = data.len().try_into().unwrap();
        for name in [exchange, key] {
            data.push(name.len().try_into().unwrap());
            data.extend(name.bytes());
        }
        // Persistent, with a body of four bytes.
        data.extend([0, 0, 0, 3, 0x10, 0, 2, 0, 0, 0, 4]);
        data.extend(number.to_be_bytes());
        let len = u32::try_from(data.len()).unwrap() - start;
        PublishItem {
            target: PublishTarget::Route,
            form: Form::Amqp,
            content: Span { start, len },
            ..PublishItem::default()
        }
    });
    PublishBatch {
        items: items.collect(),
        data: data.into(),
        ..PublishBatch::default()
    }
}

/// Leases all messages of a queue, and returns their numbers in the order of delivery.
pub(crate) fn numbers_in(net: &mut Net, queue: &str) -> Vec<u32> {
    let mut numbers = Vec::new();
    loop {
        let spec = GetSpec {
            queue: queue.to_owned(),
            take: Take::Leased {
                max: 1_000,
                lease_ms: Some(600_000),
                wait_ms: 100,
            },
            ..GetSpec::default()
        };
        let conn = net.send(0, |reply| Request::Queue(reply, QueueRequest::Get(spec)));
        let Event::Queue(_, QueueEvent::Got(got)) = net.answer(0, conn) else {
            panic!("no answer from {queue}");
        };
        let Some(batch) = got.unwrap().batch else {
            return numbers;
        };
        let number = |item| u32::from_be_bytes(*batch.content(item).last_chunk().unwrap());
        numbers.extend(batch.items.iter().map(number));
    }
}
