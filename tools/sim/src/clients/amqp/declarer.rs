//! Topology changes.

use super::link::{ClientRequest, Link};
use super::{AmqpClient, Call, Cx};
use crate::history::amqp::{Change, Known, Presence, kind_of};
use crate::random::Random;

impl AmqpClient {
    /// Creates or deletes a scratch queue or binding, or purges a lossy queue.
    pub(super) fn declare(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        if random.one_in(3) {
            return self.purge(random, link, cx);
        }
        let amqp = &cx.history.amqp;
        let scratch = amqp.queues.iter().filter(|(_, it)| it.draw.is_scratch);
        let scratch = scratch.map(|(name, it)| {
            let exists = exists(random, it.known);
            if exists {
                Change::Delete(name.clone())
            } else {
                Change::Queue(name.clone())
            }
        });
        let mut changes: Vec<Change> = scratch.collect();
        for (binding, known) in &amqp.bindings {
            if binding.is_temporary && !amqp.targets_ephemeral(binding) {
                changes.push(if exists(random, *known) {
                    Change::Unbind(binding.clone())
                } else {
                    Change::Bind(binding.clone())
                });
            }
        }
        if let Some(change) = random.pick(&changes).cloned() {
            self.change(link, cx, change);
        }
    }

    fn purge(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        let queues = cx.history.amqp.queues.iter();
        let names = queues.filter(|(_, it)| it.draw.is_lossy && it.known.presence == Presence::Yes);
        let names: Vec<String> = names.map(|(name, _)| name.clone()).collect();
        let Some(name) = random.pick(&names) else {
            return;
        };
        link.ask(ClientRequest::Purge(name));
        self.call(cx, Call::Purge);
    }

    pub(super) fn change(&mut self, link: &mut Link, cx: &mut Cx<'_>, change: Change) {
        match &change {
            Change::Exchange(name) => link.ask(ClientRequest::Exchange(name, kind_of(name))),
            Change::Queue(name) => {
                if let Some(facts) = cx.history.amqp.queues.get(name) {
                    link.ask(ClientRequest::Queue(name, &facts.draw));
                }
            }
            Change::Bind(binding) => link.ask(ClientRequest::Bind(binding)),
            Change::Unbind(binding) => link.ask(ClientRequest::Unbind(binding)),
            Change::Delete(name) => link.ask(ClientRequest::Delete(name)),
        }
        self.call(cx, Call::Change(change.clone()));
        cx.history.amqp.on_change_sent(&change, self.channel.asked);
    }
}

fn exists(random: &mut Random, known: Known) -> bool {
    match known.presence {
        Presence::Yes => true,
        Presence::No => false,
        Presence::Maybe => random.one_in(2),
    }
}
