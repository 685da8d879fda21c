//! A minimal model of a declared queue: a list of messages.

use std::collections::BTreeMap;

use tanda_model::Millis;

/// The queue's arguments.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Declared {
    pub(crate) max_priority: Option<u8>,
    pub(crate) max_length: Option<usize>,
    /// On overflow, reject the publish instead of dropping the head.
    pub(crate) rejects: bool,
    pub(crate) ttl_ms: Option<u64>,
    pub(crate) delivery_limit: Option<u32>,
    pub(crate) has_dead_letter_exchange: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) name: String,
    /// Arrival order.
    pub(crate) position: u64,
    pub(crate) priority: u8,
    pub(crate) expires: Option<Millis>,
    pub(crate) transient: bool,
    pub(crate) deliveries: u32,
    pub(crate) held_by: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Consumer {
    pub(crate) priority: i32,
    pub(crate) credit: u32,
}

/// A delivered message's name and redelivered flag.
pub(crate) type Delivery = (String, bool);

#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    pub(crate) declared: Declared,
    pub(crate) messages: Vec<Message>,
    pub(crate) consumers: BTreeMap<u64, Consumer>,
    next_position: u64,
    /// Unreported dead letters, as (name, reason).
    deaths: Vec<(String, &'static str)>,
    /// Unreported deliveries, in order.
    deliveries: Vec<Delivery>,
}

impl Queue {
    pub(crate) fn new(declared: Declared) -> Self {
        Self {
            declared,
            ..Self::default()
        }
    }

    pub(crate) fn ready(&self) -> usize {
        let ready = self.messages.iter().filter(|it| it.held_by.is_none());
        ready.count()
    }

    /// Returns false if the message is rejected.
    pub(crate) fn publish(&mut self, now: Millis, message: Message, ttl_ms: Option<u64>) -> bool {
        let Declared {
            rejects,
            max_length,
            ..
        } = self.declared;
        if rejects && max_length.is_some_and(|max| self.ready() >= max) {
            return false;
        }
        let ttl = [ttl_ms, self.declared.ttl_ms].into_iter().flatten().min();
        self.next_position += 1;
        self.messages.push(Message {
            position: self.next_position,
            priority: message
                .priority
                .min(self.declared.max_priority.unwrap_or(0)),
            expires: ttl.map(|ms| now.after_ms(ms)),
            ..message
        });
        self.run_until_idle(now);
        true
    }

    /// `basic.get`: the next message and the number remaining.
    pub(crate) fn get(&mut self, client: u64) -> (Option<Delivery>, usize) {
        let next = self.next().map(|at| self.hand_over(at, client));
        (next, self.ready())
    }

    pub(crate) fn ack(&mut self, name: &str) {
        self.take(name);
    }

    pub(crate) fn reject(&mut self, name: &str) {
        self.take(name);
        self.dead_letter(name.to_owned(), "rejected");
    }

    pub(crate) fn requeue(&mut self, now: Millis, name: &str) {
        let found = self.messages.iter_mut().find(|it| it.name == name);
        let message = found.unwrap();
        message.held_by = None;
        let spent = |limit| message.deliveries > limit;
        if self.declared.delivery_limit.is_some_and(spent) {
            self.take(name);
            self.dead_letter(name.to_owned(), "delivery_limit");
        }
        self.run_until_idle(now);
    }

    /// Disconnects a client and requeues its messages.
    pub(crate) fn leave(&mut self, now: Millis, client: u64) {
        self.consumers.remove(&client);
        let held = self.messages.iter().filter(|it| it.held_by == Some(client));
        let mut held: Vec<_> = held.map(|it| (it.position, it.name.clone())).collect();
        held.sort_unstable();
        for (_, name) in &held {
            let spent = self.declared.delivery_limit;
            let message = self.messages.iter_mut().find(|it| it.name == *name);
            let message = message.unwrap();
            message.held_by = None;
            if spent.is_some_and(|limit| message.deliveries > limit) {
                self.take(name);
                self.dead_letter(name.clone(), "delivery_limit");
            }
        }
        self.run_until_idle(now);
    }

