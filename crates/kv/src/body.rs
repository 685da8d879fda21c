//! A key-value entry and its typed value.

use std::collections::{BTreeMap, BTreeSet};

use ahash::RandomState;
use tanda_base::{Lsn, Millis};

use crate::blob::Blob;
use crate::datum::{Datum, DatumForm, KeyType};
use crate::list::List;
use crate::member::Member;
use crate::ranking::Ranking;
use crate::typed::{DataType, Declaration, Namespace, State};

/// The expiry time of a key without a TTL.
pub(crate) const NEVER: u64 = u64::MAX;
/// Memory overhead per field or member: its pointers and its share of a tree node.
const ENTRY: usize = 40;

/// A key's value.
#[derive(Debug)]
pub(crate) enum Body {
    Value(Datum),
    Blob(Box<Blob>),
    Counter(i64),
    Map(Box<Map>),
    List(Box<List>),
    Set(Box<Set>),
    Ranking(Box<Ranking>),
    Lock { token: u64 },
}

/// A map from field names to payloads.
#[derive(Debug, Default)]
pub(crate) struct Map {
    fields: BTreeMap<Box<str>, Datum>,
    bytes: usize,
}

/// A set of members.
#[derive(Debug, Default)]
pub(crate) struct Set {
    members: BTreeSet<Member>,
    bytes: usize,
}

/// A key-value entry.
#[derive(Debug)]
pub(crate) struct Key {
    /// Never reused.
    pub(crate) id: u64,
    pub(crate) name: Box<str>,
    /// Unix milliseconds, or [`NEVER`].
    pub(crate) expires_at: u64,
    /// The newest record that changed this key.
    pub(crate) written: Lsn,
    pub(crate) version: u64,
    /// Set if CREATE of the published dialect has created the key, which may then be empty.
    pub(crate) declaration: Option<Box<Declaration>>,
    pub(crate) body: Body,
}

impl Body {
    pub(crate) fn empty(key_type: KeyType, hasher: &RandomState) -> Self {
        match key_type {
            KeyType::Value => Self::Value(Datum::new(DatumForm::Json, b"null")),
            KeyType::Counter => Self::Counter(0),
            KeyType::Map => Self::Map(Box::default()),
            KeyType::List => Self::List(Box::new(List::new())),
            KeyType::Set => Self::Set(Box::default()),
            KeyType::Ranking => Self::Ranking(Box::new(Ranking::new(hasher))),
            KeyType::Lock => Self::Lock { token: 0 },
            KeyType::Other(it) => Self::empty(it.storage(), hasher),
        }
    }

    pub(crate) const fn storage(&self) -> KeyType {
        match self {
            Self::Value(_) | Self::Blob(_) => KeyType::Value,
            Self::Counter(_) => KeyType::Counter,
            Self::Map(_) => KeyType::Map,
            Self::List(_) => KeyType::List,
            Self::Set(_) => KeyType::Set,
            Self::Ranking(_) => KeyType::Ranking,
            Self::Lock { .. } => KeyType::Lock,
        }
    }

    /// Number of fields, items or members; 1 for scalars.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Value(_) | Self::Blob(_) | Self::Counter(_) | Self::Lock { .. } => 1,
            Self::Map(map) => map.fields.len(),
            Self::List(list) => list.len(),
            Self::Set(set) => set.members.len(),
            Self::Ranking(ranking) => ranking.len(),
        }
    }

    /// Approximate memory usage.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Self::Value(datum) => datum.memory_bytes(),
            Self::Blob(_) => size_of::<Blob>(),
            Self::Counter(_) | Self::Lock { .. } => 0,
            Self::Map(map) => map.bytes,
            Self::List(list) => list.memory_bytes(),
            Self::Set(set) => set.bytes,
            Self::Ranking(ranking) => ranking.memory_bytes(),
        }
    }

    /// Removes one element, for incremental cleanup. Returns false if there is none.
    pub(crate) fn shrink(&mut self) -> bool {
        match self {
            Self::Value(_) | Self::Blob(_) | Self::Counter(_) | Self::Lock { .. } => false,
            Self::Map(map) => map.fields.pop_last().is_some(),
            Self::List(list) => list.shrink(),
            Self::Set(set) => set.members.pop_last().is_some(),
            Self::Ranking(ranking) => ranking.shrink(),
        }
    }

    pub(crate) fn assert_invariants(&self) {
        match self {
            Self::Value(_) | Self::Blob(_) | Self::Counter(_) | Self::Lock { .. } => {}
            Self::Map(map) => {
                let bytes = map.fields.iter().map(|(name, it)| map_bytes(name, it));
                assert_eq!(bytes.sum::<usize>(), map.bytes, "bytes of fields");
            }
            Self::List(list) => list.assert_invariants(),
            Self::Set(set) => {
                let bytes = set.members.iter().map(|it| it.len() + ENTRY);
                assert_eq!(bytes.sum::<usize>(), set.bytes, "bytes of members");
            }
            Self::Ranking(ranking) => ranking.assert_invariants(),
        }
    }
}

