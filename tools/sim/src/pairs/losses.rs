//! A confirmed message is in a queue of its family until a consumer acknowledges it, an auto-ack
//! consumer receives it, an operator removes it, or debounce replaces it. A message that is stored
//! before its script has run can also turn out to be a duplicate.
//!
//! Source: `docs/reference/guarantees.md`.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::KeyPart;
use tanda_model::manage::browse::{MessageState, Peeked};

use super::message::Message;
use crate::failure::{Check, ensure};
use crate::history::settings::tag_of;

const NAME: &str = "every message is accounted for";

#[derive(Default)]
pub(super) struct Losses {
    /// The messages that must exist, by tag.
    expected: BTreeMap<u64, Message>,
    pub(super) replaced: BTreeSet<u64>,
    pub(super) delivered: BTreeSet<u64>,
    /// The messages that a new one may have replaced since the last check.
    superseded: BTreeSet<u64>,
    /// The payloads and the idempotency keys so far, each with its number of messages.
    uses: BTreeMap<String, u64>,
    /// The messages that may have waited for a script since the last check.
    pub(super) unclassified: BTreeSet<u64>,
    /// How many messages an operator has removed since the last check.
    pub(super) removed: u64,
}

impl Losses {
    /// `debounce_keys` are the ordering keys that came with a debounce.
    pub(super) fn on_stored(&mut self, new: &Message, debounce_keys: &[Vec<KeyPart>]) {
        for parts in debounce_keys {
            let key = new.key(parts);
            let peers = self.expected.values().filter(|it| it.tenant == new.tenant);
            let group = peers.filter(|it| key.is_some() && it.key(parts) == key);
            self.superseded.extend(group.map(|it| it.tag));
        }
        for value in new.repeatable_values() {
            *self.uses.entry(value.clone()).or_default() += 1;
        }
        self.expected.insert(new.tag, new.clone());
    }

    /// The message was acknowledged or cancelled, or an auto-ack consumer has received it.
    pub(super) fn on_finished(&mut self, tag: u64) {
        self.expected.remove(&tag);
        self.replaced.remove(&tag);
    }

    /// Checks the messages of all queues. A failed check can be repeated.
    pub(super) fn check<'a>(&mut self, listed: impl Iterator<Item = &'a Peeked>) -> Check {
        let mut missing: BTreeSet<_> = self.expected.keys().copied().collect();
        let mut unclassified = BTreeSet::new();
        for it in listed {
            if let Some(message) = tag_of(it).and_then(|tag| self.expected.get_mut(&tag)) {
                missing.remove(&message.tag);
                if matches!(it.state, MessageState::Parked | MessageState::Stopped) {
                    unclassified.insert(message.tag);
                }
                // A redrive can classify a message again.
                message.tenant.clone_from(&it.fairness_key);
            }
        }
        let unexplained: BTreeSet<_> = missing
            .iter()
            .copied()
            .filter(|it| !self.may_be_duplicate(*it))
            .collect();
        let lost = &unexplained - &self.superseded;
        ensure(lost.len() as u64 <= self.removed, NAME, || {
            format!(
                "the messages {lost:?} are in no queue, and an operator has removed {}",
                self.removed
            )
        })?;
        self.expected.retain(|tag, _| !missing.contains(tag));
        self.replaced.extend(&unexplained - &lost);
        self.superseded.clear();
        self.unclassified = unclassified;
        self.removed = 0;
        Ok(())
    }

    fn may_be_duplicate(&self, tag: u64) -> bool {
        let message = self.expected.get(&tag).into_iter();
        let mut values = message.flat_map(Message::repeatable_values);
        self.unclassified.contains(&tag) && values.any(|it| self.uses.get(it) > Some(&1))
    }
}
