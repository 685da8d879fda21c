//! Tests the shard's threads on an in-memory disk with fault injection.

mod delayed_flushes;
mod inline_flushes;

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
        mpsc::Receiver,
    },
    thread::JoinHandle,
    time::Duration,
};

use tanda_model::{
    AdminReply, AdminRequest, BindingSpec, ConnId, ConnLimits, ConnRequest, DeliveryDurability,
    Destination, Event, Form, GetSpec, Millis, PublishBatch, PublishItem, PublishResult,
    PublishTarget, QueueEvent, QueueRequest, QueueSpec, ReplyTo, Request, Span, Take, VhostId,
};
use tanda_node::{Node, NodeConfig};
use tanda_wal::{
    DiskCall, FlushJob,
    mem_disk::{Fault, MemDisk},
};

use super::{
    Control, InboxLimits, Mailbox, ShardInbox, ShardStatus,
    driver::{Driver, Helpers},
    flush_delay::{self, FlushDelay},
    sync::Worker,
    watches::Watches,
};
use crate::{
    clock::Clock, credentials::Principals, host::alarms::Alarms, shard::script::ScriptHost,
};

const CONN: ConnId = ConnId(1);

/// A shard over a memory disk, and one connection to it.
struct Bench {
    disk: Arc<MemDisk>,
    inbox: Arc<ShardInbox<MemDisk>>,
    mailbox: Arc<Mailbox>,
    /// The number of flushes that the sync thread has begun.
    offloaded: Arc<AtomicUsize>,
    runtime: tokio::runtime::Runtime,
    threads: [JoinHandle<()>; 3],
}

impl Bench {
    fn start() -> Self {
        Self::with_flush_interval(flush_delay::INTERVAL)
    }

    fn with_flush_interval(interval: Duration) -> Self {
        let disk = Arc::new(MemDisk::new(1));
        let mut config = NodeConfig::new(1);
        config.log = tanda_wal::Config::small(1, 0);
        let node = Node::open(Arc::clone(&disk), config, Millis(1)).unwrap();
        let clock = Clock::start(node.clock_floor());
        let inbox = Arc::new(ShardInbox::new(InboxLimits {
            requests_max: 1000,
            bytes_max: 1 << 20,
        }));
        let offloaded = Arc::new(AtomicUsize::new(0));
        let (flusher, sync) = counting_flusher(Arc::clone(&inbox), Arc::clone(&offloaded));
        let (jobs, background) = Worker::background(Arc::clone(&inbox)).unwrap();
        let (principals, _) = tokio::sync::watch::channel(Principals::default());
        let (alarms, _) = tokio::sync::watch::channel(Alarms::default());
        let watches = Watches {
            connection_bytes: Arc::default(),
            principals,
            alarms,
            ledger: Arc::default(),
            quotas: Arc::default(),
        };
        let done = super::script_done(&inbox);
        let (scripts, _) = ScriptHost::start(tanda_script::Limits::default(), &done).unwrap();
        let helpers = Helpers {
            flusher,
            background: jobs,
            readers: super::readers::Readers::new(Arc::clone(&inbox)),
            scripts,
        };
        let mut driver = Driver::new(node, watches, clock, Arc::clone(&inbox), helpers, 1 << 20);
        driver.flush_delay = FlushDelay::new(interval);
        let shard = std::thread::spawn(move || driver.run());
        let mailbox = Arc::new(Mailbox::default());
        inbox.open(CONN, Arc::clone(&mailbox));
        let bench = Self {
            disk,
            inbox,
            mailbox,
            offloaded,
            runtime: tokio::runtime::Builder::new_current_thread()
                .build()
                .unwrap(),
            threads: [shard, sync, background],
        };
        bench.send(connect(CONN));
        bench
    }

    fn send(&self, request: Request) {
        self.send_all(vec![request]);
    }

    /// Sends requests that are handled in one round.
    fn send_all(&self, mut requests: Vec<Request>) {
        self.inbox.try_send(&mut requests);
        assert!(requests.is_empty(), "refused");
    }

    /// The next event; at most one is ever in flight.
    fn event(&self) -> Event {
        let mut events = Vec::new();
        while events.is_empty() {
            self.runtime.block_on(self.mailbox.arrived());
            self.mailbox.take(&mut events);
        }
        assert_eq!(events.len(), 1, "{events:?}");
        events.remove(0)
    }

    fn create(&self, name: &str) -> Event {
        self.create_as(QueueSpec {
            name: name.to_owned(),
            ..QueueSpec::default()
        })
    }

