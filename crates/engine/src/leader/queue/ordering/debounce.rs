//! Debounce: when a new message of an ordering group is due, and which messages it replaces.

use std::borrow::Cow;
use std::collections::BTreeMap;

use tanda_model::settings::DebounceRule;
use tanda_model::{EngineConfig, Millis};

use crate::leader::queue::Queue;
use crate::leader::queue::incoming::Incoming;
use crate::state::queue::entries::{Entry, Location, Slot};

/// Approximate memory of an entry in a tree.
const ENTRY_BYTES: usize = 64;

/// The messages at the front of its group that a new message examines.
const VISITS_MAX: usize = 1024;

/// What a leader knows about groups beyond their messages.
#[derive(Debug, Default)]
pub(crate) struct Bursts {
    /// By group and lane, because each fairness key of a group has its own bursts.
    latest: BTreeMap<(u32, u32), Burst>,
    /// The position of each group's postponed message, whose count of deliveries is too low.
    postponed: BTreeMap<u32, u64>,
}

#[derive(Debug)]
struct Burst {
    /// The position of the last message that has replaced another.
    successor: u64,
    /// When the first replaced message arrived.
    began_at: Millis,
}

impl Bursts {
    pub(crate) fn on_replaced(&mut self, successor: &Entry, began_at: Millis) {
        let burst = Burst {
            successor: successor.position,
            began_at,
        };
        self.latest.insert((successor.group, successor.lane), burst);
    }

    pub(crate) fn on_postponed(&mut self, message: &Entry) {
        self.postponed.insert(message.group, message.position);
    }

    pub(super) fn on_group_ended(&mut self, group: u32) {
        self.postponed.remove(&group);
        let lanes = (group, 0)..=(group, u32::MAX);
        self.latest.extract_if(lanes, |_, _| true).for_each(drop);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        (self.latest.len() + self.postponed.len()) * ENTRY_BYTES
    }

    /// A message ahead of the successor was in a page, and belongs to the same burst.
    fn began_at(&self, message: &Entry) -> Millis {
        let burst = self.latest.get(&(message.group, message.lane));
        let own = burst.filter(|it| it.successor >= message.position);
        own.map_or_else(|| message.id.enqueued_at(), |it| it.began_at)
    }

    fn is_successor(&self, message: &Entry) -> bool {
        let burst = self.latest.get(&(message.group, message.lane));
        burst.is_some_and(|it| it.successor == message.position)
    }

    fn was_postponed(&self, message: &Entry) -> bool {
        self.postponed.get(&message.group) == Some(&message.position)
    }
}

/// A new message of a queue with `debounce`.
pub(crate) struct Successor<'a> {
    pub(crate) queue: &'a Queue,
    pub(crate) rule: DebounceRule,
    pub(crate) group: u128,
    pub(crate) fairness_key: Cow<'a, str>,
    pub(crate) is_transient: bool,
}

/// How a [`Successor`] is stored.
#[derive(Debug)]
pub(crate) struct Debounced {
    pub(crate) due: Option<Millis>,
    pub(crate) replaced: Vec<Slot>,
    pub(crate) began_at: Millis,
}

impl<'a> Successor<'a> {
    /// `None` unless the queue has `debounce`, and the message is published to an ordering group.
    #[inline(always)]
    pub(crate) fn new(
        queue: &'a Queue,
        new: &Incoming<'a>,
        group: Option<u128>,
        config: &EngineConfig,
    ) -> Option<Self> {
        Some(Self {
            queue,
            group: group.filter(|_| new.origin.is_new())?,
            rule: *queue.settings().debounce.as_deref()?,
            fairness_key: new.fairness_key_in(queue),
            is_transient: new.is_transient_in(queue) && !config.is_replicated,
        })
    }

    pub(crate) fn plan(&self, now: Millis) -> Debounced {
        let Self { queue, rule, .. } = self;
        let replaced = self.replaced();
        let entries = replaced.iter().map(|it| queue.entries.at(*it));
        let began_at = entries
            .map(|it| queue.groups.bursts.began_at(it))
            .min()
            .unwrap_or(now);
        let due = (now.after_ms(rule.wait_ms)).min(began_at.after_ms(rule.max_ms));
        Debounced {
            due: (due > now).then_some(due),
            replaced,
            began_at,
        }
    }

    /// The stored messages that this one replaces if it joins its group now.
    pub(crate) fn replaced(&self) -> Vec<Slot> {
        let queue = self.queue;
        let Some(group) = queue.groups.find(self.group) else {
            return Vec::new();
        };
        // Within a burst, the previous message has examined the group already.
        let continues_burst = queue.groups.last(group).is_some_and(|last| {
            self.replaces(last)
                && queue.groups.bursts.is_successor(queue.entries.at(last))
                && queue.is_transient_message(last) == self.is_transient
        });
        let visits = if continues_burst { 1 } else { VISITS_MAX };
        let members = queue.groups.members(&queue.entries, group, visits);
        members.filter(|it| self.replaces(*it)).collect()
    }

    fn replaces(&self, slot: Slot) -> bool {
        self.queue.key_of(slot) == self.fairness_key
            && is_replaceable(self.queue, slot)
            && (!self.is_transient || self.queue.is_transient_message(slot))
    }
}

/// A ready message stays. Its successor would join the back of the lane, so a busy key would never
/// reach the front of a backlog.
pub(crate) fn is_replaceable(queue: &Queue, slot: Slot) -> bool {
    let it = queue.entries.at(slot);
    matches!(it.location, Location::Delayed | Location::Behind)
        && it.deliveries == 0
        && it.failures == 0
        && !queue.groups.bursts.was_postponed(it)
}
