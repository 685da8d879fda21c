//! Storage of one virtual host's keys. Changes are applied here, both live and during replay.

use core::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use ahash::RandomState;
use tanda_base::Lsn;
use tanda_base::collections::IncrementalTable;

use crate::blob::{self, Blob};
use crate::body::{Body, Key, NEVER};
use crate::change::{Change, Counters};
use crate::datum::{Datum, KeyType};
use crate::id_map::IdMap;
use crate::snapshot::{Progress, Slice, Snapshot};
use crate::typed::Namespace;

/// Deleted collections larger than this are freed incrementally.
const INLINE_DROP_MAX: usize = 1_000;

#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) keys: IdMap<Key>,
    pub(crate) counters: Counters,
    /// Like [`Counters::version`], for the keys that are not values.
    pub(crate) retired_version: u64,
    /// Name hashes with ids, so that growing the table reads no names. Empty during recovery, when
    /// two keys may briefly share a name.
    index: IncrementalTable<(u64, u64)>,
    /// Caches the last lookup, since a command looks up its key several times.
    last_found: Cell<Option<u64>>,
    /// Expiry times with key ids.
    timers: BTreeSet<(u64, u64)>,
    /// The ids of the keys that have the chunks of blobs.
    chunk_maps: BTreeSet<u64>,
    is_live: bool,
    hasher: RandomState,
    bytes: usize,
    /// Deleted collections awaiting incremental cleanup, with their sizes.
    garbage: Vec<(usize, Body)>,
    snapshot: Option<Box<Snapshot>>,
}

