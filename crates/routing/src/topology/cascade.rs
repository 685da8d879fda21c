//! Finds the auto-delete exchanges that a deletion leaves without bindings.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::QueueId;
use tanda_model::ids::ExchangeId;
use tanda_model::topology::binding::Target;

use super::Topology;

/// Computes the effects of a deletion without applying it.
#[derive(Debug)]
pub struct Cascade<'a>(pub &'a Topology);

impl Cascade<'_> {
    /// Computes the auto-delete exchanges that lose their last binding, transitively. `lost` counts
    /// the removed bindings per source; the exchanges in `gone` are deleted regardless and returned
    /// first.
    pub fn of_bindings(
        &self,
        mut lost: BTreeMap<ExchangeId, usize>,
        gone: Vec<ExchangeId>,
    ) -> Vec<ExchangeId> {
        let mut known: BTreeSet<_> = gone.iter().copied().collect();
        let mut all = gone;
        let mut at = 0;
        let mut empty: Vec<_> = lost.keys().copied().collect();
        loop {
            for id in empty.drain(..) {
                // In a cycle, the first removed binding is counted again when its target is
                // deleted.
                let Some(exchange) = self.0.at(id).filter(|_| !known.contains(&id)) else {
                    continue;
                };
                let left = exchange.len() - lost.get(&id).copied().unwrap_or(0);
                if exchange.declaration.auto_delete && left == 0 {
                    known.insert(id);
                    all.push(id);
                }
            }
            let Some(id) = all.get(at).copied() else {
                return all;
            };
            at += 1;
            for (source, count) in self
                .0
                .sources
                .get(&Target::Exchange(id))
                .into_iter()
                .flatten()
            {
                *lost.entry(*source).or_default() += count;
                empty.push(*source);
            }
        }
    }

    /// The auto-delete exchanges that deleting a queue removes.
    pub fn of_queues(&self, queues: impl Iterator<Item = QueueId>) -> Vec<ExchangeId> {
        let mut lost = BTreeMap::new();
        let sources = queues.filter_map(|it| self.0.sources.get(&Target::Queue(it)));
        for (source, count) in sources.flatten() {
            *lost.entry(*source).or_default() += count;
        }
        self.of_bindings(lost, Vec::new())
    }
}
