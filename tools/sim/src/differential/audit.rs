//! Checks one broker by itself, for the faults that a single node and groups could share.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::DepartureReason as Reason;
use tanda_model::manage::browse::MessageState;
use tanda_model::settings::Setting;

use super::ledger::Change;
use super::message::Tag;
use super::observation::{Observation, QueueState};
use super::races::Races;
use super::script::{Action, Step};
use super::topology::{Route, SINK, Topology};
use crate::failure::{Check, ensure};

/// After these departures, the message is in another queue.
const HANDED_OVER: [Reason; 5] = [
    Reason::DeadLetteredRejected,
    Reason::DeadLetteredExpired,
    Reason::DeadLetteredOverflow,
    Reason::DeadLetteredDeliveryLimit,
    Reason::Redriven,
];

pub(super) struct Audit<'a> {
    topology: &'a Topology,
    pub(super) last: Observation,
    /// The queues in which the result of the last step may depend on timing.
    pub(super) raced: BTreeSet<&'static str>,
    /// The queues in which only the deduplication keys may depend on it.
    pub(super) raced_keys: BTreeSet<&'static str>,
    /// How often each message was published, settled or redriven. Each may add a copy to a queue.
    journeys: BTreeMap<Tag, usize>,
    /// The arrivals of each queue while it had a `dedup-key`.
    derived_keys: BTreeMap<String, u64>,
}

impl<'a> Audit<'a> {
    pub(super) fn new(topology: &'a Topology) -> Self {
        Self {
            topology,
            last: Observation::default(),
            raced: BTreeSet::new(),
            raced_keys: BTreeSet::new(),
            journeys: BTreeMap::new(),
            derived_keys: BTreeMap::new(),
        }
    }

    pub(super) fn check(&mut self, step: &Step, seen: Observation) -> Check {
        let (last, empty) = (core::mem::take(&mut self.last), QueueState::default());
        let redriven = last
            .queues
            .get(&step.queue)
            .filter(|_| matches!(step.action, Action::Redrive(_)));
        let redriven = redriven.unwrap_or(&empty).messages.iter().map(|it| it.tag);
        // A queue that is created again is a new target of the letters that still wait.
        let is_created = matches!(step.action, Action::Create(_));
        let sources = self
            .topology
            .0
            .iter()
            .filter(|it| is_created && it.targets.iter().any(|name| *name == step.queue));
        let waiting = sources
            .filter_map(|it| last.queues.get(it.name))
            .flat_map(QueueState::waiting_letters);
        let published = seen.replies.confirms.iter().map(|it| it.0);
        for tag in published
            .chain(seen.replies.settled.iter().map(|it| it.0))
            .chain(redriven)
            .chain(waiting.map(|it| it.tag))
        {
            *self.journeys.entry(tag).or_default() += 1;
        }
        let mut changes = Vec::new();
        for (name, after) in &seen.queues {
            let route = self.topology.find(name).map_or(Route::None, |it| it.route);
            let before = last.queues.get(name).unwrap_or(&empty);
            let change = Change {
                name,
                route,
                step,
                seen: &seen,
                before,
                after,
            };
            change.check()?;
            self.arrives_once(&change)?;
            self.waits_for_cause(&change)?;
            self.bookkeeping(&change)?;
            keeps_attributes(&change)?;
            changes.push(change);
        }
        if seen.queues.len() >= last.queues.len() {
            accounted_for(self.topology, &seen, &changes)?;
        }
        let (before, after) = (&last, &seen);
        let races = Races { before, after };
        self.raced = races.affected(self.topology);
        self.raced_keys = races.affected_keys(self.topology);
        self.last = seen;
        Ok(())
    }

    fn arrives_once(&self, &Change { name, after, .. }: &Change<'_>) -> Check {
        let sources = if name == SINK {
            self.topology.0.len()
        } else {
            1
        };
        let mut copies = BTreeMap::<Tag, usize>::new();
        for message in &after.messages {
            *copies.entry(message.tag).or_default() += 1;
        }
        copies.into_iter().try_for_each(|(tag, count)| {
            let count_max = self.journeys.get(&tag).unwrap_or(&0) * sources;
            ensure(count <= count_max, "arrives_once", || {
                format!("{name} has {count} copies of {tag:?}")
            })
        })
    }

