//! The index of a headers exchange: finds the bindings that match without trying all of them.
//!
//! A condition is "this header is present" or "this header has this value". A binding that needs
//! any of its conditions is listed under each of them. A binding that needs all is listed under the
//! one with the shortest list, and is checked only when a message meets that condition.

use ahash::RandomState;
use tanda_base::collections::IncrementalMap;
use tanda_model::topology::args;
use tanda_model::topology::binding::Target;
use tanda_wire::amqp::{Table, Value};

use crate::budget::{Budget, Exhausted};
use crate::headers::{MessageHeaders, Mode, Rule};
use crate::multiset::Multiset;

/// The routing index of a headers exchange.
#[derive(Debug)]
pub(crate) struct HeaderIndex {
    /// Keyed by [`write_key`]. A value condition keeps the header's presence condition alive.
    conditions: IncrementalMap<Box<[u8]>, Condition>,
    next_id: u64,
    /// Targets of bindings that match every message.
    unconditional: Multiset<Target>,
    /// The number of bindings.
    len: usize,
}

#[derive(Debug)]
struct Condition {
    id: u64,
    /// Reference count from binding arguments.
    uses: usize,
    candidates: Multiset<Candidate>,
}

/// A target that gets the message when these conditions are met as well.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    target: Target,
    needs: Box<[u64]>,
}

/// Buffers that searches reuse.
#[derive(Debug, Default)]
pub(crate) struct HeaderScratch {
    key: Vec<u8>,
}

impl HeaderIndex {
    pub(crate) fn new(hasher: &RandomState) -> Self {
        Self {
            conditions: IncrementalMap::new(hasher.clone()),
            next_id: 0,
            unconditional: Multiset::default(),
            len: 0,
        }
    }

    pub(crate) fn insert(&mut self, rule: &Rule<'_>, target: Target) {
        self.len += 1;
        for key in used_keys(rule) {
            self.next_id += 1;
            let condition = Condition {
                id: self.next_id,
                uses: 0,
                candidates: Multiset::default(),
            };
            self.conditions.upsert(key, condition, |it| it.uses += 1);
        }
        let (mut keys, candidate) = self.candidate(rule, target);
        if rule.mode == Mode::All {
            let listed = |key: &[u8]| self.conditions.get(key).map(|it| it.candidates.len());
            let shortest = keys.into_iter().min_by_key(|key| listed(key));
            if shortest.is_none() {
                self.unconditional.insert(target);
            }
            keys = Vec::from_iter(shortest);
        }
        for key in keys {
            if let Some(condition) = self.conditions.get_mut(&key) {
                condition.candidates.insert(candidate.clone());
            }
        }
    }

    /// Removes what [`Self::insert`] added.
    pub(crate) fn remove(&mut self, rule: &Rule<'_>, target: Target) {
        self.len -= 1;
        let (keys, candidate) = self.candidate(rule, target);
        if rule.mode == Mode::All && keys.is_empty() {
            self.unconditional.remove(&target);
        }
        for key in keys {
            let condition = self.conditions.get_mut(&key);
            let was_listed = condition.is_some_and(|it| it.candidates.remove(&candidate));
            if was_listed && rule.mode == Mode::All {
                break;
            }
        }
        for key in used_keys(rule) {
            if let Some(condition) = self.conditions.get_mut(&key) {
                condition.uses -= 1;
                if condition.uses == 0 {
                    self.conditions.remove(&key);
                }
            }
        }
    }

