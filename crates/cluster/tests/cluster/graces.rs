//! How long a consumer keeps a message while its queue moves or its node leaves.

use tanda_cluster::{Packet, TrafficClass};
use tanda_model::{
    AdminRequest, ClusterChange, ConnId, Event, FrameLimit, GetSpec, GroupId, LeaseMode,
    QueueEvent, QueueRequest, QueueSpec, ReplyTo, Request, SettleBatch, SettleError, SettleItem,
    SettleQueue, SettleResult, Settlement, SubId, SubRequest, SubscribeSpec, Take,
};

use crate::client::{QUEUE, batch};
use crate::net::Net;

/// The host of the consumer that holds the message.
const HOLDER: usize = 2;

fn subscribe(net: &mut Net, host: usize) -> ConnId {
    let spec = SubscribeSpec {
        queue: QUEUE.to_owned(),
        credit: Some(1),
        lease: LeaseMode::Connection,
        ..SubscribeSpec::default()
    };
    let conn = net.send(host, |ReplyTo { conn, token }| {
        Request::Sub(SubId { conn, token }, SubRequest::Subscribe(spec))
    });
    assert!(matches!(
        net.next_event(host, conn),
        Event::Queue(_, QueueEvent::Subscribed(..))
    ));
    conn
}

/// A consumer holds the only message of a queue that host 1 leads, and one on host 0 waits for it.
struct Held {
    net: Net,
    holder: ConnId,
    ack: SettleItem,
    waiter: ConnId,
}

impl Held {
    fn new(hosts: usize) -> Self {
        let mut net = Net::with_groups(hosts);
        net.create(0);
        net.move_queue(QUEUE, 1);
        net.publish(0, 0..1);
        let holder = subscribe(&mut net, HOLDER);
        let Event::Queue(_, QueueEvent::Delivery(got)) = net.next_event(HOLDER, holder) else {
            panic!("no delivery")
        };
        let ack = SettleItem {
            queue: SettleQueue::Held {
                queue: got.queue_id,
                holder: got.holder(),
            },
            id: got.items[0].id,
            settlement: Settlement::Ack,
        };
        Self {
            waiter: subscribe(&mut net, 0),
            net,
            holder,
            ack,
        }
    }

    fn until_redelivered(&mut self) -> u64 {
        self.net.until(|net| net.has_answer(0, self.waiter))
    }

    /// Commits the ack with a publish to a new queue on `host`. Returns the result of the ack, and
    /// whether the queue has the message.
    fn commit(&mut self, host: usize) -> (SettleResult, bool) {
        let (net, name) = (&mut self.net, "r".to_owned());
        let spec = QueueSpec {
            name: name.clone(),
            ..QueueSpec::default()
        };
        net.admin(0, AdminRequest::CreateQueue(Box::new(spec)));
        net.move_queue(&name, host);
        let mut publish = batch(1..2, 0);
        publish.data = [name.as_bytes(), &publish.data[1..]].concat().into();
        let settle = SettleBatch {
            items: vec![self.ack],
            ..SettleBatch::default()
        };
        let (reply, now) = (
            ReplyTo {
                conn: self.holder,
                token: 2,
            },
            net.now,
        );
        net.member(HOLDER).on_request(
            now,
            Request::Queue(reply, QueueRequest::Transaction(publish, settle)),
        );
        let committed = net.next_event(HOLDER, self.holder);
        let get = QueueRequest::Get(GetSpec {
            queue: name,
            ..GetSpec::default()
        });
        let conn = net.send(0, |reply| Request::Queue(reply, get));
        match (committed, net.answer(0, conn)) {
            (
                Event::Queue(_, QueueEvent::Committed(_, settled)),
                Event::Queue(_, QueueEvent::Got(got)),
            ) => (settled[0], got.unwrap().batch.is_some()),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_commit_whose_ack_has_lost_its_lease_publishes_nothing_in_any_group() {
    for host in [0, 1] {
        let mut it = Held::new(3);
        it.net.cut.insert(HOLDER);
        it.until_redelivered();
        it.net.cut.clear();
        it.net.until_healthy();
        it.net.pass(2_000);
        assert_eq!(it.commit(host), (Err(SettleError::Superseded), false));
    }
}

#[test]
fn a_connected_consumer_keeps_its_lease_however_late_it_finds_the_moved_queue() {
    for lacks_meta in [true, false] {
        let mut it = Held::new(3);
        // Without the meta group the lookup fails, and without the source the move is not reported.
        let lacked = if lacks_meta {
            GroupId::META
        } else {
            it.net.led_by(1)[0]
        };
        it.net.drops = Box::new(move |from, _, packet| {
            (from, packet.class, Packet::group_of(&packet.bytes))
                == (HOLDER, TrafficClass::Forwarding, lacked)
        });
        it.net.pass(2_500);
        it.net.move_queue(QUEUE, 0);
        it.net.pass(20_000);
        assert!(!it.net.has_answer(0, it.waiter));
        if lacks_meta {
            it.net.drops = Box::new(|_, _, _| false);
            // The node has lacked its policy lease, and waits before it leads again.
            it.net.until(|net| net.view(0).unfit.is_empty());
            it.net.until_balanced();
        }
        assert!(matches!(it.commit(HOLDER), (Ok(_), true)));
    }
}

#[test]
fn the_lease_of_any_get_follows_a_move() {
    for take in [
        Take::NoAck,
        Take::Held {
            ack_timeout_ms: None,
        },
    ] {
        let mut net = Net::with_groups(3);
        net.create(0);
        net.move_queue(QUEUE, 1);
        net.publish(0, 0..1);
        let get = QueueRequest::Get(GetSpec {
            queue: QUEUE.to_owned(),
            take,
            frame_limit: FrameLimit::Amqp(1024),
            ..GetSpec::default()
        });
        let holder = net.send(HOLDER, |reply| Request::Queue(reply, get));
        let Event::Queue(_, QueueEvent::Got(Ok(got))) = net.next_event(HOLDER, holder) else {
            panic!("no message")
        };
        assert!(got.batch.unwrap().items[0].is_leased);
        let waiter = subscribe(&mut net, 0);
        net.move_queue(QUEUE, 0);
        net.pass(10_000);
        assert!(!net.has_answer(0, waiter), "{take:?}");
    }
}

#[test]
fn no_move_restarts_or_shortens_a_grace() {
    let moves: [fn(&mut Net); 3] = [
        |_| (),
        |net| {
            [0, 1, 0]
                .into_iter()
                .for_each(|to| net.move_queue(QUEUE, to))
        },
        |net| net.change(0, ClusterChange::Drain(net.id(1))).unwrap(),
    ];
    for make_move in moves {
        let mut it = Held::new(3);
        let began = it.net.now;
        it.net.crash(HOLDER);
        it.net.pass(5_000);
        make_move(&mut it.net);
        it.until_redelivered();
        // The leader notices the silence after 2 s.
        let took_ms = began.until(it.net.now);
        assert!((6_500..8_000).contains(&took_ms), "{took_ms} ms");
    }
}

#[test]
fn the_consumers_of_a_removed_node_get_no_grace() {
    let mut it = Held::new(4);
    it.net
        .change(0, ClusterChange::Remove(it.net.id(HOLDER)))
        .unwrap();
    assert!(it.until_redelivered() < 1_000);
}