    /// A letter waits only for a limit or a route. One that has died before may also be in a cycle.
    fn waits_for_cause(
        &self,
        &Change {
            name, after, seen, ..
        }: &Change<'_>,
    ) -> Check {
        let Some(queue) = self.topology.find(name) else {
            return Ok(());
        };
        for letter in after.waiting_letters().filter(|it| it.death.is_none()) {
            let mut targets = queue.targets_of(&letter.routing_key);
            targets.retain(|it| seen.queues.contains_key(*it));
            let has_cause =
                targets.is_empty() || targets.iter().any(|it| seen.confirmed.is_limited(it));
            ensure(has_cause, "waits_for_cause", || {
                format!(
                    "{:?} waits in {name}, although its targets have no limit",
                    letter.tag
                )
            })?;
        }
        Ok(())
    }

    /// Without `dedup-key`, a queue remembers only the idempotency keys of publishers.
    fn bookkeeping(&mut self, change: &Change<'_>) -> Check {
        let &Change {
            name,
            before,
            after,
            seen,
            ..
        } = change;
        let derived = self.derived_keys.entry(name.to_owned()).or_default();
        if seen.confirmed.has(name, Setting::DedupKey) {
            *derived += after.ledger.arrived - before.ledger.arrived;
        }
        let given = self
            .journeys
            .keys()
            .filter(|it| it.idempotency_key().is_some())
            .count();
        let (keys, keys_max) = (after.dedup_keys, *derived + given as u64);
        ensure(keys <= keys_max, "bookkeeping", || {
            format!("{name} remembers {keys} keys, but its messages had at most {keys_max}")
        })
    }
}

fn keeps_attributes(
    &Change {
        name, after, seen, ..
    }: &Change<'_>,
) -> Check {
    let has_priorities = seen.confirmed.has(name, Setting::MaxPriority);
    after.messages.iter().try_for_each(|message| {
        let tag = message.tag;
        let (key, weight, priority) = (tag.fairness_key(), tag.weight(), tag.priority());
        let is_kept = message.has_headers
            && message.weight == weight
            && (key.is_empty() || message.fairness_key == key)
            && (!has_priorities || message.priority == priority);
        ensure(is_kept, "keeps_attributes", || {
            format!("{name} has {message:?}, not key {key:?}, weight {weight}, priority {priority}")
        })
    })
}

/// A message that is in no queue any more has a ledger entry that says so.
fn accounted_for(topology: &Topology, seen: &Observation, changes: &[Change<'_>]) -> Check {
    let accepted = seen
        .replies
        .confirms
        .iter()
        .filter(|it| it.1)
        .map(|it| it.0);
    let stored = changes.iter().flat_map(|change| {
        // Another target may have taken a waiting letter, and discarded it, in an earlier step.
        let queue = topology.find(change.name);
        change.before.messages.iter().filter(move |message| {
            message.state != MessageState::DeadLettering
                || queue.is_none_or(|it| it.targets_of(&message.routing_key).len() <= 1)
        })
    });
    let mut gone: BTreeSet<_> = stored.map(|it| it.tag).chain(accepted).collect();
    let mut entries = 0;
    for change in changes {
        for message in &change.after.messages {
            gone.remove(&message.tag);
        }
        let ends = Reason::ALL.iter().filter(|it| !HANDED_OVER.contains(it));
        entries += ends.map(|it| change.departed(*it)).sum::<u64>();
        entries += change.after.ledger.duplicates - change.before.ledger.duplicates;
    }
    ensure(gone.len() as u64 <= entries, "accounted_for", || {
        let (count, first) = (gone.len(), gone.first());
        format!("{count} messages are gone, such as {first:?}, but the ledgers explain {entries}")
    })
}
