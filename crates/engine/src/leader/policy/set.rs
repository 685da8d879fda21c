//! The compiled policies of one virtual host, and the choice of those that match an object.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::api::parameter::definition::Definition;
use crate::api::parameter::pattern::Pattern;
use crate::{AppliedPolicy, ApplyTo, Policy, PolicyKind, QueueKind};

/// Backtracking patterns per virtual host. Every new queue is matched against all of them.
pub(super) const BACKTRACKING_MAX: usize = 16;
/// The cost of matching a backtracking pattern, where a linear one costs 1.
const BACKTRACKING_COST: usize = 64;
/// Merged definitions that are kept for reuse.
const MERGED_MAX: usize = 1024;

/// As in RabbitMQ, a policy with one of these keys is meant for streams and matches no queue.
const STREAM_KEYS: [&str; 3] = [
    "max-age",
    "stream-max-segment-size-bytes",
    "stream-filter-size-bytes",
];

/// The type of the object to match.
#[derive(Clone, Copy, Debug)]
pub(super) enum Object {
    Queue(QueueKind),
    Exchange,
}

/// The policy and the operator policy of an object; at least one exists.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Matched {
    names: Names,
    pub(super) definition: Definition,
}

type Names = [Option<Arc<str>>; 2];

impl Matched {
    pub(super) fn describe(&self, without_effect: &[&str]) -> AppliedPolicy {
        let [policy, operator_policy] = self.names.clone();
        AppliedPolicy {
            policy,
            operator_policy,
            definition: self.definition.table.clone(),
            pending: Vec::new(),
            without_effect: without_effect.iter().map(|&key| key.to_owned()).collect(),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Compiled {
    kind: PolicyKind,
    name: Arc<str>,
    priority: i64,
    apply_to: ApplyTo,
    pattern: Pattern,
    definition: Definition,
}

impl Compiled {
    pub(super) fn new(kind: PolicyKind, policy: &Policy) -> Result<Self, crate::TopologyError> {
        let (pattern, definition) = policy.compile(kind)?;
        Ok(Self {
            kind,
            name: policy.name.as_str().into(),
            priority: policy.priority,
            apply_to: policy.apply_to,
            pattern,
            definition,
        })
    }

    fn applies_to(&self, object: Object) -> bool {
        let Object::Queue(kind) = object else {
            let is_selected = matches!(self.apply_to, ApplyTo::All | ApplyTo::Exchanges);
            return is_selected && self.kind == PolicyKind::Regular;
        };
        let is_selected = match self.apply_to {
            ApplyTo::All | ApplyTo::Queues => true,
            ApplyTo::ClassicQueues => kind == QueueKind::Classic,
            ApplyTo::QuorumQueues => kind == QueueKind::Quorum,
            ApplyTo::Exchanges | ApplyTo::Streams => false,
        };
        is_selected && !STREAM_KEYS.iter().any(|key| self.definition.has(key))
    }
}

#[derive(Debug, Default)]
pub(super) struct PolicySet {
    /// By falling priority, then by name.
    policies: Vec<Compiled>,
    /// Shared by all objects that match the same policies.
    merged: BTreeMap<Names, Arc<Matched>>,
}

impl PolicySet {
    pub(super) const fn len(&self) -> usize {
        self.policies.len()
    }

    /// Whether the limit on backtracking patterns allows this policy.
    pub(super) fn has_room_for(&self, new: &Compiled) -> bool {
        let others = self.policies.iter();
        let others = others.filter(|it| (it.kind, &it.name) != (new.kind, &new.name));
        !new.pattern.backtracks
            || others.filter(|it| it.pattern.backtracks).count() < BACKTRACKING_MAX
    }

    pub(super) fn insert(&mut self, new: Compiled) {
        self.remove(new.kind, &new.name);
        let precedes = |it: &Compiled| (new.priority, &it.name) < (it.priority, &new.name);
        self.policies
            .insert(self.policies.partition_point(precedes), new);
    }

    pub(super) fn remove(&mut self, kind: PolicyKind, name: &str) {
        self.policies
            .retain(|it| it.kind != kind || &*it.name != name);
        self.merged.clear();
    }

    /// The policies of an object in `vhost`. Adds the cost of the patterns that it tried to `work`.
    pub(super) fn find(
        &mut self,
        vhost: &str,
        object: Object,
        name: &str,
        work: &mut usize,
    ) -> Option<Arc<Matched>> {
        let found = [PolicyKind::Regular, PolicyKind::Operator].map(|kind| {
            let candidates = self.policies.iter();
            let mut candidates = candidates.filter(|it| it.kind == kind && it.applies_to(object));
            candidates.find(|it| {
                *work += if it.pattern.backtracks {
                    BACKTRACKING_COST
                } else {
                    1
                };
                it.pattern.matches(name)
            })
        });
        let names = found.map(|it| it.map(|it| Arc::clone(&it.name)));
        if let Some(known) = self.merged.get(&names) {
            return Some(Arc::clone(known));
        }
        let mut definition = match found {
            [None, None] => return None,
            [Some(only), None] | [None, Some(only)] => only.definition.clone(),
            [Some(policy), Some(operator)] => policy.definition.capped_by(&operator.definition),
        };
        // Throttle names are broker-wide, but one tenant's policy must not limit another's queues.
        if vhost != "/" {
            for throttle in &mut definition.throttles {
                throttle.name = format!("{}@{vhost}", throttle.name);
            }
        }
        let matched = Arc::new(Matched { names, definition });
        if self.merged.len() >= MERGED_MAX {
            self.merged.clear();
        }
        self.merged
            .insert(matched.names.clone(), Arc::clone(&matched));
        Some(matched)
    }
}
