//! Requests that follow their queue to another group. The test answers for the engines.

use tanda_forward::{Gateway, Leader, MetaReplica, Multiplexer};
use tanda_model::{
    AdminReply, ConnId, ConnLimits, ConnRequest, DeliveryBatch, DeliveryItem, Event, GroupId,
    GroupReply, Located, MessageId, Millis, NodeId, Outcome, Place, QueueEvent, QueueId,
    QueueRequest, ReplyTo, Request, SettleBatch, SettleError, SettleItem, SettleQueue, Settlement,
    Span, SubId, SubRequest, VhostId,
};

use crate::requests::consumer;

const NOW: Millis = Millis(1);
const NODE: NodeId = NodeId(1);
const CONN: ConnId = ConnId(7);
const QUEUE: QueueId = QueueId(3);
const MESSAGE: MessageId = MessageId(4);
const HOLDER: u32 = 5;
const TOKEN: u32 = 6;
/// These tell the test's connection from the one on which the node looks up queues.
const LIMITS: ConnLimits = ConnLimits {
    outbound_bytes_max: 12_345,
    subscriptions_max: 1,
};
const SOURCE: u8 = 0;
const TARGET: u8 = 1;

struct Group {
    gateway: Gateway,
    /// The connection's ID in the engine.
    conn: ConnId,
    /// The delivery counts of the leases that the connection claimed when it attached.
    attached: Vec<u32>,
    settled: Vec<SettleQueue>,
    /// Lookups fail, as they do while their queue is paused.
    is_moving: bool,
    /// The group that lookups name.
    home: u8,
    subscribes: usize,
}

impl Group {
    fn new(term: u64) -> Self {
        Self {
            gateway: Gateway::new(term),
            conn: CONN,
            attached: Vec::new(),
            settled: Vec::new(),
            is_moving: false,
            home: TARGET,
            subscribes: 0,
        }
    }

    fn on_request(&mut self, request: Request) {
        if let Request::Conn(conn, ConnRequest::Attach(ref it)) = request
            && it.limits == LIMITS
        {
            self.conn = conn;
            let held = it.consumers.iter().flat_map(|it| &it.held);
            self.attached.extend(held.map(|it| it.deliveries));
        } else if let Request::Queue(_, QueueRequest::Settle(batch)) = request {
            self.settled.extend(batch.items.iter().map(|it| it.queue));
        } else if let Request::Sub(_, SubRequest::Subscribe(_)) = request {
            self.subscribes += 1;
        } else if let Request::Admin {
            reply: ReplyTo { conn, token },
            ..
        } = request
        {
            if self.is_moving {
                let outcome = Outcome::NotExecuted;
                return (self.gateway).on_event(conn, Event::Unavailable { token, outcome });
            }
            let place = Place {
                id: QUEUE,
                vhost: VhostId::DEFAULT,
                name: "q".into(),
                group: GroupId(self.home),
            };
            let located = Located {
                places: vec![Some(place)],
                as_of: 1,
            };
            let reply = Box::new(AdminReply::from(GroupReply::Located(located)));
            self.gateway.on_event(conn, Event::Admin { token, reply });
        }
    }
}

struct Node {
    multiplexer: Multiplexer,
    groups: [Group; 2],
    now: Millis,
    events: Vec<(ConnId, Event)>,
}

impl Node {
    fn connected() -> Self {
        let mut node = Self {
            multiplexer: Multiplexer::new(1, true),
            groups: [1, 1].map(Group::new),
            now: NOW,
            events: Vec::new(),
        };
        node.elect(SOURCE, 1);
        node.elect(TARGET, 1);
        node.request(Request::Conn(CONN, ConnRequest::Connect(LIMITS)));
        node
    }

    /// A node whose connection has settled the first delivery in the source, without a reply.
    fn settling(settlement: Settlement) -> Self {
        let mut node = Self::connected();
        node.emit(SOURCE, [delivery(1)]);
        node.settle(settlement);
        node
    }

    fn settle(&mut self, settlement: Settlement) {
        let queue = SettleQueue::Held {
            queue: QUEUE,
            holder: HOLDER,
        };
        self.settle_in(queue, settlement);
    }

    fn settle_in(&mut self, queue: SettleQueue, settlement: Settlement) {
        let batch = SettleBatch {
            data: "q".into(),
            items: vec![SettleItem {
                queue,
                id: MESSAGE,
                settlement,
            }],
            ..SettleBatch::default()
        };
        let reply = ReplyTo {
            conn: CONN,
            token: TOKEN,
        };
        self.request(Request::Queue(reply, QueueRequest::Settle(batch)));
    }

