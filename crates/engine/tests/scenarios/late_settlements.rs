//! A late settlement of an ended lease must not affect the next consumer's lease.

use tanda_model::{
    ConnId, DeliveryBatch, Event, Held, LeaseMode, QueueEvent, QueueRequest, ReplyTo, Request,
    SettleBatch, SettleError, SettleItem, SettleQueue, SettleResult, Settlement, SubId,
    SubscribeSpec,
};
use tanda_wire::amqp::Value;

use crate::harness::{build, settle_batch};
use crate::scenarios::broker::{Broker, CLIENT, NACK, NOT_LEASED, OK, fail, jobs, queue};
use crate::scenarios::declared::{ACK, REJECT, REQUEUE, broker, consume, durable, with_args};

const LEASE_MS: u64 = 30_000;
const SUPERSEDED: SettleResult = Err(SettleError::Superseded);
const LATE: [Settlement; 4] = [
    ACK,
    NACK,
    Settlement::Release,
    Settlement::Extend { by_ms: 1 },
];

impl Broker {
    /// Settles a batch as its recipient would.
    fn settle_batch(&mut self, batch: &DeliveryBatch, settlement: Settlement) -> SettleResult {
        let item = SettleItem {
            queue: SettleQueue::Held {
                queue: batch.queue_id,
                holder: batch.holder(),
            },
            id: batch.items[0].id,
            settlement,
        };
        let batch = SettleBatch {
            items: vec![item],
            ..SettleBatch::default()
        };
        self.settle_on(CLIENT, batch)
    }

    /// Settles the message `a` by its queue's name.
    fn settle_as(&mut self, worker: SubId, settlement: Settlement) -> SettleResult {
        self.settle_on(
            worker.conn,
            settle_batch("jobs", &[(self.id("a"), settlement)]),
        )
    }

    pub(super) fn settle_on(&mut self, conn: ConnId, batch: SettleBatch) -> SettleResult {
        self.handle(Request::Queue(
            ReplyTo { conn, token: 9 },
            QueueRequest::Settle(batch),
        ));
        self.run();
        let mut result = None;
        self.out.retain(|output| match &output.event {
            Event::Queue(_, QueueEvent::Settled(results)) => {
                result = Some(results[0]);
                false
            }
            _ => true,
        });
        result.unwrap()
    }
}

#[test]
fn a_late_settlement_does_not_settle_the_next_consumers_lease() {
    for late in [ACK, REQUEUE, REJECT] {
        for was_got in [true, false] {
            let mut b = broker();
            let (c, d) = (b.client(), b.client());
            let timeout = [("x-consumer-timeout", Value::I32(500))];
            b.declared(c, with_args("jobs", &timeout));
            b.send(&jobs(["a"]));
            let first = if was_got {
                let spec = build::get_spec("jobs");
                b.get_with(c, spec).unwrap().batch.unwrap()
            } else {
                // A cancelled consumer keeps its unacknowledged messages.
                let w = b.consumer(c, "w", consume("jobs", None));
                let first = b.batches().remove(0);
                b.cancel(w, Held::Keep);
                first
            };
            b.advance(500);
            b.out.clear();
            let spec = SubscribeSpec {
                ack_timeout_ms: None,
                ..consume("jobs", None)
            };
            b.consumer(d, "v", spec);
            let second = b.batches().remove(0);
            assert_eq!(b.settle_batch(&first, late), NOT_LEASED);
            assert_eq!(b.held("jobs"), (0, 1));
            assert_eq!(b.settle_batch(&second, ACK), OK);
            assert_eq!(b.held("jobs"), (0, 0));
        }
    }
}

/// A queue with the message `a`, and a worker whose lease on it has expired.
fn expired() -> (Broker, SubId) {
    let mut b = broker();
    b.declared(CLIENT, durable("jobs"));
    b.send(&jobs(["a"]));
    let worker = b.worker("w", "jobs", Some(1));
    b.advance(LEASE_MS);
    (b, worker)
}

#[test]
fn no_former_holder_settles_the_present_lease() {
    for mode in [LeaseMode::Timed, LeaseMode::Connection] {
        let (mut b, first) = expired();
        let cancelled = b.worker("w", "jobs", Some(1));
        b.unsubscribe(cancelled);
        b.advance(LEASE_MS);
        let nacked = b.worker("w", "jobs", Some(1));
        assert_eq!(b.settle_as(nacked, NACK), OK);
        let holder = b.worker_as("w", "jobs", Some(1), mode);
        b.cancel(holder, Held::Keep);
        for former in [first, cancelled, nacked] {
            assert_eq!(LATE.map(|it| b.settle_as(former, it)), [SUPERSEDED; 4]);
        }
        assert_eq!(b.settle_as(holder, ACK), OK);
    }
}

#[test]
fn a_former_holder_is_remembered_across_a_redrive() {
    let mut b = Broker::with(queue("jobs"));
    b.send(&jobs(["a"]));
    let former = b.worker("w", "jobs", Some(1));
    assert_eq!(b.settle_as(former, REJECT), OK);
    assert_eq!(b.redrive("jobs.dlq", 1), 1);
    b.worker("w", "jobs", Some(1));
    assert_eq!(b.settle_as(former, ACK), SUPERSEDED);
}

#[test]
fn a_pooled_connection_settles_every_delivery() {
    let (mut b, _) = expired();
    for settlement in [fail(Some(0)), ACK] {
        b.worker("w", "jobs", Some(1));
        assert_eq!(b.settle("jobs", &[("a", settlement)]), [OK]);
    }
}

#[test]
fn a_former_holder_settles_its_own_next_lease_and_that_of_a_closed_connection() {
    let (mut b, former) = expired();
    b.grant(former, 1);
    assert_eq!(b.settle_as(former, NACK), OK);
    let holder = b.worker("w", "jobs", Some(1));
    b.disconnect(holder);
    assert_eq!(b.settle_as(former, ACK), OK);
}

#[test]
fn an_inherited_lease_is_compared_with_the_delivery_that_the_node_reports() {
    let mut b = Broker::with(queue("jobs"));
    b.send(&jobs(["a"]));
    let worker = b.worker("w", "jobs", None);
    assert_eq!(b.settle_as(worker, fail(Some(0))), OK);
    b.restart(0);
    for (deliveries, redrives, expected) in [(1, 0, SUPERSEDED), (2, 1, SUPERSEDED), (2, 0, OK)] {
        let mut batch = settle_batch("jobs", &[(b.id("a"), ACK)]);
        batch.items[0].queue = SettleQueue::Received {
            name: batch.items[0].queue.name().unwrap(),
            delivery: SettleQueue::delivery(deliveries, redrives),
        };
        assert_eq!(b.settle_on(CLIENT, batch), expected);
    }
}
