//! Every node routes publishes, and sees each confirmed change. Host 0 leads the meta group.

use tanda_cluster::{MemberConfig, Packet, TrafficClass};
use tanda_model::manage::policy::{ClearPolicy, SetPolicy};
use tanda_model::manage::routing::SampleExchange;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ApplyTo, BindingSpec, ClusterChange, ConnId, DeclareQueue,
    Destination, Event, ExchangeSpec, Form, MessageId, Policy, PolicyKind, PublishBatch,
    PublishError, PublishItem, PublishResult, PublishTarget, QueueEvent, QueueRequest, ReplyTo,
    Request, SettleBatch, SettleItem, SettleQueue, Settlement, Span, SubId, VhostId, WatchEvent,
    WatchRequest, WatchSpec,
};

use crate::client::QUEUE;
use crate::net::Net;

const VHOST: VhostId = VhostId::DEFAULT;
const TOPIC: &str = "amq.topic";
const ALTERNATE: &[u8] = b"\x12alternate-exchangeS\0\0\0\x0aamq.fanout";

fn binding(source: &str, queue: &str, key: &str) -> Box<BindingSpec> {
    Box::new(BindingSpec {
        vhost: VHOST,
        source: source.to_owned(),
        destination: Destination::Queue(queue.to_owned()),
        key: key.to_owned(),
        args: bytes::Bytes::new(),
    })
}

fn bind(key: &str) -> AdminRequest {
    AdminRequest::Bind(binding(TOPIC, QUEUE, key))
}

fn unbind(key: &str) -> AdminRequest {
    AdminRequest::Unbind(binding(TOPIC, QUEUE, key))
}

fn declare(name: &str, durable: bool) -> AdminRequest {
    AdminRequest::DeclareQueue(Box::new(DeclareQueue {
        name: name.to_owned(),
        durable,
        auto_delete: !durable,
        ..DeclareQueue::default()
    }))
}

fn watch(conn: ConnId, token: u32, exchange: &str) -> Request {
    let spec = WatchSpec {
        exchange: exchange.to_owned(),
        pattern: "#".to_owned(),
        buffer: 10,
        ..WatchSpec::default()
    };
    Request::Watch(SubId { conn, token }, WatchRequest::Start(Box::new(spec)))
}

fn messages(exchange: &str, keys: &[&str]) -> QueueRequest {
    QueueRequest::Publish(batch(exchange, keys))
}

