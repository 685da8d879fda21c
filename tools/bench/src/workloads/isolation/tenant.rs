//! The tenant that carries out a scenario: its queues, its publisher and its consumers.

use std::net::SocketAddr;
use std::time::Duration;

use tanda_wire::amqp::{ShortStr, Table, TableWriter, Value, queue};

use super::consumer::{Consumer, queue_name};
use super::drain::{self, Drained};
use super::publisher::{Answers, GROUP_HEADER, Publisher, STUCK};
use super::readers::Readers;
use super::scenario::{Consumers, Header, Scenario};
use crate::error::BenchError;
use crate::flood::Dialect;
use crate::flood::amqp::Amqp;
use crate::many_queues::send_for_each;
use crate::meter::as_f64;
use crate::report::CaseResult;

#[derive(Debug, Clone, Copy)]
pub(super) struct Endpoints {
    pub(super) amqp: SocketAddr,
    pub(super) http: SocketAddr,
}

#[derive(Debug)]
pub(super) struct Tenant {
    pub(super) endpoints: Endpoints,
    scenario: Scenario,
    /// Consumers that hold their deliveries.
    holding: Vec<Consumer>,
}

/// What the broker took from the tenant, and gave to its consumers.
#[derive(Debug)]
pub(super) struct Load {
    pub(super) answers: Answers,
    elapsed: Duration,
    pub(super) delivered: u64,
    /// Why consumers lost their connections.
    pub(super) disconnects: Vec<String>,
}

impl Tenant {
    /// Declares the scenario's queues in the default virtual host.
    pub(super) fn declare(endpoints: Endpoints, scenario: Scenario) -> Result<Self, BenchError> {
        let mut arguments = Vec::new();
        if matches!(scenario.header, Header::Groups(_)) {
            let key = ShortStr::clip("x-ordering-key");
            TableWriter::new(&mut arguments).value(key, &Value::text(GROUP_HEADER));
        }
        let names: Vec<_> = (0..scenario.queues).map(queue_name).collect();
        send_for_each(endpoints.amqp, &names, |amqp, name| {
            amqp.declare_without_waiting(name, Table::new(&arguments).unwrap_or_default())?;
            amqp.send_method(&queue::Bind {
                queue: ShortStr::clip(name),
                exchange: ShortStr::clip("amq.fanout"),
                routing_key: ShortStr::clip(""),
                no_wait: true,
                arguments: Table::default(),
            })
        })?;
        Ok(Self {
            endpoints,
            scenario,
            holding: Vec::new(),
        })
    }

    /// Publishes until all messages are confirmed or the publisher has been blocked for
    /// `blocked_max`. Competing consumers then read until nothing has arrived for `quiet`.
    pub(super) fn load(
        &mut self,
        blocked_max: Duration,
        quiet: Duration,
    ) -> Result<Load, BenchError> {
        let scenario = self.scenario;
        let mut readers = Readers::default();
        if scenario.consumers == Consumers::OnePerQueue {
            for queue in 0..scenario.queues {
                readers.spawn(self.consumer(queue)?);
            }
        }
        let amqp = Amqp::connect(self.endpoints.amqp)?;
        let mut publisher = Publisher::new(amqp, &queue_name(0), &scenario)?;
        let elapsed = publisher.publish(scenario.messages, blocked_max)?;
        let stored = publisher.answers.confirmed * u64::from(scenario.queues);
        match scenario.consumers {
            Consumers::None => {}
            Consumers::OnePerQueue => readers.wait(stored, STUCK),
            Consumers::Competing(count) => {
                for _ in 0..count {
                    readers.spawn(self.consumer(0)?);
                }
                readers.wait(stored.min(1), STUCK);
                readers.wait(stored, quiet);
            }
        }
        let stopped = readers.stop();
        self.holding = stopped.consumers;
        Ok(Load {
            answers: publisher.answers,
            elapsed,
            delivered: stopped.delivered,
            disconnects: stopped.disconnects,
        })
    }

    /// Closes the consumers that hold deliveries.
    pub(super) fn disconnect(&mut self) {
        self.holding.clear();
    }

    /// Consumes the whole backlog.
    pub(super) fn drain(&mut self, load: &Load) -> Result<Drained, BenchError> {
        self.disconnect();
        drain::run(self.endpoints.amqp, &self.scenario, load.answers.confirmed)
    }

    fn consumer(&self, queue: u32) -> Result<Consumer, BenchError> {
        let amqp = Amqp::connect(self.endpoints.amqp)?;
        Consumer::new(amqp, queue..queue + 1, self.scenario.body_bytes)
    }
}

impl Load {
    pub(super) fn describe(&self, scenario: &Scenario, result: &mut CaseResult) {
        let accepted = as_f64(self.answers.confirmed);
        result.push("accepted", accepted);
        result.push("of_offered", accepted / as_f64(scenario.messages));
        result.push("per_s", accepted / self.elapsed.as_secs_f64().max(1e-9));
        result.push("blocks", as_f64(self.answers.blocks));
        if let Some(reason) = &self.answers.blocked {
            result.note(format!("the publisher stayed blocked: {reason}"));
        }
        if self.answers.refused > 0 {
            result.note("the publisher stopped at a nack");
        }
        if scenario.consumers != Consumers::None {
            result.push("delivered", as_f64(self.delivered));
        }
        if let Some(first) = self.disconnects.first() {
            let count = self.disconnects.len();
            result.note(format!("{count} consumers were disconnected: {first}"));
        }
    }
}
