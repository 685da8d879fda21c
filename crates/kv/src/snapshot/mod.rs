//! Incremental snapshots that hold the keys exactly as they were when the snapshot began. A backup
//! has no log that could correct a newer key.
//!
//! A walk writes each key's present elements, and then the changes that undo what has happened to
//! them since the snapshot began. A write therefore costs one step for each element that it
//! changes, however large its key is.

mod original;
mod slice;

use std::collections::BTreeMap;

pub(crate) use self::slice::Slice;
use self::{
    original::{Original, Undo},
    slice::{ALL_POSITIONS, Position, head},
};
use crate::body::{Body, Key};
use crate::change::Change;
use crate::id_map::IdMap;

/// The snapshot in progress of one virtual host's keys.
#[derive(Debug)]
pub(crate) struct Snapshot {
    /// Changes to the keys up to this id no longer affect the snapshot.
    done: u64,
    /// Keys above this id were created after the snapshot began.
    end: u64,
    stage: Stage,
    /// The unwritten keys that have changed. `None` is a key that did not exist: a popped item that
    /// is put back recreates its list with the old id.
    originals: BTreeMap<u64, Option<Original>>,
    bytes: usize,
}

#[derive(Debug, Default)]
enum Stage {
    Counters,
    #[default]
    NextKey,
    /// The present elements of the key that follows `done`.
    Elements(Position),
    /// The undo steps of the key `done`, and the position within the last of them.
    Undo(Original, Position),
}

/// The result of [`Snapshot::advance`].
#[derive(Debug)]
pub(crate) enum Progress {
    Continues,
    /// The snapshot no longer needs these elements, which the caller frees.
    Released(Body),
    Complete,
}

impl Snapshot {
    pub(crate) const fn new(last_id: u64) -> Self {
        Self {
            done: 0,
            end: last_id,
            stage: Stage::Counters,
            originals: BTreeMap::new(),
            bytes: 0,
        }
    }

    pub(crate) const fn has_begun(&self) -> bool {
        !matches!(self.stage, Stage::Counters)
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Saves what a change is about to replace.
    pub(crate) fn before_change(&mut self, id: u64, keys: &IdMap<Key>, change: &Change) {
        if id <= self.done || id > self.end {
            return;
        }
        let key = keys.get(id);
        let original = self.originals.entry(id).or_insert_with(|| {
            let original = Original::of(key?);
            self.bytes += original.memory_bytes();
            Some(original)
        });
        if let (Some(original), Some(key)) = (original, key) {
            self.bytes += original.save_elements(&key.body, change);
        }
    }

    /// Keeps the elements that a deletion or a trim has removed, or returns them if the snapshot
    /// does not need them.
    pub(crate) fn keep(&mut self, id: u64, removed: Body) -> Option<Body> {
        let original = self.originals.get_mut(&id).and_then(Option::as_mut);
        let Some(original) = original.filter(|it| it.needs(&removed)) else {
            return Some(removed);
        };
        self.bytes += original.keep(removed);
        None
    }

    /// Writes the next part. Counters only grow, so their present values serve.
    pub(crate) fn advance(
        &mut self,
        keys: &IdMap<Key>,
        counters: &[Change],
        slice: &mut Slice<'_>,
    ) -> Progress {
        match core::mem::take(&mut self.stage) {
            Stage::Counters => counters.iter().for_each(|it| slice.put(0, it)),
            Stage::NextKey => return self.begin_key(keys, slice),
            Stage::Elements(from) => self.write_elements(keys, &from, slice),
            Stage::Undo(original, from) => return self.undo(original, &from, slice),
        }
        Progress::Continues
    }

    fn begin_key(&mut self, keys: &IdMap<Key>, slice: &mut Slice<'_>) -> Progress {
        let present = keys.range(self.done.saturating_add(1)..).next();
        let changed = self.originals.keys().next().copied();
        let ids = present.map(|(id, _)| id).into_iter().chain(changed);
        let Some(id) = ids.filter(|id| *id > self.done && *id <= self.end).min() else {
            return Progress::Complete;
        };
        match (self.originals.get(&id), present) {
            (Some(Some(original)), _) => original.head.iter().for_each(|it| slice.put(id, it)),
            (None, Some((_, key))) => head(key).for_each(|it| slice.put(id, &it)),
            (Some(None), _) | (None, None) => {
                self.originals.remove(&id);
                self.done = id;
                slice.spend(1);
                return Progress::Continues;
            }
        }
        self.done = id - 1;
        self.write_elements(keys, &Position::Start, slice);
        Progress::Continues
    }

    fn write_elements(&mut self, keys: &IdMap<Key>, from: &Position, slice: &mut Slice<'_>) {
        let id = self.done + 1;
        let original = self.originals.get(&id).and_then(Option::as_ref);
        let positions = original.map_or(&ALL_POSITIONS, |it| &it.positions);
        let key = keys.get(id);
        if let Some(next) = key.and_then(|it| slice.put_elements(id, &it.body, from, positions)) {
            self.stage = Stage::Elements(next);
            return;
        }
        self.done = id;
        if let Some(Some(original)) = self.originals.remove(&id) {
            self.stage = Stage::Undo(original, Position::Start);
        }
    }

    /// Writes the newest undo step, or a part of it.
    fn undo(&mut self, mut original: Original, from: &Position, slice: &mut Slice<'_>) -> Progress {
        let next = match original.undo.last() {
            Some(Undo::Change(change)) => {
                slice.put(self.done, change);
                None
            }
            Some(Undo::Elements(body)) => {
                slice.put_elements(self.done, body, from, &original.positions)
            }
            None => {
                self.bytes -= original.memory_bytes();
                return Progress::Continues;
            }
        };
        let written = next.is_none().then(|| original.pop()).flatten();
        self.stage = Stage::Undo(original, next.unwrap_or(Position::Start));
        written.map_or(Progress::Continues, Progress::Released)
    }
}
