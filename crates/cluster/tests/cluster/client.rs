//! Requests through any host.

use std::ops::Range;

use tanda_model::{
    AdminReply, AdminRequest, ClusterChange, ClusterChangeError, ConnId, ConnLimits, ConnRequest,
    DeliveryBatch, Event, GetSpec, GroupRequest, PublishBatch, PublishItem, PublishResult,
    PublishTarget, QueueEvent, QueueRequest, QueueSpec, ReplyTo, Request, SettleBatch, SettleItem,
    SettleQueue, Settlement, Span, Take, VhostId,
};

use crate::net::Net;

pub(crate) const LIMITS: ConnLimits = ConnLimits {
    outbound_bytes_max: 64 << 20,
    subscriptions_max: 10,
};
pub(crate) const QUEUE: &str = "q";

/// Messages whose payloads start with these numbers.
pub(crate) fn batch(numbers: Range<u32>, delay_ms: u64) -> PublishBatch {
    batch_of(numbers, delay_ms, 200)
}

pub(crate) fn batch_of(numbers: Range<u32>, delay_ms: u64, payload_bytes: u32) -> PublishBatch {
    let mut data = QUEUE.as_bytes().to_vec();
    let items = numbers.map(|number| {
        let start = u32::try_from(data.len()).unwrap();
        data.extend(
            [0, 0]
                .into_iter()
                .chain(payload_bytes.to_be_bytes())
                .chain(number.to_be_bytes()),
        );
        data.resize((start + 6 + payload_bytes) as usize, 7);
        let (target, len) = (
            PublishTarget::Name(Span { start: 0, len: 1 }),
            6 + payload_bytes,
        );
        PublishItem {
            target,
            content: Span { start, len },
            delay_ms,
            ..PublishItem::default()
        }
    });
    PublishBatch {
        items: items.collect(),
        data: data.into(),
        ..PublishBatch::default()
    }
}

pub(crate) fn create_request() -> AdminRequest {
    AdminRequest::CreateQueue(Box::new(QueueSpec {
        name: QUEUE.to_owned(),
        ..QueueSpec::default()
    }))
}

impl Net {
    /// Sends a request on a new connection.
    pub(crate) fn send(&mut self, host: usize, request: impl FnOnce(ReplyTo) -> Request) -> ConnId {
        self.counter += 1;
        let (conn, now) = (ConnId(self.counter.into()), self.time_of(host));
        self.member(host)
            .on_request(now, Request::Conn(conn, ConnRequest::Connect(LIMITS)));
        self.member(host)
            .on_request(now, request(ReplyTo { conn, token: 1 }));
        conn
    }

    pub(crate) fn has_answer(&self, host: usize, conn: ConnId) -> bool {
        self.hosts[host].events.iter().any(|it| it.0 == conn)
    }

    /// Waits for the answer, and closes the connection.
    pub(crate) fn answer(&mut self, host: usize, conn: ConnId) -> Event {
        let (event, now) = (self.next_event(host, conn), self.time_of(host));
        self.member(host)
            .on_request(now, Request::Conn(conn, ConnRequest::Disconnect));
        event
    }

    pub(crate) fn next_event(&mut self, host: usize, conn: ConnId) -> Event {
        self.until(|net| net.has_answer(host, conn));
        let events = &mut self.hosts[host].events;
        match events
            .remove(events.iter().position(|it| it.0 == conn).unwrap())
            .1
        {
            Event::Queue(_, QueueEvent::Placed(_)) => self.next_event(host, conn),
            event => event,
        }
    }

    /// Has a host lead a queue. The request goes through the first host.
    pub(crate) fn move_queue(&mut self, name: &str, to: usize) {
        let request = GroupRequest::Move {
            vhost: VhostId::DEFAULT,
            name: name.to_owned(),
            to: self.id(to),
        };
        assert_eq!(
            self.admin(0, request.into()),
            AdminReply::ClusterChanged(Ok(()))
        );
    }

    fn ask(&mut self, host: usize, request: QueueRequest) -> QueueEvent {
        let conn = self.send(host, |reply| Request::Queue(reply, request));
        match self.answer(host, conn) {
            Event::Queue(_, event) => event,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn admin(&mut self, host: usize, request: AdminRequest) -> AdminReply {
        let conn = self.send(host, |reply| Request::Admin { reply, request });
        match self.answer(host, conn) {
            Event::Admin { reply, .. } => *reply,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn change(
        &mut self,
        host: usize,
        change: ClusterChange,
    ) -> Result<(), ClusterChangeError> {
        match self.admin(host, AdminRequest::ChangeCluster(change)) {
            AdminReply::ClusterChanged(result) => result,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn create(&mut self, host: usize) {
        assert!(matches!(
            self.admin(host, create_request()),
            AdminReply::Created(Ok(_))
        ));
    }

    pub(crate) fn publish(&mut self, host: usize, numbers: Range<u32>) {
        self.publish_delayed(host, numbers, 0);
    }

    pub(crate) fn publish_delayed(&mut self, host: usize, numbers: Range<u32>, delay_ms: u64) {
        for first in numbers.clone().step_by(100) {
            let batch = batch(first..numbers.end.min(first + 100), delay_ms);
            let QueueEvent::Published(results) = self.ask(host, QueueRequest::Publish(batch))
            else {
                panic!("not published");
            };
            assert!(
                results
                    .iter()
                    .all(|it| matches!(it, PublishResult::Stored(_))),
                "{results:?}"
            );
        }
    }

    /// Leases some messages for `lease_ms`.
    pub(crate) fn lease(&mut self, host: usize, lease_ms: u64) -> Option<DeliveryBatch> {
        let take = Take::Leased {
            max: 200,
            lease_ms: Some(lease_ms),
            wait_ms: 0,
        };
        let spec = GetSpec {
            queue: QUEUE.to_owned(),
            take,
            ..GetSpec::default()
        };
        match self.ask(host, QueueRequest::Get(spec)) {
            QueueEvent::Got(got) => got.unwrap().batch,
            other => panic!("{other:?}"),
        }
    }

    /// Consumes all ready messages, and returns their numbers in order.
    pub(crate) fn consume(&mut self, host: usize) -> Vec<u32> {
        let mut numbers = Vec::new();
        while let Some(got) = self.lease(host, 30_000) {
            let number = |item| u32::from_be_bytes(got.content(item)[6..10].try_into().unwrap());
            numbers.extend(got.items.iter().map(number));
            let (queue, settlement) = (SettleQueue::Id(got.queue_id), Settlement::Ack);
            let items = got.items.iter().map(|it| SettleItem {
                queue,
                id: it.id,
                settlement,
            });
            let acks = SettleBatch {
                items: items.collect(),
                ..SettleBatch::default()
            };
            let settled = self.ask(host, QueueRequest::Settle(acks));
            assert!(matches!(&settled, QueueEvent::Settled(all) if all.iter().all(Result::is_ok)));
        }
        numbers.sort_unstable();
        numbers
    }

    pub(crate) fn assert_holds(&mut self, host: usize, numbers: Range<u32>) {
        assert_eq!(self.consume(host), numbers.collect::<Vec<_>>());
    }

    pub(crate) fn move_leader(&mut self, to: usize) {
        self.assert_converges();
        self.pass(300);
        assert_eq!(
            self.change(to, ClusterChange::MoveLeader(self.id(to))),
            Ok(())
        );
        assert_eq!(self.leader(), Some(to));
    }
}
