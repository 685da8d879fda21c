//! Incremental snapshots of the key-value store.
//!
//! A slice may be newer than the snapshot's position, because replay applies later changes again.
//! Keys created during the snapshot are replayed from the log.

use core::ops::Bound::{Excluded, Unbounded};

use tanda_base::{Millis, VhostId};

use crate::body::{Body, Key};
use crate::change::{Change, Counters};
use crate::keyspace::Keyspace;
use crate::keyspaces::{Keyspaces, begin_kv_record};
use crate::member::Member;
use crate::ranking::Ranking;

/// Target record size.
const RECORD_BYTES: usize = 256 << 10;
/// A change costs one unit of the slice budget, plus one per this many bytes.
const BYTES_PER_ENTRY: usize = 4 << 10;

/// Progress of a snapshot. The default is the beginning.
#[derive(Clone, Debug, Default)]
pub struct SnapshotCursor {
    /// The virtual host; `None` before the first one.
    vhost: Option<VhostId>,
    /// Keys up to this id are written.
    id: u64,
    /// Keys above this id were created after the snapshot began.
    end: u64,
    part: KeyProgress,
}

/// Progress within the key that follows `id`.
#[derive(Clone, Debug, Default)]
enum KeyProgress {
    #[default]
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

impl Keyspaces {
    /// Appends the records of about `budget` more keys and elements to `out`, and reduces `budget`
    /// accordingly. Returns the next cursor, or `None` when the snapshot is complete.
    #[must_use]
    pub fn snapshot(
        &self,
        now: Millis,
        mut cursor: SnapshotCursor,
        budget: &mut usize,
        out: &mut Vec<Vec<u8>>,
    ) -> Option<SnapshotCursor> {
        let vhost = match cursor.vhost {
            Some(vhost) => vhost,
            None => self.begin_vhost(&mut cursor, now, None, out)?,
        };
        let Some(space) = self.spaces.get(&vhost) else {
            // The virtual host was deleted, which the log records.
            self.begin_vhost(&mut cursor, now, Some(vhost), out)?;
            return Some(cursor);
        };
        let mut slice = Slice {
            record: Vec::new(),
            now,
            vhost,
            budget: (*budget).max(1),
            out,
        };
        while slice.budget > 0 {
            if !space.snapshot_key(&mut cursor, &mut slice) {
                *budget = slice.finish();
                self.begin_vhost(&mut cursor, now, Some(vhost), out)?;
                return Some(cursor);
            }
        }
        *budget = slice.finish();
        Some(cursor)
    }

    /// Advances to the next virtual host and writes its counters.
    fn begin_vhost(
        &self,
        cursor: &mut SnapshotCursor,
        now: Millis,
        after: Option<VhostId>,
        out: &mut Vec<Vec<u8>>,
    ) -> Option<VhostId> {
        let from = after.map_or(Unbounded, Excluded);
        let (vhost, space) = self.spaces.range((from, Unbounded)).next()?;
        let counters = space.store.counters;
        *cursor = SnapshotCursor {
            vhost: Some(*vhost),
            id: 0,
            end: counters.id,
            part: KeyProgress::Start,
        };
        // A read creates a keyspace without a record, so a replica does not have it.
        if counters != Counters::default() {
            let mut record = Vec::new();
            begin_kv_record(&mut record, now, *vhost);
            Change::Counters(counters).encode(0, &mut record);
            if let version @ 1.. = space.store.retired_version {
                Change::Version { version }.encode(0, &mut record);
            }
            out.push(record);
        }
        Some(*vhost)
    }
}

/// The records of one slice.
struct Slice<'a> {
    record: Vec<u8>,
    now: Millis,
    vhost: VhostId,
    budget: usize,
    out: &'a mut Vec<Vec<u8>>,
}

impl Slice<'_> {
    fn put(&mut self, id: u64, change: &Change) {
        if self.record.is_empty() {
            begin_kv_record(&mut self.record, self.now, self.vhost);
        }
        let before = self.record.len();
        change.encode(id, &mut self.record);
        let cost = 1 + (self.record.len() - before) / BYTES_PER_ENTRY;
        if self.record.len() >= RECORD_BYTES {
            self.out.push(core::mem::take(&mut self.record));
        }
        self.budget = self.budget.saturating_sub(cost);
    }

    fn finish(self) -> usize {
        if !self.record.is_empty() {
            self.out.push(self.record);
        }
        self.budget
    }
}