    fn group(&mut self, group: u8) -> &mut Group {
        &mut self.groups[usize::from(group)]
    }

    fn elect(&mut self, group: u8, term: u64) {
        *self.group(group) = Group::new(term);
        let leader = Leader {
            id: NODE,
            term,
            is_local: true,
        };
        self.multiplexer
            .set_leader(self.now, GroupId(group), Some(leader));
        self.run();
    }

    fn request(&mut self, request: Request) {
        self.multiplexer
            .on_request(self.now, request, MetaReplica::default());
        self.run();
    }

    /// Sends events in one packet.
    fn emit(&mut self, group: u8, events: impl IntoIterator<Item = QueueEvent>) {
        let group = self.group(group);
        for event in events {
            group
                .gateway
                .on_event(group.conn, Event::Queue(TOKEN, event));
        }
        self.run();
    }

    /// Returns how long it took until a request failed, up to `ms_max`.
    fn until_failure(&mut self, ms_max: u64) -> Option<u64> {
        (100..=ms_max).step_by(100).find(|_| {
            self.now = self.now.after_ms(100);
            self.run();
            let mut events = self.events.drain(..);
            events.any(|it| matches!(it.1, Event::Unavailable { .. }))
        })
    }

    fn run(&mut self) {
        for _ in 0..10 {
            self.multiplexer.run(self.now, MetaReplica::default());
            self.multiplexer
                .drain_events(self.now, MetaReplica::default(), &mut self.events);
            while let Some((group, _, packet)) = self.multiplexer.take_upstream() {
                self.group(group.0).gateway.on_upstream(NOW, NODE, packet);
            }
            for (id, group) in (0..).map(GroupId).zip(&mut self.groups) {
                while let Some(request) = group.gateway.next_request() {
                    group.on_request(request);
                }
                while let Some((_, packet)) = group.gateway.take_downstream() {
                    self.multiplexer.on_downstream(self.now, (id, NODE), packet);
                }
            }
        }
    }
}

fn delivery(deliveries: u32) -> QueueEvent {
    let item = DeliveryItem {
        id: MESSAGE,
        deliveries,
        is_leased: true,
        ..DeliveryItem::default()
    };
    QueueEvent::Delivery(DeliveryBatch {
        consumer: HOLDER.into(),
        queue_id: QUEUE,
        lease_expires_at: Millis::NEVER,
        items: vec![item],
        ..DeliveryBatch::default()
    })
}

fn delivered(deliveries: u32) -> SettleQueue {
    SettleQueue::Delivered {
        queue: QUEUE,
        holder: HOLDER,
        deliveries,
    }
}

fn left() -> QueueEvent {
    QueueEvent::Left(HOLDER.into())
}

fn refused(error: SettleError) -> QueueEvent {
    QueueEvent::Settled(vec![Err(error)])
}

#[test]
fn a_resent_requeue_stays_restricted_to_its_delivery() {
    for settlement in [Settlement::Requeue, Settlement::Nack { requeue: true }] {
        for error in [SettleError::Elsewhere, SettleError::MessageNotFound] {
            for packets in [
                vec![vec![left(), refused(error)]],
                vec![vec![left()], vec![refused(error)]],
            ] {
                let case = format!("{settlement:?} {packets:?}");
                let mut node = Node::settling(settlement);
                node.elect(SOURCE, 2);
                assert_eq!(node.group(SOURCE).settled, [delivered(1)]);
                packets.into_iter().for_each(|it| node.emit(SOURCE, it));
                assert_eq!(node.group(TARGET).settled, [delivered(1)], "{case}");
            }
        }
    }
}

#[test]
fn a_resent_requeue_leaves_the_next_delivery_held() {
    let mut node = Node::settling(Settlement::Requeue);
    node.elect(SOURCE, 2);
    node.emit(
        SOURCE,
        [delivery(2), left(), refused(SettleError::Elsewhere)],
    );
    node.emit(TARGET, [refused(SettleError::MessageNotFound)]);
    node.elect(TARGET, 2);
    assert_eq!(node.group(TARGET).attached, [2]);
}

#[test]
fn a_requeue_that_is_resent_after_the_next_delivery_refers_to_its_own() {
    let mut node = Node::settling(Settlement::Requeue);
    node.emit(SOURCE, [delivery(2)]);
    node.elect(SOURCE, 2);
    node.emit(SOURCE, [left(), refused(SettleError::MessageNotFound)]);
    assert_eq!(node.group(TARGET).settled, [delivered(1)]);
}

