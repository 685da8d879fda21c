//! The compiled policies of one virtual host, and the choice of those that match an object.

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::parameter::definition::Definition;
use tanda_model::parameter::pattern::Pattern;
use tanda_model::policy::arguments::refused;

use crate::manage::policy::{PolicyEntry, QueueTypes, SCOPE_PARAMETERS_MAX};
use crate::{AppliedPolicy, PolicyKind, QueueKind, TopologyError};

/// Backtracking patterns per virtual host. Every new queue is matched against all of them.
const BACKTRACKING_MAX: usize = 16;
/// The cost of matching a backtracking pattern, where a linear one costs 1.
const BACKTRACKING_COST: usize = 64;
/// Merged definitions that are kept for reuse.
const MERGED_MAX: usize = 1024;

/// The type of the object to match.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Object {
    Queue(QueueKind),
    Exchange,
}

/// The policy and the operator policy of an object; at least one exists.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Matched {
    names: Names,
    pub(crate) definition: Definition,
}

type Names = [Option<Arc<str>>; 2];

impl Matched {
    pub(crate) fn describe(&self, without_effect: &[&str]) -> AppliedPolicy {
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
    queue_types: QueueTypes,
    selects_exchanges: bool,
    pattern: Pattern,
    definition: Definition,
}

impl Compiled {
    pub(super) fn new(entry: &PolicyEntry) -> Result<Self, TopologyError> {
        let (kind, policy) = (entry.kind, &entry.policy);
        let (pattern, definition) = policy.compile(kind)?;
        Ok(Self {
            kind,
            name: policy.name.as_str().into(),
            priority: policy.priority,
            queue_types: entry.reach(),
            selects_exchanges: policy.apply_to.selects_exchanges(kind),
            pattern,
            definition,
        })
    }

    const fn applies_to(&self, object: Object) -> bool {
        match object {
            Object::Queue(kind) => self.queue_types.contains(kind),
            Object::Exchange => self.selects_exchanges,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct PolicySet {
    /// By falling priority, then by name.
    policies: Vec<Compiled>,
    /// Shared by all objects that match the same policies.
    merged: BTreeMap<Names, Arc<Matched>>,
}

impl PolicySet {
    pub(super) const fn len(&self) -> usize {
        self.policies.len()
    }

    /// Compiles policies, and checks that the set has room for all of them together.
    pub(crate) fn prepare(&self, entries: &[PolicyEntry]) -> Result<Vec<Compiled>, TopologyError> {
        let count = entries.len();
        if count > SCOPE_PARAMETERS_MAX {
            return Err(refused(format!(
                "a virtual host may have {SCOPE_PARAMETERS_MAX} policies, not {count}; use fewer"
            )));
        }
        let new: Vec<_> = entries
            .iter()
            .map(Compiled::new)
            .collect::<Result<_, _>>()?;
        let mut backtracks = BTreeMap::new();
        for it in self.policies.iter().chain(&new) {
            backtracks.insert((it.kind, &it.name), it.pattern.backtracks);
        }
        if backtracks.values().filter(|it| **it).count() > BACKTRACKING_MAX
            && let Some((last, _)) = entries.iter().zip(&new).rfind(|it| it.1.pattern.backtracks)
        {
            let problem = format!(
                "a virtual host may have {BACKTRACKING_MAX} patterns with look-around, word \
                 boundaries or back-references; use a simpler pattern"
            );
            return Err(last.policy.invalid(last.kind, problem));
        }
        Ok(new)
    }

    pub(crate) fn insert(&mut self, new: Compiled) {
        self.remove(new.kind, &new.name);
        let precedes = |it: &Compiled| (new.priority, &it.name) < (it.priority, &new.name);
        self.policies
            .insert(self.policies.partition_point(precedes), new);
    }

    pub(crate) fn remove(&mut self, kind: PolicyKind, name: &str) {
        self.policies
            .retain(|it| it.kind != kind || &*it.name != name);
        self.merged.clear();
    }

    /// The policies of an object in `vhost`. Adds the cost of the patterns that it tried to `work`.
    pub(crate) fn find(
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
        // Even with broker-wide names, one tenant's policy must not limit another's queues.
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