impl Store {
    pub(crate) fn new(hasher: &RandomState) -> Self {
        Self {
            keys: IdMap::new(),
            counters: Counters::default(),
            retired_version: 0,
            index: IncrementalTable::new(),
            last_found: Cell::new(None),
            timers: BTreeSet::new(),
            chunk_maps: BTreeSet::new(),
            is_live: false,
            hasher: hasher.clone(),
            bytes: 0,
            garbage: Vec::new(),
            snapshot: None,
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes + self.snapshot.as_ref().map_or(0, |it| it.memory_bytes())
    }

    pub(crate) fn begin_snapshot(&mut self) {
        self.snapshot = Some(Box::new(Snapshot::new(self.counters.id)));
    }

    pub(crate) fn is_partly_written(&self) -> bool {
        self.snapshot.as_ref().is_some_and(|it| it.has_begun())
    }

    /// Fills a slice of the snapshot. Returns true if no key is left.
    pub(crate) fn write_snapshot(&mut self, slice: &mut Slice<'_>) -> bool {
        let mut counters = Vec::new();
        // A read creates a keyspace without a record, so a replica does not have it.
        if self.counters != Counters::default() {
            let version = self.retired_version;
            counters.push(Change::Counters(self.counters));
            counters.extend((version > 0).then_some(Change::Version { version }));
        }
        while let Some(snapshot) = self.snapshot.as_mut().filter(|_| !slice.is_full()) {
            match snapshot.advance(&self.keys, &counters, slice) {
                Progress::Continues => {}
                Progress::Released(body) => self.defer_drop(body),
                Progress::Complete => self.snapshot = None,
            }
        }
        self.snapshot.is_none()
    }

    /// The number of keys, in which a blob counts once.
    pub(crate) fn count(&self) -> usize {
        self.keys.len() - self.chunk_maps.len()
    }

    /// The payload of a key that is a value.
    pub(crate) fn value(&self, key: &Key) -> Option<Datum> {
        if let Body::Value(datum) = &key.body {
            Some(datum.clone())
        } else if let Body::Blob(blob) = &key.body {
            blob.datum(&self.keys)
        } else {
            None
        }
    }

    /// The hidden key with the chunks of the key `id`, if that is a blob.
    pub(crate) fn chunks_of(&self, id: u64) -> Option<&Key> {
        let Body::Blob(blob) = &self.keys.get(id)?.body else {
            return None;
        };
        self.keys.get(blob.chunks_id)
    }

    pub(crate) fn find(&self, name: &str) -> Option<&Key> {
        self.find_in(Namespace::Keys, name)
    }

    pub(crate) fn find_in(&self, namespace: Namespace, name: &str) -> Option<&Key> {
        let is_it = |key: &&Key| &*key.name == name && key.namespace() == namespace;
        let named = |id: u64| self.keys.get(id).filter(is_it);
        if let Some(key) = self.last_found.get().and_then(named) {
            return Some(key);
        }
        let (hash, mut found) = (self.hasher.hash_one(name), None);
        let (_, id) = self.index.find(hash, |(other, id)| {
            found = (*other == hash).then(|| named(*id)).flatten();
            found.is_some()
        })?;
        self.last_found.set(Some(*id));
        found
    }

    pub(crate) fn first_expiry(&self) -> Option<(u64, u64)> {
        self.timers.first().copied()
    }

    /// Sets the position of the newest record that changed a key.
    pub(crate) fn set_written(&mut self, id: u64, at: Lsn) {
        if let Some(key) = self.keys.get_mut(id) {
            key.written = at;
        }
    }

    /// Removes empty collections, incomplete blobs, and all but the newest key of each name.
    /// Returns their ids, each with its name unless the key is internal.
    pub(crate) fn repair(&mut self) -> Vec<(u64, Option<Box<str>>)> {
        // An incomplete blob must not displace an older key with its name.
        let mut removed = self.remove_all(self.damaged_blobs());
        let mut newest = BTreeMap::new();
        let mut invalid = Vec::new();
        for (id, key) in self.keys.iter() {
            if key.is_void() {
                invalid.push(id);
            } else {
                invalid.extend(newest.insert((key.namespace(), &key.name), id));
            }
        }
        removed.extend(self.remove_all(invalid));
        removed.extend(self.remove_all(self.damaged_blobs()));
        removed
    }

    fn remove_all(&mut self, ids: Vec<u64>) -> Vec<(u64, Option<Box<str>>)> {
        let remove = |id| {
            let key = self
                .keys
                .get(id)
                .filter(|it| it.namespace() == Namespace::Keys);
            let name = key.map(|it| it.name.clone());
            self.remove(id);
            (id, name)
        };
        ids.into_iter().map(remove).collect()
    }

    fn damaged_blobs(&self) -> Vec<u64> {
        blob::damaged(&self.keys, self.chunk_maps.clone())
    }

    /// Ends recovery. Fails on what [`Self::repair`] removes, which an intact log never has.
    pub(crate) fn start(&mut self) -> Result<(), String> {
        self.is_live = true;
        if let Some(id) = self.damaged_blobs().first() {
            return Err(format!("key {id} is part of an incomplete blob"));
        }
        let ids: Vec<u64> = self.keys.iter().map(|(id, _)| id).collect();
        for id in ids {
            let Some(key) = self.keys.get(id) else {
                continue;
            };
            if let Some(other) = self.find_in(key.namespace(), &key.name) {
                let (name, other) = (&key.name, other.id);
                return Err(format!("keys {other} and {id} have the name {name:?}"));
            }
            if key.is_void() {
                return Err(format!("key {id}, {:?}, is empty", key.name));
            }
            self.add_to_index(id);
        }
        Ok(())
    }

    /// Adds a key to the index and timers.
    fn add_to_index(&mut self, id: u64) {
        let Some(key) = self.keys.get(id) else {
            return;
        };
        if !self.is_live {
            return;
        }
        if key.expires_at != NEVER {
            self.timers.insert((key.expires_at, id));
        }
        let hash = self.hasher.hash_one(&*key.name);
        self.index
            .insert_unique(hash, (hash, id), |(hash, _)| *hash);
    }

    /// Removes a key from the index and timers.
    fn remove_from_index(&mut self, id: u64) {
        let Some(key) = self.keys.get(id) else {
            return;
        };
        if !self.is_live {
            return;
        }
        self.timers.remove(&(key.expires_at, id));
        let hash = self.hasher.hash_one(&*key.name);
        self.index
            .remove(hash, |(_, other)| *other == id, |(hash, _)| *hash);
    }

    /// Applies one change. A change to a missing key or one of another type is ignored: a snapshot
    /// of an earlier release may be newer than the first records replayed after it.
    pub(crate) fn apply(&mut self, id: u64, change: Change) {
        if let Some(snapshot) = &mut self.snapshot {
            snapshot.before_change(id, &self.keys, &change);
        }
        match change {
            Change::Counters(counters) => self.counters.raise(counters),
            Change::Created {
                key_type,
                expires_at,
                name,
            } => self.create(id, key_type, expires_at, name),
            Change::Deleted => self.remove(id),
            Change::Renamed { name } => {
                self.remove_from_index(id);
                self.update(id, |key| key.name = name);
                self.add_to_index(id);
            }
            Change::Expires { expires_at } => {
                let before = self.keys.get(id).map(|key| key.expires_at);
                self.update(id, |key| key.expires_at = expires_at);
                if self.is_live
                    && let Some(before) = before
                {
                    self.timers.remove(&(before, id));
                    if expires_at != NEVER {
                        self.timers.insert((expires_at, id));
                    }
                }
            }
            Change::Version { version } if id == 0 => {
                self.retired_version = self.retired_version.max(version);
            }
            Change::Version { version } => {
                if let Some(key) = self.keys.get_mut(id) {
                    key.version = version;
                }
            }
            Change::Declared(it) => {
                match it.state.namespace() == Namespace::Chunks && self.keys.get(id).is_some() {
                    true => self.chunk_maps.insert(id),
                    false => self.chunk_maps.remove(&id),
                };
                self.update(id, |key| key.declaration = Some(it));
            }
            change @ Change::Value { version, .. } => self.update(id, |key| {
                key.version = version;
                apply_to(&mut key.body, change);
            }),
            change @ Change::Trimmed { .. } => self.trim(id, &change),
            change @ Change::Lock { token } => {
                self.counters.token = self.counters.token.max(token);
                self.update(id, |key| apply_to(&mut key.body, change));
            }
            change @ (Change::Counter { .. }
            | Change::Blob { .. }
            | Change::Field { .. }
            | Change::FieldRemoved { .. }
            | Change::Items { .. }
            | Change::ItemRemoved { .. }
            | Change::Bounds { .. }
            | Change::Members { .. }
            | Change::MembersRemoved { .. }
            | Change::Score { .. }
            | Change::ScoreRemoved { .. }) => {
                self.update(id, |key| apply_to(&mut key.body, change));
            }
        }
    }

    fn update(&mut self, id: u64, change: impl FnOnce(&mut Key)) {
        let Some(key) = self.keys.get_mut(id) else {
            return;
        };
        self.bytes -= key.memory_bytes();
        change(key);
        self.bytes += key.memory_bytes();
    }

    fn create(&mut self, id: u64, key_type: KeyType, expires_at: u64, name: Box<str>) {
        self.remove(id);
        self.counters.id = self.counters.id.max(id);
        let key = Key {
            id,
            name,
            expires_at,
            written: Lsn::ZERO,
            version: 1,
            declaration: None,
            body: Body::empty(key_type, &self.hasher),
        };
        self.bytes += key.memory_bytes();
        self.keys.insert(id, key);
        self.add_to_index(id);
    }

    fn remove(&mut self, id: u64) {
        self.remove_from_index(id);
        if let Some(key) = self.keys.remove(id) {
            self.bytes -= key.memory_bytes();
            self.chunk_maps.remove(&id);
            self.discard(id, key.body);
        }
    }

    fn trim(&mut self, id: u64, change: &Change) {
        let Change::Trimmed { low, high } = *change else {
            return;
        };
        let mut removed = None;
        self.update(id, |key| {
            if let Body::List(list) = &mut key.body {
                removed = Some(list.keep(low, high));
            }
        });
        if let Some(removed) = removed {
            self.discard(id, Body::List(Box::new(removed)));
        }
    }

    fn discard(&mut self, id: u64, removed: Body) {
        let unneeded = match &mut self.snapshot {
            Some(snapshot) => snapshot.keep(id, removed),
            None => Some(removed),
        };
        if let Some(body) = unneeded {
            self.defer_drop(body);
        }
    }

    fn defer_drop(&mut self, body: Body) {
        if body.len() > INLINE_DROP_MAX {
            let bytes = body.memory_bytes();
            self.bytes += bytes;
            self.garbage.push((bytes, body));
        }
    }

    pub(crate) const fn has_garbage(&self) -> bool {
        !self.garbage.is_empty()
    }

    /// Frees about `budget` elements of deleted collections.
    pub(crate) fn free_garbage(&mut self, budget: usize) {
        for _ in 0..budget {
            let Some((_, body)) = self.garbage.last_mut() else {
                return;
            };
            if !body.shrink()
                && let Some((bytes, _)) = self.garbage.pop()
            {
                self.bytes -= bytes;
            }
        }
    }

    pub(crate) fn assert_invariants(&self) {
        let keys = self.keys.iter().map(|(_, key)| key.memory_bytes());
        let garbage = self.garbage.iter().map(|(bytes, _)| *bytes);
        assert_eq!(
            keys.chain(garbage).sum::<usize>(),
            self.bytes,
            "bytes of keys"
        );
        for (id, key) in self.keys.iter() {
            assert_eq!(id, key.id);
            assert!(id <= self.counters.id, "key {id} is above the counter");
            key.body.assert_invariants();
            if !self.is_live {
                continue;
            }
            assert!(!key.is_void(), "{:?} is empty", key.name);
            let found = self.find_in(key.namespace(), &key.name).map(|key| key.id);
            assert_eq!(found, Some(id), "{:?}", key.name);
            let is_timed = self.timers.contains(&(key.expires_at, id));
            assert_eq!(is_timed, key.expires_at != NEVER, "{:?}", key.name);
        }
        if self.is_live {
            assert_eq!(self.index.len(), self.keys.len(), "keys in the index");
            assert!(self.damaged_blobs().is_empty(), "blobs and their chunks");
        }
        let timed = self.keys.iter().filter(|(_, key)| key.expires_at != NEVER);
        assert!(!self.is_live || timed.count() == self.timers.len());
    }
}

fn apply_to(body: &mut Body, change: Change) {
    match (body, change) {
        (body @ (Body::Value(_) | Body::Blob(_)), Change::Value { datum, .. }) => {
            *body = Body::Value(datum)
        }
        (body @ Body::Value(_), Change::Blob { chunks_id, size }) => {
            *body = Body::Blob(Box::new(Blob::new(chunks_id, size)));
        }
        (Body::Counter(counter), Change::Counter { value }) => *counter = value,
        (Body::Map(map), Change::Field { field, datum }) => map.set(field, datum),
        (Body::Map(map), Change::FieldRemoved { field }) => map.remove(&field),
        (Body::List(list), Change::Items { first, items }) => {
            for (position, item) in (first..=i64::MAX).zip(items) {
                list.put(position, item);
            }
        }
        (Body::List(list), Change::ItemRemoved { position }) => _ = list.take(position),
        (Body::List(list), Change::Bounds { low, high }) => list.widen(low, high),
        (Body::Set(set), Change::Members { members }) => {
            for member in members {
                set.add(member);
            }
        }
        (Body::Set(set), Change::MembersRemoved { members }) => {
            for member in members {
                set.remove(&member);
            }
        }
        (Body::Ranking(ranking), Change::Score { member, score }) => ranking.set(&member, score),
        (Body::Ranking(ranking), Change::ScoreRemoved { member }) => _ = ranking.remove(&member),
        (Body::Lock { token }, Change::Lock { token: t }) => *token = t,
        _ => {}
    }
}
