//! A late settlement of a reclaimed delivery must not affect the next consumer's lease.

use tanda_engine::{
    ConnId, DeliveryBatch, Event, GetSpec, Held, QueueEvent, QueueRequest, ReplyTo, Request,
    SettleBatch, SettleItem, SettleQueue, SettleResult, Settlement, SubscribeSpec,
};
use tanda_wire::amqp::Value;

use crate::scenarios::broker::{Broker, NOT_LEASED, OK, jobs};
use crate::scenarios::declared::{ACK, REJECT, REQUEUE, broker, consume, with_args};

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
        self.handle(Request::Queue(
            ReplyTo {
                conn: ConnId(1),
                token: 9,
            },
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
                let spec = GetSpec {
                    queue: "jobs".to_owned(),
                    ..GetSpec::default()
                };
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