    /// Disconnects all clients.
    pub(crate) fn restart(&mut self, now: Millis) {
        self.consumers.clear();
        self.messages.retain(|it| !it.transient);
        for message in &mut self.messages {
            message.held_by = None;
        }
        self.run_until_idle(now);
    }

    /// Returns the number of ready messages removed.
    pub(crate) fn purge(&mut self) -> usize {
        let before = self.messages.len();
        self.messages.retain(|it| it.held_by.is_some());
        before - self.messages.len()
    }

    pub(crate) fn next_expiry(&self) -> Option<Millis> {
        let ready = self.messages.iter().filter(|it| it.held_by.is_none());
        ready.filter_map(|it| it.expires).min()
    }

    /// Expires messages, delivers to consumers, then enforces the length limit.
    pub(crate) fn run_until_idle(&mut self, now: Millis) {
        while let Some(at) = self
            .messages
            .iter()
            .position(|it| it.held_by.is_none() && it.expires.is_some_and(|expires| expires <= now))
        {
            let name = self.messages.remove(at).name;
            self.dead_letter(name, "expired");
        }
        while let Some(best) = self.takers().map(|(_, it)| it.priority).max()
            && let Some(at) = self.next()
        {
            // Any consumer of this priority will do; the history checks the actual one.
            let taker = self.takers().find(|(_, it)| it.priority == best);
            let (client, _) = taker.unwrap();
            let delivery = self.hand_over(at, client);
            self.deliveries.push(delivery);
            self.consumers.get_mut(&client).unwrap().credit -= 1;
        }
        let drops = self.declared.max_length.filter(|_| !self.declared.rejects);
        while drops.is_some_and(|max| self.ready() > max) {
            let ready = self.messages.iter().filter(|it| it.held_by.is_none());
            let oldest = ready.min_by_key(|it| it.position).unwrap();
            let name = oldest.name.clone();
            self.take(&name);
            self.dead_letter(name, "maxlen");
        }
    }

    /// Dead letters and deliveries since the last call.
    pub(crate) fn take_events(&mut self) -> (Vec<(String, &'static str)>, Vec<Delivery>) {
        let deaths = core::mem::take(&mut self.deaths);
        (deaths, core::mem::take(&mut self.deliveries))
    }

    /// Records the actual recipients. Consumers of equal priority may alternate in any order within
    /// their credit.
    pub(crate) fn assign(&mut self, takers: &[(String, u64)]) {
        let levels = self.consumers.clone();
        for (name, client) in takers {
            let message = self.messages.iter_mut().find(|it| it.name == *name);
            let take_events = message.unwrap().held_by.replace(*client).unwrap();
            assert_eq!(
                levels[&take_events].priority, levels[client].priority,
                "{client} took {name} before others of higher priority"
            );
            self.consumers.get_mut(&take_events).unwrap().credit += 1;
        }
        for (name, client) in takers {
            let consumer = self.consumers.get_mut(client).unwrap();
            let left = consumer.credit.checked_sub(1);
            consumer.credit = left.unwrap_or_else(|| panic!("{client} took {name} uncalled"));
        }
    }

    fn takers(&self) -> impl Iterator<Item = (u64, Consumer)> {
        let consumers = self.consumers.iter().map(|(client, it)| (*client, *it));
        consumers.filter(|(_, it)| it.credit > 0)
    }

    /// The oldest ready message of the highest priority.
    fn next(&self) -> Option<usize> {
        let ready = self.messages.iter().enumerate();
        let ready = ready.filter(|(_, it)| it.held_by.is_none());
        let next = ready.min_by_key(|(_, it)| (u8::MAX - it.priority, it.position));
        next.map(|(at, _)| at)
    }

    fn hand_over(&mut self, at: usize, client: u64) -> Delivery {
        let message = &mut self.messages[at];
        message.held_by = Some(client);
        message.deliveries += 1;
        (message.name.clone(), message.deliveries > 1)
    }

    fn take(&mut self, name: &str) -> Message {
        let at = self.messages.iter().position(|it| it.name == name);
        self.messages.remove(at.unwrap())
    }

    fn dead_letter(&mut self, name: String, reason: &'static str) {
        if self.declared.has_dead_letter_exchange {
            self.deaths.push((name, reason));
        }
    }
}