impl Keyspace {
    /// Writes the next key or a part of it. Returns false if none is left.
    fn snapshot_key(&self, cursor: &mut SnapshotCursor, slice: &mut Slice<'_>) -> bool {
        let next = cursor.id.saturating_add(1);
        let mut keys = self.store.keys.range(next..);
        let Some((id, key)) = keys.next().filter(|(id, _)| *id <= cursor.end) else {
            return false;
        };
        if id != next && !matches!(cursor.part, KeyProgress::Start) {
            // The partly written key was deleted.
            (cursor.id, cursor.part) = (id - 1, KeyProgress::Start);
            return true;
        }
        cursor.id = id - 1;
        if matches!(cursor.part, KeyProgress::Start) {
            snapshot_head(key, slice);
        }
        match snapshot_part(key, &cursor.part, slice) {
            Some(part) => cursor.part = part,
            None => (cursor.id, cursor.part) = (id, KeyProgress::Start),
        }
        true
    }
}

fn snapshot_head(key: &Key, slice: &mut Slice<'_>) {
    let created = Change::Created {
        key_type: key.body.storage(),
        expires_at: key.expires_at,
        name: key.name.clone(),
    };
    slice.put(key.id, &created);
    if let Some(declaration) = &key.declaration {
        slice.put(key.id, &Change::Declared(declaration.clone()));
    }
    let version = key.version;
    if version > 1 && !matches!(key.body, Body::Value(_)) {
        slice.put(key.id, &Change::Version { version });
    }
    let body = match &key.body {
        Body::Value(datum) => Change::Value {
            version,
            datum: datum.clone(),
        },
        Body::Blob(blob) => Change::Blob {
            chunks_id: blob.chunks_id,
            size: blob.size,
        },
        Body::Counter(value) => Change::Counter { value: *value },
        Body::Lock { token } => Change::Lock { token: *token },
        Body::List(list) => {
            let (low, high) = list.bounds();
            Change::Bounds { low, high }
        }
        Body::Map(_) | Body::Set(_) | Body::Ranking(_) => return,
    };
    slice.put(key.id, &body);
}

/// Writes more elements of a key; `None` when it is complete.
fn snapshot_part(key: &Key, part: &KeyProgress, slice: &mut Slice<'_>) -> Option<KeyProgress> {
    let id = key.id;
    match &key.body {
        Body::Value(_) | Body::Blob(_) | Body::Counter(_) | Body::Lock { .. } => {}
        Body::Map(map) => {
            let after = match part {
                KeyProgress::Fields(field) => Excluded(&**field),
                KeyProgress::Start
                | KeyProgress::Members(_)
                | KeyProgress::Items(_)
                | KeyProgress::Nodes(_) => Unbounded,
            };
            for (field, datum) in map.fields().range::<str, _>((after, Unbounded)) {
                let field = field.clone();
                let last = field.clone();
                let datum = datum.clone();
                slice.put(id, &Change::Field { field, datum });
                if slice.budget == 0 {
                    return Some(KeyProgress::Fields(last));
                }
            }
        }
        Body::Set(set) => {
            let after = match part {
                KeyProgress::Members(member) => Excluded(&**member),
                KeyProgress::Start
                | KeyProgress::Fields(_)
                | KeyProgress::Items(_)
                | KeyProgress::Nodes(_) => Unbounded,
            };
            for member in set.members().range::<[u8], _>((after, Unbounded)) {
                let members = vec![member.clone()];
                slice.put(id, &Change::Members { members });
                if slice.budget == 0 {
                    return Some(KeyProgress::Members(member.clone()));
                }
            }
        }
        Body::List(list) => {
            let from = match part {
                KeyProgress::Items(from) => *from,
                KeyProgress::Start
                | KeyProgress::Fields(_)
                | KeyProgress::Members(_)
                | KeyProgress::Nodes(_) => i64::MIN,
            };
            for (position, item) in list.from(from) {
                let items = vec![item.clone()];
                let first = *position;
                slice.put(id, &Change::Items { first, items });
                if slice.budget == 0 {
                    return Some(KeyProgress::Items(first.saturating_add(1)));
                }
            }
        }
        Body::Ranking(ranking) => return snapshot_ranking(id, ranking, part, slice),
    }
    None
}

fn snapshot_ranking(
    id: u64,
    ranking: &Ranking,
    part: &KeyProgress,
    slice: &mut Slice<'_>,
) -> Option<KeyProgress> {
    let from = match part {
        KeyProgress::Nodes(from) => *from,
        KeyProgress::Start
        | KeyProgress::Fields(_)
        | KeyProgress::Members(_)
        | KeyProgress::Items(_) => 0,
    };
    for number in from.. {
        let Some(node) = ranking.node(number) else {
            break;
        };
        if let Some((member, score)) = node {
            let member = member.into();
            slice.put(id, &Change::Score { member, score });
        } else {
            slice.budget = slice.budget.saturating_sub(1);
        }
        if slice.budget == 0 {
            return Some(KeyProgress::Nodes(number + 1));
        }
    }
    None
}