#[test]
fn the_reply_to_a_resent_requeue_leaves_the_next_settlement_pending() {
    let mut node = Node::settling(Settlement::Requeue);
    node.elect(SOURCE, 2);
    node.emit(SOURCE, [delivery(2)]);
    node.settle(Settlement::Reject);
    node.emit(SOURCE, [refused(SettleError::MessageNotFound)]);
    node.elect(SOURCE, 3);
    assert_eq!(node.group(SOURCE).attached, [2]);
    assert_eq!(node.group(SOURCE).settled, [delivered(2)]);
}

#[test]
fn a_timed_delivery_is_reported_to_later_leaders_and_groups_until_it_is_acked() {
    let name = Span { start: 0, len: 1 };
    let (plain, received) = (
        SettleQueue::Name(name),
        SettleQueue::Received { name, delivery: 2 },
    );
    let acked = || [QueueEvent::Settled(vec![Ok(Millis(0))])];

    let mut node = Node::settling(Settlement::Requeue);

    node.emit(SOURCE, acked());
    let mut timed = delivery(2);
    if let QueueEvent::Delivery(batch) = &mut timed {
        (batch.queue, batch.lease_expires_at) = ("q".into(), NOW);
    }
    node.emit(SOURCE, [timed]);
    node.elect(SOURCE, 2);
    node.settle_in(plain, Settlement::Ack);
    node.emit(SOURCE, [refused(SettleError::Elsewhere)]);
    node.emit(TARGET, [refused(SettleError::MessageNotFound)]);
    node.settle_in(plain, Settlement::Ack);
    node.emit(TARGET, acked());
    node.settle_in(plain, Settlement::Ack);
    assert_eq!(node.group(TARGET).settled, [received, received, plain]);
}

#[test]
fn a_returned_delivery_matches_no_later_one_with_the_same_counts() {
    let name = Span { start: 0, len: 1 };
    let settled = || QueueEvent::Settled(vec![Ok(Millis(0))]);
    let timed = || {
        let mut event = delivery(2);
        if let QueueEvent::Delivery(batch) = &mut event {
            batch.queue = "q".into();
            batch.lease_expires_at = NOW;
        }
        event
    };
    for (events, delivery) in [
        (vec![settled()], u32::MAX),
        (vec![settled(), timed()], 2),
        (vec![timed(), settled()], 2),
    ] {
        let mut node = Node::settling(Settlement::Requeue);
        node.emit(SOURCE, [settled(), timed()]);
        node.settle_in(SettleQueue::Name(name), Settlement::Release);
        node.emit(SOURCE, events);
        node.elect(SOURCE, 2);
        node.settle_in(SettleQueue::Name(name), Settlement::Ack);
        assert_eq!(
            node.group(SOURCE).settled,
            [SettleQueue::Received { name, delivery }]
        );
    }
}

/// The queue has left the source, and the meta leader cannot tell yet where it is.
fn paused() -> Node {
    let mut node = Node::settling(Settlement::Ack);
    node.group(SOURCE).is_moving = true;
    node.emit(SOURCE, [refused(SettleError::Elsewhere)]);
    node
}

#[test]
fn a_request_outlasts_a_slow_move() {
    let mut node = paused();
    assert_eq!(node.until_failure(30_000), None);
    node.group(SOURCE).is_moving = false;
    assert_eq!(node.until_failure(200), None);
    assert_eq!(node.group(TARGET).settled.len(), 1);
}

#[test]
fn a_request_fails_if_its_move_is_stuck_or_a_group_has_no_leader() {
    let waited_ms = paused().until_failure(60_000).unwrap();
    assert!(waited_ms >= 55_000, "{waited_ms}");

    let mut node = paused();
    node.multiplexer.set_leader(NOW, GroupId(TARGET), None);
    let waited_ms = node.until_failure(6_000).unwrap();
    assert!(waited_ms >= 5_000, "{waited_ms}");
}

#[test]
fn a_request_by_name_follows_a_queue_out_of_the_meta_group() {
    let mut node = Node::connected();
    let (conn, token, outcome) = (CONN, TOKEN, Outcome::Elsewhere);
    node.group(SOURCE).home = SOURCE;
    let subscribe = SubRequest::Subscribe(consumer("q", None));
    node.request(Request::Sub(SubId { conn, token }, subscribe));
    for home in [SOURCE, TARGET, TARGET] {
        let source = node.group(SOURCE);
        source.home = home;
        (source.gateway).on_event(source.conn, Event::Unavailable { token, outcome });
        node.run();
    }
    assert_eq!(node.group(TARGET).subscribes, 1);
}
