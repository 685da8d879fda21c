//! Debounce: when a new message of an ordering group is due, and which message it replaces.

use std::collections::BTreeMap;

use tanda_model::Millis;
use tanda_model::settings::DebounceRule;

use crate::leader::queue::Queue;
use crate::state::queue::entries::{Entry, Location, Slot};

/// Approximate memory of a group in the tree.
const BURST_BYTES: usize = 64;

/// What a leader knows about groups beyond their messages.
#[derive(Debug, Default)]
pub(crate) struct Bursts(BTreeMap<u32, Burst>);

#[derive(Debug, Default)]
struct Burst {
    /// The last message that has replaced another, by position, and when the first of those came.
    last: Option<(u64, Millis)>,
    /// A consumer has postponed this message, so its count of deliveries is too low.
    postponed: Option<u64>,
}

impl Bursts {
    pub(crate) fn on_replaced(&mut self, successor: &Entry, began_at: Millis) {
        self.0.entry(successor.group).or_default().last = Some((successor.position, began_at));
    }

    pub(crate) fn on_postponed(&mut self, message: &Entry) {
        self.0.entry(message.group).or_default().postponed = Some(message.position);
    }

    pub(super) fn on_group_ended(&mut self, group: u32) {
        self.0.remove(&group);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.len() * BURST_BYTES
    }

    fn began_at(&self, message: &Entry) -> Millis {
        let last = self.0.get(&message.group).and_then(|it| it.last);
        let own = last.filter(|(position, _)| *position == message.position);
        own.map_or_else(|| message.id.enqueued_at(), |(_, at)| at)
    }

    fn was_postponed(&self, message: &Entry) -> bool {
        let burst = self.0.get(&message.group);
        burst.is_some_and(|it| it.postponed == Some(message.position))
    }
}

/// A new message of a queue with `debounce`.
pub(crate) struct Successor<'a> {
    pub(crate) group: u128,
    pub(crate) fairness_key: &'a str,
    pub(crate) is_transient: bool,
    pub(crate) arrives_at: Millis,
}

/// How a [`Successor`] is stored.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Debounced {
    pub(crate) due: Option<Millis>,
    pub(crate) replaced: Option<Slot>,
    pub(crate) began_at: Millis,
}

impl Successor<'_> {
    pub(crate) fn plan(&self, queue: &Queue, rule: DebounceRule) -> Debounced {
        let now = self.arrives_at;
        let group = queue.groups.find(self.group);
        let last = group.and_then(|it| queue.groups.last(&queue.entries, it));
        let replaced = last.filter(|slot| {
            is_replaceable(queue, *slot)
                && queue.key_of(*slot) == self.fairness_key
                && (!self.is_transient || queue.is_transient_message(*slot))
        });
        let began_at =
            replaced.map_or(now, |it| queue.groups.bursts.began_at(queue.entries.at(it)));
        let due = (now.after_ms(rule.wait_ms)).min(began_at.after_ms(rule.max_ms));
        Debounced {
            due: (due > now).then_some(due),
            replaced,
            began_at,
        }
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