fn batch(exchange: &str, keys: &[&str]) -> PublishBatch {
    let mut data = Vec::new();
    let items = keys.iter().map(|key| {
        let start = u32::try_from(data.len()).unwrap();
        for name in [exchange, key] {
            data.push(name.len().try_into().unwrap());
            data.extend(name.bytes());
        }
        // Persistent, with an empty body.
        data.extend([0, 0, 0, 3, 0x10, 0, 2, 0, 0, 0, 0]);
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

/// A queue that host 1 leads, bound with the key "a", and a connection to each host that knows
/// where the queue is.
struct Routed {
    net: Net,
    conns: [ConnId; 3],
}

impl Routed {
    fn new() -> Self {
        Self::on(Net::with_groups(3))
    }

    fn configured(change: impl Fn(&mut MemberConfig)) -> Self {
        let mut net = Net::new(3);
        for host in &mut net.hosts {
            host.config.info.shards = 1;
            host.config.log_retention_bytes = 64 << 20;
            change(&mut host.config);
        }
        net.start_all();
        net.until_balanced();
        Self::on(net)
    }

    fn on(mut net: Net) -> Self {
        net.create(0);
        // Cluster version 1 moves no queue.
        if net.view(0).version > 1 {
            net.move_queue(QUEUE, 1);
        }
        assert_eq!(net.admin(0, bind("a")), AdminReply::Bound(Ok(())));
        let conns = [0, 1, 2].map(|host| {
            let conn = net.send(host, |reply| Request::Queue(reply, messages(TOPIC, &["a"])));
            net.next_event(host, conn);
            conn
        });
        net.pass(1_000);
        Self { net, conns }
    }

    fn send(&mut self, host: usize, request: impl FnOnce(ReplyTo) -> Request) {
        let (now, conn) = (self.net.now, self.conns[host]);
        self.net
            .member(host)
            .on_request(now, request(ReplyTo { conn, token: 2 }));
    }

    /// Returns how many of the messages the host has routed itself.
    fn begin(&mut self, host: usize, exchange: &str, keys: &[&str]) -> u64 {
        let before = self.net.member(host).probe().routed_messages;
        self.send(host, |reply| {
            Request::Queue(reply, messages(exchange, keys))
        });
        self.net.member(host).probe().routed_messages - before
    }

    fn results(&mut self, host: usize) -> Vec<PublishResult> {
        match self.net.next_event(host, self.conns[host]) {
            Event::Queue(_, QueueEvent::Published(results)) => results,
            Event::Admin { .. } => self.results(host),
            other => panic!("{other:?}"),
        }
    }

    /// Returns whether the host has routed the message itself, and whether a queue has it.
    fn publish(&mut self, host: usize, exchange: &str, key: &str) -> (bool, bool) {
        let is_local = self.begin(host, exchange, &[key]) == 1;
        (
            is_local,
            matches!(self.results(host)[..], [PublishResult::Stored(_)]),
        )
    }

    /// Commits on host 2. Returns how many messages that host has routed itself, and the results.
    fn commit(&mut self, keys: &[&str], settle: SettleBatch) -> (u64, Vec<PublishResult>) {
        let before = self.net.member(2).probe().routed_messages;
        let request = QueueRequest::Transaction(batch(TOPIC, keys), settle);
        self.send(2, |reply| Request::Queue(reply, request));
        let routed = self.net.member(2).probe().routed_messages - before;
        match self.net.next_event(2, self.conns[2]) {
            Event::Queue(_, QueueEvent::Committed(results, _)) => (routed, results),
            other => panic!("{other:?}"),
        }
    }

    /// Host 2 gets no packets of these classes for its member of the meta group.
    fn drop_packets(&mut self, classes: &'static [TrafficClass]) {
        self.net.drops = Box::new(|_, to, it| {
            to == 2 && Packet::group_of(&it.bytes).is_meta() && classes.contains(&it.class)
        });
    }

    /// Returns the simulated time until the reply.
    fn change(&mut self, request: AdminRequest) -> u64 {
        let began = self.net.now;
        self.net.admin(1, request);
        began.until(self.net.now)
    }
}

#[test]
fn a_publish_needs_no_commit_of_the_meta_group_and_is_counted() {
    let mut it = Routed::new();
    let last = it.net.member(0).probe().last_index();
    for host in 0..3 {
        assert_eq!(it.publish(host, TOPIC, "a"), (true, true));
        assert_eq!(it.publish(host, TOPIC, "nobody"), (true, false));
    }
    assert_eq!(it.net.member(0).probe().last_index(), last);

    it.net.pass(400);
    it.publish(2, TOPIC, "a");
    let request = SampleExchange {
        vhost: VHOST,
        name: TOPIC.to_owned(),
    };
    let sample = SampleExchange::from_reply(it.net.admin(2, request.into_request()))
        .unwrap()
        .unwrap();
    let counts = sample.rates.map(|it| it.total);
    assert_eq!(
        (counts.publish_in, counts.publish_out, counts.dropped),
        (10, 7, 3)
    );
    assert_eq!(
        (&*sample.recent_keys[0].key, sample.recent_keys[0].count),
        ("nobody", 3)
    );
}

/// Each change, an exchange, and whether a message to it with the key "b" is then stored.
fn changes() -> [(AdminRequest, &'static str, bool); 8] {
    let (vhost, kind, name) = (VHOST, PolicyKind::Regular, || "p".to_owned());
    let policy = Policy {
        name: name(),
        pattern: "topic".to_owned(),
        apply_to: ApplyTo::Exchanges,
        definition: ALTERNATE.into(),
        priority: 0,
    };
    let exchange = ExchangeSpec {
        name: "x".to_owned(),
        kind: "direct".to_owned(),
        args: ALTERNATE.into(),
        ..ExchangeSpec::default()
    };
    [
        (bind("b"), TOPIC, true),
        (unbind("b"), TOPIC, false),
        (
            SetPolicy {
                vhost,
                kind,
                policy,
            }
            .into_request(),
            TOPIC,
            true,
        ),
        (
            ClearPolicy {
                vhost,
                kind,
                name: name(),
            }
            .into_request(),
            TOPIC,
            false,
        ),
        (AdminRequest::DeclareExchange(Box::new(exchange)), "x", true),
        (AdminRequest::Bind(binding("x", "other", "b")), "x", true),
        // The message now reaches the alternate exchange.
        (
            AdminRequest::DeleteQueue {
                vhost,
                name: "other".to_owned(),
            },
            "x",
            true,
        ),
        (
            AdminRequest::DeleteExchange {
                vhost,
                name: "x".to_owned(),
                if_unused: false,
            },
            "x",
            false,
        ),
    ]
}

#[test]
fn every_kind_of_change_applies_on_a_node_that_has_missed_it() {
    let lagging = &[TrafficClass::Replication][..];
    let silent = &[TrafficClass::Replication, TrafficClass::Control][..];
    for (lost, wait_ms_max) in [(lagging, 50), (silent, 1_200)] {
        let mut it = Routed::new();
        it.change(declare("other", true));
        it.change(AdminRequest::Bind(binding("amq.fanout", QUEUE, "")));
        for (change, exchange, is_stored) in &changes() {
            it.net.pass(1_000);
            assert_eq!(it.publish(2, TOPIC, "a"), (true, true), "{change:?}");
            it.drop_packets(lost);
            assert!(it.change(change.clone()) <= wait_ms_max, "{change:?}");
            it.drop_packets(&[]);
            assert_eq!(
                it.publish(2, exchange, "b"),
                (false, *is_stored),
                "{change:?}"
            );
            it.net.pass(1_000);
            for host in 0..3 {
                assert_eq!(it.publish(host, exchange, "b").1, *is_stored, "{change:?}");
            }
        }
    }
}

#[test]
fn a_transaction_is_routed_in_one_place_and_counted_once() {
    let mut it = Routed::new();
    it.change(declare("temporary", false));
    it.change(AdminRequest::Bind(binding(TOPIC, "temporary", "b")));
    it.net.pass(500);
    for (keys, by_node) in [(["a", "nobody"], 2), (["a", "b"], 0)] {
        let (routed, results) = it.commit(&keys, SettleBatch::default());
        assert_eq!(routed, by_node, "{keys:?}");
        for (key, result) in keys.into_iter().zip(results) {
            let is_stored = matches!(result, PublishResult::Stored(_));
            assert_eq!(is_stored, key != "nobody", "{key}: {result:?}");
        }
    }
    let request = SampleExchange {
        vhost: VHOST,
        name: TOPIC.to_owned(),
    };
    let sample = SampleExchange::from_reply(it.net.admin(2, request.into_request()));
    let counts = sample.unwrap().unwrap().rates.map(|it| it.total);
    assert_eq!((counts.publish_in, counts.publish_out), (3 + 4, 3 + 3));
}

#[test]
fn a_transaction_with_too_many_settlements_is_refused_wherever_its_messages_go() {
    let mut it = Routed::configured(|it| it.node.engine.limits.atomic_bytes_max = 16 << 10);
    let ack = SettleItem {
        queue: SettleQueue::Name(Span {
            start: 0,
            len: QUEUE.len().try_into().unwrap(),
        }),
        id: MessageId(1),
        settlement: Settlement::Ack,
    };
    for keys in [&[][..], &["nobody"], &["a"], &["nobody", "a"]] {
        let settle = SettleBatch {
            data: QUEUE.into(),
            items: vec![ack; 1_000],
            ..SettleBatch::default()
        };
        let (_, results) = it.commit(keys, settle);
        let refusal = PublishResult::Refused(PublishError::TooLarge);
        assert!(results.contains(&refusal), "{keys:?}: {results:?}");
    }
}

#[test]
fn a_deletion_is_answered_without_bindings_although_the_notice_of_its_group_is_lost() {
    let mut it = Routed::new();
    it.net.drops =
        Box::new(|from, to, it| (from, to, it.class) == (1, 0, TrafficClass::Forwarding));
    let request = AdminRequest::RemoveQueue {
        vhost: VHOST,
        name: QUEUE.to_owned(),
        if_unused: true,
        if_empty: false,
    };
    it.send(2, |reply| Request::Admin { reply, request });
    it.net.pass(200);
    assert!(!it.net.has_answer(2, it.conns[2]));
    it.drop_packets(&[]);
    let Event::Admin { reply, .. } = it.net.next_event(2, it.conns[2]) else {
        panic!("the deletion has no answer");
    };
    assert_eq!(*reply, AdminReply::QueueRemoved(Ok(3)));
    let bindings = it.net.admin(0, AdminRequest::ListBindings { vhost: VHOST });
    assert_eq!(bindings, AdminReply::Bindings(Ok(Vec::new())));
}

#[test]
fn a_new_leader_waits_for_the_leases_of_the_old_one() {
    let mut it = Routed::new();

    let (to, began) = (it.net.id(1), it.net.now);
    it.net.drops =
        Box::new(|from, to, it| (from, to) == (1, 2) && Packet::group_of(&it.bytes).is_meta());
    assert_eq!(it.net.change(1, ClusterChange::MoveLeader(to)), Ok(()));
    assert_eq!(
        it.begin(2, TOPIC, &["b"]),
        1,
        "{} ms later",
        began.until(it.net.now)
    );
    it.change(bind("b"));
    assert_eq!(it.begin(2, TOPIC, &["b"]), 0);
}

#[test]
fn a_publish_follows_the_unanswered_bind_of_its_connection() {
    let mut it = Routed::new();
    for host in 0..3 {
        for (request, is_stored) in [(bind("b"), true), (unbind("b"), false)] {
            it.send(host, |reply| Request::Admin { reply, request });
            assert_eq!(it.publish(host, TOPIC, "b"), (false, is_stored));
            it.net.pass(500);
            assert_eq!(it.publish(host, TOPIC, "b"), (true, is_stored));
        }
    }
}

#[test]
fn the_leader_does_not_route_with_an_uncommitted_change() {
    let mut it = Routed::new();
    it.net.cut.insert(0);
    let request = unbind("a");
    it.net.send(0, |reply| Request::Admin { reply, request });
    it.net.pass(50);
    assert_eq!(it.begin(0, TOPIC, &["a"]), 0);
}

#[test]
fn a_watch_sees_publishes_on_every_node() {
    let mut it = Routed::new();
    it.drop_packets(&[TrafficClass::Control]);
    let watcher = it.net.send(1, |reply| watch(reply.conn, 1, TOPIC));
    it.net.pass(50);
    it.publish(0, TOPIC, "a");
    assert!(matches!(
        it.net.next_event(1, watcher),
        Event::Watch(_, WatchEvent::Started(Ok(_)))
    ));
    it.drop_packets(&[]);
    for host in [2, 1, 0, 2] {
        assert_eq!(it.publish(host, TOPIC, "a"), (false, true));
        assert!(matches!(
            it.net.next_event(1, watcher),
            Event::Watch(_, WatchEvent::Message(_))
        ));
        it.net.pass(500);
    }
    it.net.answer(1, watcher);
    it.net.pass(500);
    assert_eq!(it.publish(2, TOPIC, "a"), (true, true));
}

#[test]
fn a_batch_keeps_its_order_if_the_leader_routes_a_part() {
    let mut it = Routed::new();
    for request in [
        declare("temporary", false),
        AdminRequest::Bind(binding(TOPIC, "temporary", "b")),
        bind("b"),
    ] {
        it.change(request);
    }
    it.net.pass(500);
    assert_eq!(it.begin(2, TOPIC, &["a", "b", "a", "b"]), 2);
    assert_eq!(it.begin(2, TOPIC, &["a"]), 1);
    assert_eq!(it.results(2).len() + it.results(2).len(), 5);
    // A pop ends early at a page that must be read.
    let mut contents = Vec::new();
    while contents.len() < 8 {
        let got = it.net.lease(1, 30_000).unwrap();
        contents.extend(got.items.iter().map(|it| got.content(it).to_vec()));
    }
    let keys: Vec<_> = contents[3..].iter().map(|it| it[TOPIC.len() + 2]).collect();
    assert_eq!(keys, b"ababa");

    assert_eq!(it.begin(2, "missing", &["a"]), 0);
    assert_eq!(
        it.results(2),
        [PublishResult::Refused(PublishError::ExchangeNotFound)]
    );
}

#[test]
fn a_leader_stops_routing_when_it_acknowledges_its_successor() {
    let mut it = Routed::new();
    // Only the packets `Routes` and `RoutesSeen` pass to and from the old leader.
    it.net.drops = Box::new(|from, to, packet| {
        let (head, _) = postcard::take_from_bytes::<(u8, u128, u64, u64, u32)>(&packet.bytes)
            .unwrap_or_default();
        (from == 0 || to == 0) && ![15, 16].contains(&head.4)
    });
    let now = it.net.now;
    for host in [1, 2] {
        it.net
            .member(host)
            .on_peer_closed(now, &crate::net::address(0));
    }
    assert!(it.change(bind("b")) < 500);
    assert!(it.net.member(0).node().is_some());
    assert_eq!(it.begin(0, TOPIC, &["b"]), 0);
}

#[test]
fn the_work_of_one_pass_is_limited() {
    let mut it = Routed::new();
    let keys = ["x".repeat(250), "y".repeat(250)];
    let keys: Vec<_> = keys
        .iter()
        .map(String::as_str)
        .cycle()
        .take(1_000)
        .collect();
    assert_eq!(it.begin(2, TOPIC, &keys), 1_000);
    assert!((0..100).any(|_| it.begin(2, TOPIC, &keys) == 0));
    it.net.pass(10);
    assert_eq!(it.begin(2, TOPIC, &keys), 1_000);
}

#[test]
fn only_the_leader_draws_a_random_queue() {
    let mut it = Routed::new();
    let (name, kind) = ("x".to_owned(), "x-local-random".to_owned());
    it.change(AdminRequest::DeclareExchange(Box::new(ExchangeSpec {
        name,
        kind,
        ..ExchangeSpec::default()
    })));
    it.change(AdminRequest::Bind(binding("x", QUEUE, "")));
    it.net.pass(500);
    assert_eq!(it.publish(2, "x", ""), (false, true));
}

#[test]
fn a_failed_node_delays_no_lookup_and_no_established_watch() {
    let mut it = Routed::new();
    let conn = it.net.send(1, |reply| watch(reply.conn, 1, TOPIC));
    it.net.next_event(1, conn);
    assert_eq!(it.publish(0, "", QUEUE), (false, true));
    it.net.cut.insert(2);
    let (began, vhost, name) = (it.net.now, VHOST, QUEUE.to_owned());
    it.net.member(1).on_request(began, watch(conn, 2, "other"));
    let request = AdminRequest::DeleteQueue { vhost, name };
    let deleter = it.net.send(1, |reply| Request::Admin { reply, request });
    it.net.pass(100);
    assert_eq!(it.publish(0, "", QUEUE), (false, false));
    it.publish(0, TOPIC, "a");
    assert!(matches!(
        it.net.next_event(1, conn),
        Event::Watch(1, WatchEvent::Message(_))
    ));
    assert!(!it.net.has_answer(1, deleter));
}

#[test]
fn a_late_answer_that_a_queue_is_missing_drops_no_message_for_its_successor() {
    let mut it = Routed::new();
    it.change(AdminRequest::DeleteQueue {
        vhost: VHOST,
        name: QUEUE.to_owned(),
    });
    let (sender, delayed) = std::sync::mpsc::channel();
    it.net.drops = Box::new(move |from, to, it| {
        (from, to, it.class) == (0, 2, TrafficClass::Forwarding)
            && sender.send(it.bytes.clone()).is_ok()
    });
    it.begin(2, "", &[QUEUE]);
    it.net.pass(100);
    it.net.create(0);
    it.begin(2, "", &[QUEUE]);
    it.drop_packets(&[]);
    let now = it.net.now;
    delayed
        .try_iter()
        .for_each(|bytes| it.net.member(2).on_packet(now, bytes));
    assert_eq!(it.results(2), [PublishResult::Unroutable]);
    assert!(matches!(it.results(2)[..], [PublishResult::Stored(_)]));
}

#[test]
fn a_node_confirms_an_exchange_itself_but_never_after_its_confirmed_deletion() {
    let spec = |passive| {
        AdminRequest::DeclareExchange(Box::new(ExchangeSpec {
            name: "x".to_owned(),
            kind: "direct".to_owned(),
            passive,
            ..ExchangeSpec::default()
        }))
    };
    let lags: [&[TrafficClass]; 2] = [&[], &[TrafficClass::Replication]];
    for lost in lags {
        let mut it = Routed::new();
        it.change(spec(false));
        it.net.pass(1_000);
        let last = it.net.member(0).probe().last_index();
        assert_eq!(
            it.net.admin(2, spec(true)),
            AdminReply::ExchangeDeclared(Ok(()))
        );
        assert_eq!(it.net.member(0).probe().last_index(), last);

        it.drop_packets(lost);
        it.change(AdminRequest::DeleteExchange {
            vhost: VHOST,
            name: "x".to_owned(),
            if_unused: false,
        });
        let reply = it.net.admin(2, spec(true));
        assert!(
            matches!(reply, AdminReply::ExchangeDeclared(Err(_))),
            "{reply:?}"
        );
    }
}