fn map_bytes(field: &str, datum: &Datum) -> usize {
    field.len() + ENTRY + datum.memory_bytes()
}

impl Map {
    pub(crate) const fn fields(&self) -> &BTreeMap<Box<str>, Datum> {
        &self.fields
    }

    pub(crate) fn set(&mut self, field: Box<str>, datum: Datum) {
        self.remove(&field);
        self.bytes += map_bytes(&field, &datum);
        self.fields.insert(field, datum);
    }

    pub(crate) fn remove(&mut self, field: &str) {
        if let Some(datum) = self.fields.remove(field) {
            self.bytes -= map_bytes(field, &datum);
        }
    }
}

impl Set {
    pub(crate) const fn members(&self) -> &BTreeSet<Member> {
        &self.members
    }

    pub(crate) fn add(&mut self, member: Member) {
        let bytes = member.len() + ENTRY;
        if self.members.insert(member) {
            self.bytes += bytes;
        }
    }

    pub(crate) fn remove(&mut self, member: &[u8]) {
        if self.members.remove(member) {
            self.bytes -= member.len() + ENTRY;
        }
    }
}

impl Key {
    /// Approximate memory usage, including the key's share of the index.
    pub(crate) fn memory_bytes(&self) -> usize {
        // Hash, id, tag and a page slot.
        const INDEX: usize = 25;
        const TIMER: usize = 24;
        let timer = if self.expires_at == NEVER { 0 } else { TIMER };
        let declaration = self.declaration.as_ref().map_or(0, |it| it.memory_bytes());
        size_of::<Self>() + self.name.len() + INDEX + timer + declaration + self.body.memory_bytes()
    }

    pub(crate) fn key_type(&self) -> KeyType {
        let declared = self.declaration.as_ref().map(|it| it.data_type.key_type());
        declared.unwrap_or_else(|| self.body.storage())
    }

    /// The type in the published dialect.
    pub(crate) fn data_type(&self) -> DataType {
        match (&self.declaration, &self.body) {
            (Some(declaration), _) => declaration.data_type,
            (None, Body::Value(datum)) => datum.data_type(),
            (None, Body::Blob(_)) => DataType::BinaryString,
            (None, Body::Counter(_)) => DataType::AtomicCounter,
            (None, Body::Map(_)) => DataType::Hashmap,
            (None, Body::List(_)) => DataType::List,
            (None, Body::Set(_)) => DataType::Set,
            (None, Body::Ranking(_)) => DataType::SortedSet,
            (None, Body::Lock { .. }) => DataType::Lock,
        }
    }

    pub(crate) fn state(&self) -> &State {
        self.declaration
            .as_ref()
            .map_or(&State::None, |it| &it.state)
    }

    pub(crate) fn namespace(&self) -> Namespace {
        self.state().namespace()
    }

    /// Whether the key is an empty collection that must not stay.
    pub(crate) fn is_void(&self) -> bool {
        self.declaration.is_none() && self.body.len() == 0
    }

    pub(crate) const fn is_expired(&self, now: Millis) -> bool {
        self.expires_at <= now.0
    }
}
