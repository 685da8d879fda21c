//! One throttle of the registry: its key, its limits and its subscribers.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::cluster::throttle::{HistoryCursor, ThrottleId};
use tanda_model::ids::QueueIndex;
use tanda_model::{
    GroupId, KeyKind, KeyPart, Millis, ThrottleName, ThrottleSpec, ThrottleUnit, VhostId,
};

use super::groups::remote::RemoteDeclaration;
use super::rules::Rules;

/// The granularity of a throttle's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    /// No key: a queue's messages wait together.
    Queue,
    /// The fairness key: a lane's messages wait together.
    Lane,
    /// Headers or attributes: each message waits individually.
    Message,
}

/// Which group has a throttle's complete history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ownership {
    /// The meta group, or the only engine of a single node.
    Meta,
    /// In the meta group: this data group may have deliveries that only it knows.
    Delegated(GroupId),
    /// In a data group: the history has arrived up to here.
    Receiving(HistoryCursor),
    /// In a data group: it delivers without tokens.
    Owned { since: Millis },
}

impl Ownership {
    /// The meaning of an *owner* record.
    pub(crate) fn of(owner: GroupId) -> Self {
        if owner.is_meta() {
            Self::Meta
        } else {
            Self::Delegated(owner)
        }
    }
}

/// One throttle.
#[derive(Debug)]
pub(crate) struct Throttle {
    /// The [qualified name](ThrottleName).
    pub(crate) name: Arc<str>,
    pub(crate) vhost: Option<VhostId>,
    /// The throttles whose deliveries count here too ([`super::capacity`]).
    pub(crate) overlapping: Vec<u32>,
    pub(crate) key: Arc<[KeyPart]>,
    pub(crate) scope: Scope,
    /// Without a mark, the unit of the latest declaration. The queues of this group take
    /// precedence.
    pub(crate) counts: ThrottleUnit,
    /// Its records and calls have the mark of its unit, which those of earlier releases lack.
    pub(crate) is_marked: bool,
    /// Its virtual host has been deleted, so nothing can declare it again.
    pub(super) is_obsolete: bool,
    /// When a job last had to wait for the memory of a bucket.
    pub(crate) out_of_buckets_at: Option<Millis>,
    pub(crate) rules: Rules,
    /// Declaring subscribers per queue.
    pub(crate) queues: BTreeMap<QueueIndex, u32>,
    pub(crate) subscribers: u32,
    /// Only in the meta group.
    pub(crate) remote: BTreeMap<GroupId, RemoteDeclaration>,
    pub(crate) ownership: Ownership,
    pub(crate) buckets: u32,
}

impl Throttle {
    /// `key` can have a mark.
    pub(super) fn new(name: Arc<str>, key: &[KeyPart]) -> Self {
        let (key, unit) = ThrottleUnit::split(key);
        Self {
            vhost: ThrottleName::parse(&name).vhost,
            name,
            overlapping: Vec::new(),
            key: key.into(),
            scope: Scope::of(key),
            counts: unit.unwrap_or_default(),
            is_marked: unit.is_some(),
            is_obsolete: false,
            out_of_buckets_at: None,
            rules: Rules::default(),
            queues: BTreeMap::new(),
            subscribers: 0,
            remote: BTreeMap::new(),
            ownership: Ownership::Meta,
            buckets: 0,
        }
    }

    pub(super) fn mark(&self) -> Option<ThrottleUnit> {
        self.is_marked.then_some(self.counts)
    }

    /// The key as records and calls have it.
    pub(super) fn marked_key(&self) -> Vec<KeyPart> {
        ThrottleUnit::join(&self.key, self.mark())
    }

    /// Whether it has the key and the unit of a declaration.
    pub(super) fn agrees_with(&self, spec: &ThrottleSpec) -> bool {
        *self.key == *spec.key && self.counts == spec.counts
    }

    /// Whether two different throttles of one declared name count each other's deliveries.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.key == other.key
            && self.vhost.zip(other.vhost).is_none_or(|(a, b)| a == b)
            && self.mark().zip(other.mark()).is_none_or(|(a, b)| a == b)
    }

    /// Approximate memory, without the buckets.
    pub(super) fn memory_bytes(&self) -> usize {
        let key = self.key.iter().map(|it| size_of_val(it) + it.name.len());
        2 * size_of::<Self>() + self.name.len() + key.sum::<usize>()
    }

    pub(crate) fn declared_name(&self) -> &str {
        ThrottleName::parse(&self.name).name
    }

    pub(crate) fn is_declared(&self) -> bool {
        self.subscribers > 0 || !self.remote.is_empty()
    }

    pub(crate) fn counts_cost(&self) -> bool {
        self.counts == ThrottleUnit::Cost
    }

    /// Whether one tenant's job could take a whole window from another tenant.
    pub(crate) fn has_tenants_with_costs(&self) -> bool {
        self.counts_cost() && self.scope != Scope::Lane
    }

    pub(crate) fn id(&self) -> ThrottleId {
        ThrottleId {
            name: self.name.to_string(),
            key: self.marked_key(),
        }
    }

    /// In the meta group: whether this data group, and nothing else, needs the history.
    pub(crate) fn is_only_for(&self, group: GroupId) -> bool {
        self.remote.keys().eq([&group]) && self.subscribers == 0 && self.overlapping.is_empty()
    }

    pub(crate) const fn owner(&self) -> Option<GroupId> {
        if let Ownership::Delegated(group) = self.ownership {
            Some(group)
        } else {
            None
        }
    }

    pub(crate) const fn owned_since(&self) -> Option<Millis> {
        if let Ownership::Owned { since } = self.ownership {
            Some(since)
        } else {
            None
        }
    }
}

impl Scope {
    fn of(key: &[KeyPart]) -> Self {
        let by_lane = |part: &KeyPart| part.kind == KeyKind::FairnessKey && part.name.is_empty();
        if key.is_empty() {
            Self::Queue
        } else if key.iter().all(by_lane) {
            Self::Lane
        } else {
            Self::Message
        }
    }
}
