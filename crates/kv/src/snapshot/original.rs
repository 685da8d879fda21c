//! What a snapshot needs of a key that changes before it is written.

use core::ops::RangeInclusive;
use std::collections::BTreeSet;

use super::slice::{ALL_POSITIONS, head};
use crate::body::{Body, Key};
use crate::change::Change;
use crate::datum::Datum;

/// Memory overhead per saved element: its undo step and its share of a tree node.
const ELEMENT_BYTES: usize = size_of::<Undo>() + 40;

#[derive(Debug)]
pub(super) struct Original {
    /// The changes that create the key without its elements.
    pub(super) head: Vec<Change>,
    /// A list had no items outside these positions, so later pushes need no undo step.
    pub(super) positions: RangeInclusive<i64>,
    /// Oldest first. Applied in reverse, the steps restore the elements.
    pub(super) undo: Vec<Undo>,
    /// The fields, members or positions that have a step. Only their first change needs one.
    saved: BTreeSet<Box<[u8]>>,
    /// Only grows.
    bytes: usize,
}

#[derive(Debug)]
pub(super) enum Undo {
    Change(Change),
    /// What a deletion or a trim has removed.
    Elements(Body),
}

impl Original {
    pub(super) fn of(key: &Key) -> Self {
        let (mut positions, mut bytes) = (ALL_POSITIONS, key.memory_bytes());
        if let Body::List(list) = &key.body {
            let (low, high) = list.bounds();
            positions = low.saturating_add(1)..=high.saturating_sub(1);
        }
        if !matches!(key.body, Body::Value(_)) {
            bytes -= key.body.memory_bytes();
        }
        Self {
            head: head(key).collect(),
            positions,
            undo: Vec::new(),
            saved: BTreeSet::new(),
            bytes: bytes + size_of::<Self>(),
        }
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Saves the elements that `change` is about to replace. Returns the added bytes.
    pub(super) fn save_elements(&mut self, body: &Body, change: &Change) -> usize {
        let before = self.bytes;
        match (body, change) {
            (Body::Map(map), Change::Field { field, .. } | Change::FieldRemoved { field }) => {
                let (name, old) = (field.clone(), map.fields().get(field));
                self.save(field.as_bytes(), old, || match old.cloned() {
                    Some(datum) => Change::Field { field: name, datum },
                    None => Change::FieldRemoved { field: name },
                });
            }
            (Body::List(list), Change::Items { first, items }) => {
                for position in (*first..=i64::MAX).take(items.len()) {
                    self.save_item(position, list.get(position));
                }
            }
            (Body::List(list), Change::ItemRemoved { position }) => {
                self.save_item(*position, list.get(*position));
            }
            (Body::Set(set), Change::Members { members } | Change::MembersRemoved { members }) => {
                for member in members {
                    let members = vec![member.clone()];
                    self.save(member, None, || match set.members().contains(member) {
                        true => Change::Members { members },
                        false => Change::MembersRemoved { members },
                    });
                }
            }
            (
                Body::Ranking(all),
                Change::Score { member, .. } | Change::ScoreRemoved { member },
            ) => {
                self.save(member, None, || match (all.score(member), member.clone()) {
                    (Some(score), member) => Change::Score { member, score },
                    (None, member) => Change::ScoreRemoved { member },
                });
            }
            _ => {}
        }
        self.bytes - before
    }

    /// Whether removed elements may include original ones.
    pub(super) fn needs(&self, removed: &Body) -> bool {
        match removed {
            Body::Value(_) | Body::Blob(_) | Body::Counter(_) | Body::Lock { .. } => false,
            Body::Map(_) | Body::Set(_) | Body::Ranking(_) => true,
            Body::List(list) => {
                let first = list.from(*self.positions.start()).next();
                first.is_some_and(|(position, _)| self.positions.contains(position))
            }
        }
    }

    /// Returns the added bytes.
    pub(super) fn keep(&mut self, removed: Body) -> usize {
        let bytes = ELEMENT_BYTES + removed.memory_bytes();
        self.undo.push(Undo::Elements(removed));
        self.bytes += bytes;
        bytes
    }

    /// Removes the newest step, and returns its elements if it has any.
    pub(super) fn pop(&mut self) -> Option<Body> {
        // The set is freed step by step, because it can be large.
        self.saved.pop_last();
        match self.undo.pop()? {
            Undo::Change(_) => None,
            Undo::Elements(body) => Some(body),
        }
    }

    fn save_item(&mut self, position: i64, old: Option<&Datum>) {
        if self.positions.contains(&position) {
            self.save(&position.to_be_bytes(), old, || match old {
                Some(item) => Change::Items {
                    first: position,
                    items: vec![item.clone()],
                },
                None => Change::ItemRemoved { position },
            });
        }
    }

    fn save(&mut self, element: &[u8], old: Option<&Datum>, undo: impl FnOnce() -> Change) {
        if self.saved.insert(element.into()) {
            self.undo.push(Undo::Change(undo()));
            self.bytes += ELEMENT_BYTES + 2 * element.len() + old.map_or(0, Datum::memory_bytes);
        }
    }
}