    fn create_as(&self, spec: QueueSpec) -> Event {
        self.send(Request::Admin {
            reply: reply(1),
            request: AdminRequest::CreateQueue(Box::new(spec)),
        });
        self.event()
    }

    fn publish(&self, queue: &str) -> Event {
        self.send(publishing(queue));
        self.event()
    }

    fn snapshot(&self) -> ShardStatus {
        let (reply, answer) = tokio::sync::oneshot::channel();
        self.inbox.ask(Control::Status(reply));
        self.runtime.block_on(answer).unwrap()
    }

    fn stop(self) {
        self.inbox.stop();
        for thread in self.threads {
            thread.join().unwrap();
        }
    }
}

fn counting_flusher(
    inbox: Arc<ShardInbox<MemDisk>>,
    count: Arc<AtomicUsize>,
) -> (Worker<FlushJob<MemDisk>>, JoinHandle<()>) {
    let (flusher, thread) = Worker::sync(inbox).unwrap();
    let relay = move |jobs: Receiver<FlushJob<MemDisk>>| {
        for job in jobs {
            count.fetch_add(1, Ordering::SeqCst);
            flusher.begin(job);
        }
        drop(flusher);
        thread.join().unwrap();
    };
    super::sync::spawn("counter", relay).unwrap()
}

const fn connect(conn: ConnId) -> Request {
    Request::Conn(
        conn,
        ConnRequest::Connect(ConnLimits {
            outbound_bytes_max: 1 << 20,
            subscriptions_max: 1,
        }),
    )
}

/// Leases a message of the queue "q" for longer than any test.
fn pop(conn: ConnId, wait_ms: u64) -> Request {
    let spec = GetSpec {
        queue: "q".to_owned(),
        take: Take::Leased {
            max: 1,
            lease_ms: Some(3_600_000),
            wait_ms,
        },
        ..GetSpec::default()
    };
    let reply = ReplyTo { conn, token: 7 };
    Request::Queue(reply, QueueRequest::Get(spec))
}

fn publishing(queue: &str) -> Request {
    let name = Span {
        start: 0,
        len: u32::try_from(queue.len()).unwrap(),
    };
    let mut data = queue.as_bytes().to_vec();
    data.extend([0; 6]);
    let item = PublishItem {
        target: PublishTarget::Name(name),
        content: Span {
            start: name.len,
            len: 6,
        },
        fairness_key: Span::default(),
        weight: 1,
        delay_ms: 0,
        idempotency_key: None,
        priority: 0,
        transient: false,
        ..PublishItem::default()
    };
    Request::Queue(
        reply(2),
        QueueRequest::Publish(PublishBatch {
            data: data.into(),
            items: vec![item],
            ..PublishBatch::default()
        }),
    )
}

const fn reply(token: u32) -> ReplyTo {
    ReplyTo { conn: CONN, token }
}

#[test]
fn a_publish_is_answered_when_it_is_durable() {
    let bench = Bench::start();
    let created = bench.create("q");
    let Event::Admin { reply, .. } = &created else {
        panic!("{created:?}")
    };
    assert!(matches!(**reply, AdminReply::Created(Ok(_))), "{created:?}");
    let syncs = bench.disk.calls(DiskCall::Sync);
    let published = bench.publish("q");
    let Event::Queue(_, QueueEvent::Published(results)) = &published else {
        panic!("{published:?}")
    };
    assert!(
        matches!(results[..], [PublishResult::Stored(_)]),
        "{published:?}"
    );
    assert!(
        bench.disk.calls(DiskCall::Sync) > syncs,
        "answered before a sync"
    );
    assert!(bench.snapshot().failed.is_none());
    bench.stop();
}

