//! Clients of ephemeral queues (exclusive, auto-delete or expiring). They declare them, use their
//! own and others', and abandon them.

use super::link::{ClientRequest, Link};
use super::{AmqpClient, Call, ConsumerBehavior, Cx};
use crate::history::amqp::{Change, Presence, Protocol};
use crate::random::Random;

impl AmqpClient {
    pub(super) fn visit(
        &mut self,
        random: &mut Random,
        link: &mut Link,
        cx: &mut Cx<'_>,
        behavior: ConsumerBehavior,
    ) {
        if self.protocol == Protocol::Amqp && !self.channel.has_qos {
            return self.consume(random, link, cx, behavior);
        }
        match random.below(16) {
            0..=1 => self.declare_ephemeral(random, link, cx),
            2 if random.one_in(3) => self.declare_server_named(random, link, cx),
            3 => self.look(random, link, cx),
            4..=5 if self.channel.consumers.len() < 3 => self.consume_ephemeral(random, link, cx),
            6 => self.get_from_ephemeral(random, link, cx),
            7 => self.cancel(random, link, cx),
            8 => self.rebind(random, link, cx),
            9 if random.one_in(10) => self.remove(random, link, cx),
            10 if random.one_in(8) => self.leave(link, cx),
            11 => self.barrier(link, cx),
            _ => self.consume_what_is_held(random, link, cx, behavior),
        }
    }

    fn declare_ephemeral(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        let names = cx.history.amqp.ephemeral_queues(self.conn);
        let named = names.iter().filter(|(name, _)| !name.starts_with("amq."));
        let named: Vec<String> = named.map(|(name, _)| (*name).clone()).collect();
        if let Some(name) = random.pick(&named) {
            self.change(link, cx, Change::Queue(name.clone()));
        }
    }

    fn declare_server_named(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        if let Some(draw) = cx.history.amqp.draw_unnamed(random) {
            link.ask(ClientRequest::Queue("", &draw));
            self.call(cx, Call::Name(Box::new(draw)));
        }
    }

    /// Picks an ephemeral queue, usually one that may exist and be accessible.
    fn pick_ephemeral(&self, random: &mut Random, cx: &Cx<'_>) -> Option<String> {
        let is_any = random.one_in(10);
        let names = cx.history.amqp.ephemeral_queues(self.conn);
        let names = names.into_iter().filter(|(_, is_open)| is_any || *is_open);
        let names: Vec<&String> = names.map(|(name, _)| name).collect();
        random.pick(&names).map(|name| (*name).clone())
    }

    fn look(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        if let Some(name) = self.pick_ephemeral(random, cx) {
            link.ask(ClientRequest::Check(&name));
            self.call(cx, Call::Look(name));
        }
    }

    fn consume_ephemeral(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        if let Some(name) = self.pick_ephemeral(random, cx) {
            let credit = random.below(6);
            self.consume_from(link, cx, name, false, credit);
        }
    }

    fn get_from_ephemeral(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        if let Some(name) = self.pick_ephemeral(random, cx) {
            self.get_from(link, cx, name);
        }
    }

    /// Adds or removes a binding to an ephemeral queue.
    fn rebind(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        let Some(name) = self.pick_ephemeral(random, cx) else {
            return;
        };
        let bindings = cx.history.amqp.bindings_to(&name);
        let Some((binding, known)) = random.pick(&bindings).cloned() else {
            return;
        };
        let change = match known.presence {
            Presence::Yes => Change::Unbind(binding),
            Presence::Maybe if random.one_in(4) => Change::Unbind(binding),
            Presence::Maybe | Presence::No => Change::Bind(binding),
        };
        self.change(link, cx, change);
    }

    fn remove(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        if let Some(name) = self.pick_ephemeral(random, cx) {
            self.change(link, cx, Change::Delete(name));
        }
    }

    /// Settles deliveries or grants more credit.
    fn consume_what_is_held(
        &mut self,
        random: &mut Random,
        link: &mut Link,
        cx: &mut Cx<'_>,
        behavior: ConsumerBehavior,
    ) {
        if self.protocol == Protocol::Fire && random.one_in(3) {
            return self.grant(random, link, behavior);
        }
        self.settle(random, link, cx, behavior);
    }
}
