//! Tracks topology changes and derives where messages are routed.

use std::collections::BTreeSet;

use super::{
    Amqp, Asked, BindingDraw, Known, Presence, Published, QueueDraw, alternate_of, headers_of,
    kind_of, routes,
};

/// A topology change, or a redeclaration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    Exchange(&'static str),
    Queue(String),
    Bind(BindingDraw),
    Unbind(BindingDraw),
    Delete(String),
}

impl Change {
    const fn makes(&self) -> bool {
        matches!(self, Self::Exchange(_) | Self::Queue(_) | Self::Bind(_))
    }
}

impl Amqp {
    fn known(&mut self, change: &Change) -> Option<&mut Known> {
        match change {
            Change::Exchange(name) => self.exchanges.get_mut(name),
            Change::Queue(name) | Change::Delete(name) => {
                self.queues.get_mut(name).map(|queue| &mut queue.known)
            }
            Change::Bind(binding) | Change::Unbind(binding) => self.bindings.get_mut(binding),
        }
    }

    /// A change was sent.
    pub(crate) fn on_change_sent(&mut self, change: &Change, asked: Asked) {
        self.know(change, |known| known.on_sent(change.makes()));
        self.note_sent(change, asked);
        self.route_again();
    }

    /// A change was confirmed.
    pub(crate) fn on_changed(&mut self, change: &Change, asked: Asked) {
        self.know(change, |known| known.on_answered(change.makes()));
        self.note_changed(change, asked);
        self.route_again();
    }

    /// A change was rejected.
    pub(crate) fn on_change_refused(&mut self, change: &Change) {
        self.know(change, |known| known.on_refused(change.makes()));
    }

    /// A change sent in `epoch` will get no response.
    pub(crate) fn on_change_lost(&mut self, change: &Change, epoch: u64) {
        // Possible owners of an exclusive queue are tracked separately, and the queue ends with its
        // connection.
        let is_owned = |name: &String| self.queues.get(name).is_some_and(|it| it.draw.exclusive);
        let is_owned = matches!(change, Change::Queue(name) if is_owned(name));
        let may_come = epoch == self.epoch && !is_owned;
        self.know(change, |known| known.on_lost(change.makes(), may_come));
    }

    /// Updates the known state of the changed object and its dependents.
    fn know(&mut self, change: &Change, change_known: impl FnOnce(&mut Known)) {
        let Some(known) = self.known(change) else {
            return;
        };
        let before = known.presence;
        change_known(known);
        if let Change::Queue(name) | Change::Delete(name) = change {
            self.follow(name, before);
        }
    }

    /// Records a broker restart.
    pub(super) fn on_start(&mut self) {
        let Self {
            queues,
            exchanges,
            bindings,
            ..
        } = self;
        for (binding, known) in bindings {
            let queue = queues.get(&binding.queue);
            let is_durable = queue.is_some_and(|it| it.draw.durable);
            known.on_crash(binding.to_exchange || is_durable);
        }
        for queue in queues.values_mut() {
            queue.known.on_crash(queue.draw.durable);
        }
        for known in exchanges.values_mut() {
            known.on_crash(true);
        }
    }

    /// The next object to declare before clients publish.
    pub(crate) fn missing(&self) -> Option<Change> {
        let is_missing = |known: &Known| known.presence != Presence::Yes;
        let exchange = self.exchanges.iter().find(|(_, known)| is_missing(known));
        if let Some((name, _)) = exchange {
            return Some(Change::Exchange(name));
        }
        let mut queues = self.queues.iter();
        let queue = queues.find(|(_, it)| !it.draw.is_temporary() && is_missing(&it.known));
        if let Some((name, _)) = queue {
            return Some(Change::Queue(name.clone()));
        }
        let mut bindings = self.bindings.iter();
        let binding = bindings.find(|(it, known)| {
            let queue = self.queues.get(&it.queue).map(|queue| &queue.draw);
            let is_transient = queue.is_some_and(|draw| !draw.durable);
            let targets_ephemeral = queue.is_some_and(QueueDraw::is_ephemeral);
            (!it.is_temporary || is_transient) && !targets_ephemeral && is_missing(known)
        });
        binding.map(|(binding, _)| Change::Bind(binding.clone()))
    }

