//! A consumer with a throttle, on a network whose speed changes.

use tanda_model::Millis;
use tanda_wire::amqp::{Array, ShortStr, Table, TableWriter, Value, basic};

use super::client::Client;
use super::operations::{CLASSIC, select_confirms};
use crate::failure::{Check, Violation};
use crate::faultless::Latency;

/// A backlog, and the throttle of its consumer.
#[derive(Clone, Copy, Debug)]
pub struct ThrottledRun<'a> {
    /// Each is a number of deliveries, and its window in ms.
    pub limits: &'a [(u32, u32)],
    /// With more than one, the throttle has a bucket for each.
    pub tenants: usize,
    /// Each is a round trip between nodes in ms, and the number of messages to receive with it.
    pub phases: &'a [(u64, usize)],
}

impl ThrottledRun<'_> {
    /// Returns the times at which the client receives the messages.
    pub(super) fn run(self, client: &mut Client<'_>) -> Result<Vec<Millis>, Violation> {
        select_confirms(client)?;
        let count: usize = self.phases.iter().map(|it| it.1).sum();
        for tenant in (0..self.tenants).cycle().take(count) {
            let mut headers = Vec::new();
            TableWriter::new(&mut headers).value(
                ShortStr::clip("x-fairness-key"),
                &Value::text(&tenant.to_string()),
            );
            client.publish_with_headers(CLASSIC, &headers);
            client.receive::<basic::Ack>()?;
        }
        let mut arrivals = Vec::new();
        for &(round_trip_ms, messages) in self.phases {
            client.cluster.broker.latency = Latency {
                link_ms: round_trip_ms / 2,
                sync_ms: 3,
                ..Latency::default()
            };
            if arrivals.is_empty() {
                self.subscribe(client)?;
            }
            for _ in 0..messages {
                client.receive::<basic::Deliver<'_>>()?;
                arrivals.push(client.cluster.broker.now);
                client.ack(arrivals.len() as u64);
            }
        }
        Ok(arrivals)
    }

    fn subscribe(self, client: &mut Client<'_>) -> Check {
        let arguments = self.arguments();
        client.call::<basic::ConsumeOk<'_>>(&basic::Consume {
            queue: ShortStr::clip(CLASSIC),
            arguments: Table::new(&arguments).unwrap_or_default(),
            ..basic::Consume::default()
        })
    }

    fn arguments(self) -> Vec<u8> {
        let mut limits = Vec::new();
        for &(max, window_ms) in self.limits {
            let mut limit = Vec::new();
            TableWriter::new(&mut limit)
                .value(ShortStr::clip("max_deliveries"), &Value::I64(max.into()))
                .value(ShortStr::clip("window_ms"), &Value::I64(window_ms.into()));
            Value::Table(Table::new(&limit).unwrap_or_default()).write(&mut limits);
        }
        let mut key = Vec::new();
        if self.tenants > 1 {
            Value::text("fairness-key").write(&mut key);
        }
        let mut throttle = Vec::new();
        TableWriter::new(&mut throttle)
            .value(ShortStr::clip("name"), &Value::text("api"))
            .value(ShortStr::clip("key"), &array(&key))
            .value(ShortStr::clip("limits"), &array(&limits));
        let mut items = Vec::new();
        Value::Table(Table::new(&throttle).unwrap_or_default()).write(&mut items);
        let mut arguments = Vec::new();
        TableWriter::new(&mut arguments).value(ShortStr::clip("x-throttles"), &array(&items));
        arguments
    }
}

fn array(items: &[u8]) -> Value<'_> {
    Value::Array(Array::new(items).unwrap_or_default())
}
