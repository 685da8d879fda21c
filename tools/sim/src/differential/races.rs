//! Recognizes the steps whose result depends on timing, on a single node too.

use std::collections::BTreeSet;

use tanda_model::DepartureReason;
use tanda_model::manage::browse::MessageState;
use tanda_model::settings::Setting;

use super::message::Tag;
use super::observation::{Message, Observation};
use super::topology::Topology;

/// The reasons with which an evicted message can leave.
const OVERFLOWS: [DepartureReason; 3] = [
    DepartureReason::DeadLetterDropped,
    DepartureReason::DeadLetteredOverflow,
    DepartureReason::DroppedOverflow,
];

/// One broker before and after a step.
pub(super) struct Races<'a> {
    pub(super) before: &'a Observation,
    pub(super) after: &'a Observation,
}

impl Races<'_> {
    /// The targets that had a race, their sources, and all queues that their letters can reach.
    pub(super) fn affected(&self, topology: &Topology) -> BTreeSet<&'static str> {
        let (mut sources, mut reached) = (BTreeSet::new(), BTreeSet::new());
        for source in &topology.0 {
            for target in source.targets.iter().filter(|it| self.arrivals(it) > 0) {
                if self.keys_compete(source.name, target)
                    || self.evicts_from_full_key(target)
                    || self.fills_with_overflow(target)
                    || self.tries_a_letter(target)
                {
                    sources.insert(source.name);
                    reached.insert(*target);
                }
            }
        }
        // No path is longer than the number of queues.
        for queue in topology.0.iter().flat_map(|_| &topology.0) {
            if reached.contains(queue.name) {
                reached.extend(&queue.targets);
            }
        }
        &sources | &reached
    }

    /// A letter takes no deduplication key that a stored message has. The size of its batch decides
    /// whether an earlier letter has evicted that message.
    pub(super) fn affected_keys(&self, topology: &Topology) -> BTreeSet<&'static str> {
        let targets = topology.0.iter().flat_map(|it| it.targets.iter().copied());
        targets.filter(|it| self.evicts_for_letters(it)).collect()
    }

    fn evicts_for_letters(&self, name: &str) -> bool {
        let overflows = |seen: &Observation| {
            let queue = seen.queues.get(name);
            OVERFLOWS.map(|reason| queue.map_or(0, |it| it.ledger.departed(reason)))
        };
        self.arrivals(name) > 1 && overflows(self.after) > overflows(self.before)
    }

    fn arrivals(&self, name: &str) -> u64 {
        let arrived = |seen: &Observation| seen.queues.get(name).map_or(0, |it| it.ledger.arrived);
        arrived(self.after).saturating_sub(arrived(self.before))
    }

    /// The letters for each full fairness key have their own timer.
    fn keys_compete(&self, source: &str, target: &str) -> bool {
        let has = |setting| self.before.confirmed.has(target, setting);
        let keys: BTreeSet<_> = letters(self.before, source)
            .map(|it| {
                (
                    &it.fairness_key,
                    has(Setting::FairnessKey).then(|| it.tag.group()),
                )
            })
            .collect();
        has(Setting::MaxLengthPerKey) && keys.len() > 1
    }

    /// The letters of other keys make room for a full key, so its wait can end within one step.
    fn evicts_from_full_key(&self, name: &str) -> bool {
        let confirmed = &self.after.confirmed;
        let mut limits = confirmed.values(name, Setting::MaxLengthPerKey);
        let before = self.before.queues.get(name);
        let load = before.map_or(0, |it| it.messages.len() as u64) + self.arrivals(name);
        self.evicts_for_letters(name)
            && limits.any(|it| {
                it.as_integer()
                    .is_some_and(|max| i128::from(max) < load.into())
            })
    }

    /// After its cooldown, a key tries the highest priority among the letters that have arrived.
    fn tries_a_letter(&self, name: &str) -> bool {
        let [old, all] = [self.before, self.after]
            .map(|seen| seen.queues.get(name).map_or(&[][..], |it| &it.messages));
        let new = |state| {
            let is_new = |it: &&Message| old.iter().all(|old| old.tag != it.tag);
            all.iter()
                .filter(move |it| it.state == state)
                .filter(is_new)
        };
        self.after.confirmed.has(name, Setting::CooldownAfter)
            && new(MessageState::Leased).any(|trial| {
                new(MessageState::Ready).any(|it| {
                    it.fairness_key == trial.fairness_key && it.priority != trial.priority
                })
            })
    }

    /// A queue that evicts accepts letters until it learns that its own overflow cannot leave.
    fn fills_with_overflow(&self, name: &str) -> bool {
        let confirmed = &self.after.confirmed;
        let count = letters(self.after, name).count() + 1;
        let loads = [
            (Setting::MaxLength, count),
            (Setting::MaxLengthBytes, count * size_of::<Tag>()),
        ];
        let is_full = loads.into_iter().any(|(limit, load)| {
            let mut values = confirmed
                .values(name, limit)
                .filter_map(|it| it.as_integer());
            values.any(|max| usize::try_from(max).is_ok_and(|max| load > max))
        });
        confirmed.may_evict(name) && is_full
    }
}

fn letters<'a>(seen: &'a Observation, name: &str) -> impl Iterator<Item = &'a Message> {
    seen.queues
        .get(name)
        .into_iter()
        .flat_map(|it| it.waiting_letters())
}
