//! A consumer with a throttle, on a network whose speed changes.

use tanda_model::Millis;
use tanda_wire::amqp::{Array, ShortStr, Table, TableWriter, Value, basic};

use super::client::Client;
use super::operations::{CLASSIC, fill};
use crate::failure::{Check, Violation};
use crate::faultless::Latency;

/// A backlog, and the throttle of its consumer.
#[derive(Clone, Copy, Debug)]
pub struct ThrottledRun<'a> {
    /// The throttle's limit.
    pub max_deliveries: u32,
    /// The throttle's window.
    pub window_ms: u32,
    /// Each is a round trip between nodes in ms, and the number of messages to receive with it.
    pub phases: &'a [(u64, usize)],
}

impl ThrottledRun<'_> {
    /// Returns the times at which the client receives the messages.
    pub(super) fn run(self, client: &mut Client<'_>) -> Result<Vec<Millis>, Violation> {
        fill(client, CLASSIC, self.phases.iter().map(|it| it.1).sum())?;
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
        let (mut throttle, mut arguments) = (Vec::new(), Vec::new());
        let [limit, window] = [self.max_deliveries, self.window_ms].map(|it| Value::I64(it.into()));
        TableWriter::new(&mut throttle)
            .value(ShortStr::clip("name"), &Value::text("api"))
            .value(ShortStr::clip("max_deliveries"), &limit)
            .value(ShortStr::clip("window_ms"), &window);
        let mut items = Vec::new();
        Value::Table(Table::new(&throttle).unwrap_or_default()).write(&mut items);
        let list = Value::Array(Array::new(&items).unwrap_or_default());
        TableWriter::new(&mut arguments).value(ShortStr::clip("x-throttles"), &list);
        arguments
    }
}