    /// Returns the queues that a message must reach and those it may reach.
    pub(super) fn routes(
        &self,
        tag: usize,
        message: &Published,
    ) -> (BTreeSet<String>, BTreeSet<String>) {
        let keys: Vec<&str> = message
            .cc
            .iter()
            .copied()
            .chain([message.key.as_str()])
            .collect();
        if message.exchange.is_empty() {
            let presence = |name: &str| self.queues.get(name).map(|it| it.known.presence);
            let of = |least: Presence| {
                let keys = keys.iter().filter(|key| presence(key) >= Some(least));
                keys.map(|key| (*key).to_owned()).collect()
            };
            return (of(Presence::Yes), of(Presence::Maybe));
        }
        let headers: Vec<_> = headers_of(tag).filter(|_| self.has_more).collect();
        let sure = self.reached(message.exchange, &keys, &headers, Presence::Yes);
        let maybe = self.reached(message.exchange, &keys, &headers, Presence::Maybe);
        (sure, maybe)
    }

    /// Returns the queues reached through bindings whose state is at least `least`. An alternate
    /// exchange must be used if no binding can match, and may be used if none is certain to.
    fn reached(
        &self,
        first: &'static str,
        keys: &[&str],
        headers: &[(&'static str, &'static str)],
        least: Presence,
    ) -> BTreeSet<String> {
        let mut queues = BTreeSet::new();
        let mut seen: Vec<&str> = vec![first];
        let mut at = 0;
        while let Some(exchange) = seen.get(at).copied() {
            at += 1;
            let kind = kind_of(exchange);
            let possible = self.bindings.iter().filter(|(binding, known)| {
                binding.exchange == exchange && known.presence >= Presence::Maybe
            });
            if least == Presence::Yes && routes::selects_one(kind) && possible.count() > 1 {
                continue;
            }
            let mut is_taken = false;
            for (binding, known) in self.bindings.iter().filter(|it| it.0.exchange == exchange) {
                let takes = match binding.asks {
                    Some(asks) => routes::takes_headers(asks, headers),
                    None => keys.iter().any(|key| routes::takes(kind, binding.key, key)),
                };
                if !takes {
                    continue;
                }
                let target = self.queues.get(&binding.queue).map(|it| it.known.presence);
                let target = if binding.to_exchange {
                    Presence::Yes
                } else {
                    target.unwrap_or_default()
                };
                let presence = known.presence.min(target);
                let against = if least == Presence::Yes {
                    Presence::Maybe
                } else {
                    Presence::Yes
                };
                is_taken |= presence >= against;
                if presence < least {
                    continue;
                }
                if !binding.to_exchange {
                    queues.insert(binding.queue.clone());
                } else if !seen.contains(&binding.queue.as_str()) {
                    seen.push(&binding.queue);
                }
            }
            if let Some(alternate) = alternate_of(exchange).filter(|_| !is_taken)
                && !seen.contains(&alternate)
            {
                seen.push(alternate);
            }
        }
        queues
    }

    /// Reroutes in-flight messages after a change, because they may see either the old or the new
    /// topology.
    pub(super) fn route_again(&mut self) {
        let open = self.sent.iter().enumerate().filter(|(_, message)| {
            use super::Outcome::{Open, Unknown};
            matches!(message.outcome, Open | Unknown) && message.epoch == self.epoch
        });
        let routed: Vec<_> = open.map(|(tag, it)| (tag, self.routes(tag, it))).collect();
        for (tag, (must, may)) in routed {
            if let Some(message) = self.sent.get_mut(tag) {
                message.must.retain(|queue| must.contains(queue));
                message.may.extend(may);
            }
        }
    }
}