#[test]
fn a_batch_with_costly_routing_lets_others_pass_and_gets_one_answer() {
    let bench = Bench::start();
    for name in (0..40).map(|n| format!("q{n}")) {
        bench.create(&name);
        let request = AdminRequest::Bind(Box::new(BindingSpec {
            vhost: VhostId::DEFAULT,
            source: "amq.fanout".to_owned(),
            destination: Destination::Queue(name),
            key: String::new(),
            args: bytes::Bytes::new(),
        }));
        let reply = reply(1);
        bench.send(Request::Admin { reply, request });
        bench.event();
    }
    // Exchange, no key, no properties, no body.
    let data = b"\x0aamq.fanout\0\0\0\0\x02\0\0\0\0\0\0";
    let item = PublishItem {
        content: Span { start: 0, len: 22 },
        form: Form::Amqp,
        transient: true,
        ..PublishItem::default()
    };
    let batch = PublishBatch {
        data: data.to_vec().into(),
        items: vec![item; 1_000],
        ..PublishBatch::default()
    };
    let (conn, mailbox) = (ConnId(2), Arc::new(Mailbox::default()));
    bench.inbox.open(conn, Arc::clone(&mailbox));
    let depth = |conn| Request::Admin {
        reply: ReplyTo { conn, token: 3 },
        request: AdminRequest::InspectQueue {
            vhost: VhostId::DEFAULT,
            name: "q0".to_owned(),
        },
    };
    let reply = reply(2);
    let publish = Request::Queue(reply, QueueRequest::Publish(batch));
    bench.send_all(vec![connect(conn), publish, depth(CONN), depth(conn)]);
    let said = |mailbox: &Mailbox, count| {
        let mut events = Vec::new();
        while events.len() < count {
            bench.runtime.block_on(mailbox.arrived());
            let mut more = Vec::new();
            mailbox.take(&mut more);
            events.append(&mut more);
        }
        let text = |event: &Event| {
            if let Event::Queue(_, QueueEvent::Published(results)) = event {
                let is_stored = |it: &&PublishResult| matches!(it, PublishResult::Stored(_));
                format!("stored {}", results.iter().filter(is_stored).count())
            } else if let Event::Admin { reply, .. } = event
                && let AdminReply::Inspected(Ok(details)) = &**reply
            {
                format!("depth {}", details.counts.depth)
            } else {
                panic!("{event:?}")
            }
        };
        events.iter().map(text).collect::<Vec<_>>()
    };
    assert_eq!(said(&mailbox, 1), ["depth 0"]);
    assert_eq!(said(&bench.mailbox, 2), ["stored 1000", "depth 1000"]);
    bench.stop();
}

#[test]
fn a_failed_sync_confirms_nothing_more_and_the_shard_stays_up_for_diagnosis() {
    let bench = Bench::start();
    bench.create("q");
    // The background thread may sync the snapshot files first.
    for nth in 1..=8 {
        let fault = Fault::Fail(io::ErrorKind::Other);
        bench.disk.inject(DiskCall::Sync, nth, fault);
    }
    let lost = bench.publish("q");
    assert!(
        matches!(lost, Event::StorageFailed { token: 2 }),
        "{lost:?}"
    );
    let after = bench.publish("q");
    assert!(
        matches!(after, Event::StorageFailed { token: 2 }),
        "{after:?}"
    );
    let cause = bench.snapshot().failed.unwrap();
    assert!(cause.contains("sync"), "{cause}");
    bench.stop();
}

/// Holds however far the reply had got when the client disconnected.
#[test]
fn a_message_popped_for_a_closed_connection_is_requeued_at_once() {
    use DeliveryDurability::{Committed, Fast};
    let gone = ConnId(2);
    for (durability, together, waits) in [
        (Fast, true, false),
        (Fast, false, false),
        (Fast, true, true),
        (Committed, true, false),
        (Committed, false, false),
        (Committed, true, true),
    ] {
        let bench = Bench::start();
        bench.create_as(QueueSpec {
            name: "q".to_owned(),
            durability,
            ..QueueSpec::default()
        });
        let mailbox = Arc::new(Mailbox::default());
        bench.inbox.open(gone, Arc::clone(&mailbox));
        let mut requests = vec![connect(gone), pop(gone, 3_600_000)];
        if waits {
            // The publish satisfies the pop in the same round as the disconnect.
            bench.send_all(requests);
            requests = vec![publishing("q")];
        } else {
            bench.publish("q");
        }
        let disconnect = Request::Conn(gone, ConnRequest::Disconnect);
        if together {
            requests.push(disconnect);
            bench.send_all(requests);
        } else {
            bench.send_all(requests);
            bench.runtime.block_on(mailbox.arrived());
            bench.send(disconnect);
        }
        if waits {
            let published = bench.event();
            assert!(
                matches!(published, Event::Queue(_, QueueEvent::Published(_))),
                "{published:?}"
            );
        }
        bench.send(pop(CONN, 0));
        let answer = bench.event();
        let Event::Queue(_, QueueEvent::Got(Ok(got))) = &answer else {
            panic!("{answer:?}")
        };
        let items = got.batch.iter().flat_map(|batch| &batch.items);
        // The undelivered pop did not count as an attempt.
        let attempts: Vec<u32> = items.map(|item| item.attempts).collect();
        assert_eq!(attempts, [1], "{durability:?}, {together}, {waits}");
        bench.stop();
    }
}