    /// Appends the targets of matching bindings, possibly with duplicates.
    pub(crate) fn matches(
        &self,
        headers: &MessageHeaders<'_>,
        scratch: &mut HeaderScratch,
        budget: &mut Budget,
        out: &mut Vec<Target>,
    ) -> Result<(), Exhausted> {
        budget.spend(self.unconditional.len())?;
        out.extend(self.unconditional.iter());
        if self.conditions.is_empty() {
            return Ok(());
        }
        let met = self.conditions_met(headers.table(budget)?, &mut scratch.key, budget)?;
        let is_met = |id: &u64| met.binary_search_by_key(id, |it| it.id).is_ok();
        for candidate in met.iter().flat_map(|it| it.candidates.iter()) {
            let count = candidate.needs.iter().take_while(|id| is_met(id)).count();
            budget.spend(1 + count)?;
            if count == candidate.needs.len() {
                out.push(candidate.target);
            }
        }
        Ok(())
    }

    /// Panics when the index does not hold this many bindings, or holds anything without one.
    pub(crate) fn assert_invariants(&self, bindings: usize) {
        assert_eq!(self.len, bindings, "bindings in the index of headers");
        let is_empty = self.conditions.is_empty() && self.unconditional.is_empty();
        assert!(bindings > 0 || is_empty, "conditions without a binding");
        let mut all = self.conditions.values();
        let is_counted = all.all(|it| it.candidates.total() <= it.uses);
        assert!(is_counted, "a condition lists a removed binding");
    }

    /// The conditions that these headers meet, ordered by id.
    fn conditions_met(
        &self,
        headers: Table<'_>,
        key: &mut Vec<u8>,
        budget: &mut Budget,
    ) -> Result<Vec<&Condition>, Exhausted> {
        let mut known = Vec::new();
        for header in headers.iter().map_while(Result::ok) {
            write_key(key, header.key.as_bytes(), &Value::Void);
            budget.spend_on(key)?;
            known.extend(self.conditions.get(key.as_slice()).map(|it| (it, header)));
        }
        // Among duplicate header names the first wins.
        budget.spend(known.len())?;
        known.sort_by_key(|(present, _)| present.id);
        known.dedup_by_key(|(present, _)| present.id);
        let mut met = Vec::with_capacity(2 * known.len());
        for (present, header) in known {
            met.push(present);
            if let Value::Table(_) | Value::Array(_) = header.value {
                // Each of its entries is rewritten, and an entry can be as short as one byte.
                budget.spend(header.raw.len())?;
            }
            if header.value != Value::Void {
                budget.spend_on(header.raw)?;
                write_key(key, header.key.as_bytes(), &header.value);
                met.extend(self.conditions.get(key.as_slice()));
            }
        }
        if key.capacity() > args::BYTES_MAX {
            *key = Vec::new();
        }
        met.sort_unstable_by_key(|it| it.id);
        Ok(met)
    }

    /// The keys of a rule's conditions, and what is listed under them.
    fn candidate(&self, rule: &Rule<'_>, target: Target) -> (Vec<Box<[u8]>>, Candidate) {
        let keys = rule.conditions().map(|(name, value)| key_of(name, &value));
        let keys: Vec<_> = keys.collect();
        let needed = keys.iter().filter(|_| rule.mode == Mode::All);
        let needs = needed.filter_map(|key| self.conditions.get(key));
        let needs = needs.map(|condition| condition.id).collect();
        (keys, Candidate { target, needs })
    }
}

/// The keys of a rule's conditions, and of the presence of each header that they name.
fn used_keys(rule: &Rule<'_>) -> impl Iterator<Item = Box<[u8]>> {
    let conditions = rule.conditions();
    conditions.flat_map(|(name, value)| [key_of(name, &Value::Void), key_of(name, &value)])
}

fn key_of(name: &[u8], value: &Value<'_>) -> Box<[u8]> {
    let mut key = Vec::new();
    write_key(&mut key, name, value);
    key.into()
}

/// Replaces `key` with a condition's key; a void value tests presence only.
fn write_key(key: &mut Vec<u8>, name: &[u8], value: &Value<'_>) {
    key.clear();
    // RabbitMQ compares bytes and text without their types.
    if let Value::Bytes(bytes) = value {
        return args::write_normal_entry(key, name, &Value::LongString(*bytes));
    }
    args::write_normal_entry(key, name, value);
}
