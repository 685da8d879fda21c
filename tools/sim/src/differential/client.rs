//! Sends requests to one broker, and lets time pass until it has answered or become quiet.

use tanda_model::manage::monitor::Counter;
use tanda_model::{
    AdminCall, AdminReply, AdminRequest, ConnId, ConnLimits, ConnRequest, Event, QueueEvent,
    Rebalancing, ReplyTo, Request,
};
use tanda_wire::amqp::basic;

use super::channel::Channel;
use crate::failure::{Check, Violation};
use crate::faultless::{Broker, TICK_MS};
use crate::invariants::recovers::stuck;

/// The connection without a session.
const CONN: ConnId = ConnId(2);
/// The node of both connections.
const NODE: usize = 0;
const WAIT_MS_MAX: u64 = 120_000;

pub(super) struct Client {
    pub(super) broker: Broker,
    pub(super) channel: Channel,
    token: u32,
}

impl Client {
    pub(super) fn connect(mut broker: Broker) -> Result<Self, Violation> {
        let limits = ConnLimits {
            outbound_bytes_max: u64::MAX,
            subscriptions_max: 0,
        };
        broker.submit(NODE, Request::Conn(CONN, ConnRequest::Connect(limits)));
        let mut client = Self {
            channel: Channel::new(NODE, broker.now),
            broker,
            token: 0,
        };
        client.flush()?;
        client.channel.call(&basic::Qos {
            prefetch_size: 0,
            prefetch_count: u16::MAX,
            global: false,
        });
        client.ask(AdminRequest::SetRebalancing(Rebalancing::Disabled))?;
        Ok(client)
    }

    pub(super) fn call<C: AdminCall>(&mut self, call: C) -> Result<C::Reply, Violation> {
        C::from_reply(self.ask(call.into_request())?)
            .ok_or_else(|| stuck("a reply does not match its request"))
    }

    pub(super) fn ask(&mut self, request: AdminRequest) -> Result<AdminReply, Violation> {
        let event = self.request(|reply| Request::Admin { reply, request })?;
        let Event::Admin { reply, .. } = event else {
            return Err(stuck(&format!("a request fails with {event:?}")));
        };
        Ok(*reply)
    }

    /// Sends a request behind those of the channel, and returns its reply.
    pub(super) fn request(
        &mut self,
        request: impl FnOnce(ReplyTo) -> Request,
    ) -> Result<Event, Violation> {
        self.channel.run(&mut self.broker)?;
        self.token += 1;
        self.broker.submit(
            NODE,
            request(ReplyTo {
                conn: CONN,
                token: self.token,
            }),
        );
        self.wait_for("a request gets no reply", |client| {
            let mut events = client.broker.events.drain(..).map(|it| it.1);
            events.find(|it| {
                !matches!(
                    it,
                    Event::Queue(_, QueueEvent::Reasons(_) | QueueEvent::Placed(_))
                )
            })
        })
    }

    /// Waits for all replies and confirms of the channel.
    pub(super) fn flush(&mut self) -> Check {
        self.wait_for("the channel gets no reply", |it| {
            it.channel.is_idle().then_some(())
        })
    }

    /// Waits until no message has moved for `quiet_ms`.
    pub(super) fn quiesce(&mut self, quiet_ms: u64) -> Check {
        self.flush()?;
        let (mut activity, mut since) = (self.activity(), self.broker.now);
        self.wait_for("messages do not stop moving", |client| {
            if since.until(client.broker.now) < quiet_ms {
                return None;
            }
            since = client.broker.now;
            let before = core::mem::replace(&mut activity, client.activity());
            (before == activity).then_some(())
        })
    }

    /// Waits until the targets have forgotten all letters. Call it only while none waits.
    pub(super) fn await_no_receipts(&mut self) -> Check {
        let is_clean = |client: &mut Self| {
            client
                .broker
                .engines()
                .all(|it| it.receipts() == 0)
                .then_some(())
        };
        let waited = self.wait_for("receipts remain, although no letter waits", is_clean);
        waited.map_err(|it| Violation {
            invariant: "bookkeeping",
            ..it
        })
    }

    fn activity(&self) -> Vec<u64> {
        let counters = [
            Counter::Enqueue,
            Counter::Deliver,
            Counter::DeadLetter,
            Counter::Expire,
        ];
        let readings = self.broker.engines().map(|it| it.readings().queues);
        // A waiting letter can leave its source without entering a queue.
        let departures = self.broker.engines().map(|it| {
            it.ledger_totals()
                .departures()
                .map(|(_, count)| count)
                .sum::<u64>()
        });
        readings
            .flat_map(|all| counters.map(|it| all[it].total))
            .chain(departures)
            .collect()
    }

    fn wait_for<T>(
        &mut self,
        problem: &str,
        mut poll: impl FnMut(&mut Self) -> Option<T>,
    ) -> Result<T, Violation> {
        let deadline = self.broker.now.after_ms(WAIT_MS_MAX);
        while self.broker.now < deadline {
            self.channel.run(&mut self.broker)?;
            self.broker.run()?;
            if self.channel.has_events(&self.broker) {
                continue;
            }
            if let Some(result) = poll(self) {
                return Ok(result);
            }
            self.broker.now = self.broker.now.after_ms(TICK_MS);
        }
        Err(stuck(problem))
    }
}
