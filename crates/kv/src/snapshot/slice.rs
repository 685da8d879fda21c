//! Encodes keys as the records of one slice of a snapshot.

use core::ops::{
    Bound::{Excluded, Unbounded},
    RangeInclusive,
};

use tanda_base::{Millis, VhostId};

use crate::body::{Body, Key};
use crate::change::Change;
use crate::keyspaces::begin_kv_record;
use crate::member::Member;
use crate::ranking::Ranking;

/// Target record size.
const RECORD_BYTES: usize = 256 << 10;
/// A change costs one unit of the slice budget, plus one per this many bytes.
const BYTES_PER_ENTRY: usize = 4 << 10;
pub(super) const ALL_POSITIONS: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// Progress within the elements of a key.
#[derive(Debug)]
pub(super) enum Position {
    Start,
    /// Fields after this one.
    Fields(Box<str>),
    /// Members after this one.
    Members(Member),
    /// Items from this position on.
    Items(i64),
    /// Members of a ranking from this node on.
    Nodes(usize),
}

pub(crate) struct Slice<'a> {
    record: Vec<u8>,
    now: Millis,
    vhost: VhostId,
    budget: usize,
    out: &'a mut Vec<Vec<u8>>,
}

impl<'a> Slice<'a> {
    pub(crate) fn new(
        now: Millis,
        vhost: VhostId,
        budget: usize,
        out: &'a mut Vec<Vec<u8>>,
    ) -> Self {
        Self {
            record: Vec::new(),
            now,
            vhost,
            budget: budget.max(1),
            out,
        }
    }

    pub(crate) const fn is_full(&self) -> bool {
        self.budget == 0
    }

    /// Returns the remaining budget.
    pub(crate) fn finish(self) -> usize {
        if !self.record.is_empty() {
            self.out.push(self.record);
        }
        self.budget
    }

    pub(super) fn put(&mut self, id: u64, change: &Change) {
        if self.record.is_empty() {
            begin_kv_record(&mut self.record, self.now, self.vhost);
        }
        let before = self.record.len();
        change.encode(id, &mut self.record);
        self.spend(1 + (self.record.len() - before) / BYTES_PER_ENTRY);
        if self.record.len() >= RECORD_BYTES {
            self.out.push(core::mem::take(&mut self.record));
        }
    }

    pub(super) const fn spend(&mut self, cost: usize) {
        self.budget = self.budget.saturating_sub(cost);
    }

    /// Writes more elements of a key, and of a list only those at `positions`. Returns `None` after
    /// the last.
    pub(super) fn put_elements(
        &mut self,
        id: u64,
        body: &Body,
        from: &Position,
        positions: &RangeInclusive<i64>,
    ) -> Option<Position> {
        match body {
            Body::Value(_) | Body::Blob(_) | Body::Counter(_) | Body::Lock { .. } => {}
            Body::Map(map) => {
                let mut after = Unbounded;
                if let Position::Fields(field) = from {
                    after = Excluded(&**field);
                }
                for (name, datum) in map.fields().range::<str, _>((after, Unbounded)) {
                    let (field, datum) = (name.clone(), datum.clone());
                    self.put(id, &Change::Field { field, datum });
                    if self.is_full() {
                        return Some(Position::Fields(name.clone()));
                    }
                }
            }
            Body::Set(set) => {
                let mut after = Unbounded;
                if let Position::Members(member) = from {
                    after = Excluded(&**member);
                }
                for member in set.members().range::<[u8], _>((after, Unbounded)) {
                    let members = vec![member.clone()];
                    self.put(id, &Change::Members { members });
                    if self.is_full() {
                        return Some(Position::Members(member.clone()));
                    }
                }
            }
            Body::List(list) => {
                let mut start = *positions.start();
                if let Position::Items(position) = from {
                    start = *position;
                }
                for (first, item) in list.from(start).take_while(|it| it.0 <= *positions.end()) {
                    let (first, items) = (*first, vec![item.clone()]);
                    self.put(id, &Change::Items { first, items });
                    if self.is_full() {
                        return first.checked_add(1).map(Position::Items);
                    }
                }
            }
            Body::Ranking(ranking) => return self.put_scores(id, ranking, from),
        }
        None
    }

    fn put_scores(&mut self, id: u64, ranking: &Ranking, from: &Position) -> Option<Position> {
        let mut number = 0;
        if let Position::Nodes(next) = from {
            number = *next;
        }
        while let Some(node) = ranking.node(number) {
            match node.map(|(member, score)| (member.into(), score)) {
                Some((member, score)) => self.put(id, &Change::Score { member, score }),
                None => self.spend(1),
            }
            number += 1;
            if self.is_full() {
                return Some(Position::Nodes(number));
            }
        }
        None
    }
}

/// The changes that create a key without its elements.
pub(super) fn head(key: &Key) -> impl Iterator<Item = Change> {
    let created = Change::Created {
        key_type: key.body.storage(),
        expires_at: key.expires_at,
        name: key.name.clone(),
    };
    let version = key.version;
    let has_own_version = version > 1 && !matches!(key.body, Body::Value(_));
    let body = match &key.body {
        Body::Value(datum) => Some(Change::Value {
            version,
            datum: datum.clone(),
        }),
        Body::Blob(blob) => Some(Change::Blob {
            chunks_id: blob.chunks_id,
            size: blob.size,
        }),
        Body::Counter(value) => Some(Change::Counter { value: *value }),
        Body::Lock { token } => Some(Change::Lock { token: *token }),
        Body::List(list) => {
            let (low, high) = list.bounds();
            Some(Change::Bounds { low, high })
        }
        Body::Map(_) | Body::Set(_) | Body::Ranking(_) => None,
    };
    let declared = key.declaration.clone().map(Change::Declared);
    let version = has_own_version.then_some(Change::Version { version });
    [Some(created), declared, version, body]
        .into_iter()
        .flatten()
}
