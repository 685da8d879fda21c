//! The compiled policies of one virtual host, and the choice of those that match an object.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use tanda_model::manage::policy::{PolicyEntry, QueueTypes, SCOPE_PARAMETERS_MAX};
use tanda_model::parameter::definition::{Definition, is_within_cap};
use tanda_model::parameter::pattern::Pattern;
use tanda_model::policy::arguments::refused;
use tanda_model::settings::{PolicyValues, QueueType, Setting};
use tanda_model::{AppliedPolicy, ApplyTo, PolicyKind, TopologyError};

use crate::record::queue::DEAD_LETTER_SUFFIX;

/// Backtracking patterns per virtual host. Every new queue is matched against all of them.
const BACKTRACKING_MAX: usize = 16;
/// The cost of matching a backtracking pattern, where a linear one costs 1.
const BACKTRACKING_COST: usize = 64;
/// Merged definitions that are kept for reuse.
const MERGED_MAX: usize = 1024;

/// The type of the object to match.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Object {
    Queue(QueueType),
    DeadLetterQueue,
    Exchange,
}

impl Object {
    pub(crate) const fn queue(queue_type: QueueType, is_dead_letter_queue: bool) -> Self {
        if is_dead_letter_queue {
            Self::DeadLetterQueue
        } else {
            Self::Queue(queue_type)
        }
    }
}

/// The policy and the operator policy of an object; at least one exists.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Matched {
    names: Names,
    /// Both definitions merged, and their keys.
    table: Bytes,
    pub(crate) keys: Vec<&'static str>,
    pub(crate) values: PolicyValues,
    pub(crate) alternate_exchange: Option<String>,
}

type Names = [Option<Arc<str>>; 2];

/// Everything that a [`Matched`] depends on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct MatchKey {
    names: Names,
    object: Object,
    /// For each policy of a dead-letter queue, whether its pattern matches the source queue too.
    match_source: [bool; 2],
}

/// These would delete dead letters, so a pattern that was written for the source does not set them.
const DELETING: [Setting; 4] = [
    Setting::MessageTtl,
    Setting::MaxLength,
    Setting::MaxLengthBytes,
    Setting::DeliveryLimit,
];

impl Matched {
    fn new(key: MatchKey, found: [Option<&Compiled>; 2], vhost: &str) -> Self {
        let none = Definition::default();
        let [policy, operator] = found.map(|it| it.map_or(&none, |it| &it.definition));
        let mut merged = PolicyValues {
            ordering: PolicyValues::ordering_of(&policy.values),
            ..PolicyValues::default()
        };
        let policies = found.into_iter().zip(key.match_source);
        for (it, matches_source) in policies.filter_map(|(it, flag)| Some((it?, flag))) {
            let applies = |setting| {
                it.reaches(setting, key.object) && !(matches_source && DELETING.contains(&setting))
            };
            for (setting, value) in it.definition.values.iter().filter(|it| applies(it.0)) {
                let earlier = merged.values.get(setting);
                if !earlier.is_some_and(|it| {
                    is_within_cap(setting.name(), &it.to_amqp(), &value.to_amqp())
                }) {
                    merged.values.set(setting, Some(value.clone()));
                    merged
                        .of_operator
                        .extend((it.kind == PolicyKind::Operator).then_some(setting));
                }
            }
        }
        merged.throttles = merged
            .values
            .get(Setting::Throttles)
            .map(|it| it.to_throttles())
            .unwrap_or_default();
        // Even with broker-wide names, a policy must not limit another virtual host's queues.
        for throttle in merged.throttles.iter_mut().filter(|_| vhost != "/") {
            throttle.name = format!("{}@{vhost}", throttle.name);
        }
        let cap = operator.values.get(Setting::MaxInFlightPerKey);
        merged.key_in_flight_cap = cap.and_then(|it| it.as_integer()?.try_into().ok());
        let (table, keys) = policy.capped_by(operator);
        Self {
            names: key.names,
            table,
            keys,
            values: merged,
            alternate_exchange: policy.alternate_exchange.clone(),
        }
    }

    pub(crate) fn describe(&self, without_effect: &[&str]) -> AppliedPolicy {
        let [policy, operator_policy] = self.names.clone();
        AppliedPolicy {
            policy,
            operator_policy,
            definition: self.table.clone(),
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
    is_for_fila: bool,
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
            is_for_fila: policy.apply_to == ApplyTo::FilaQueues,
            pattern,
            definition,
        })
    }

    const fn reaches(&self, setting: Setting, object: Object) -> bool {
        self.is_for_fila || matches!(object, Object::Queue(it) if setting.spec().reach.includes(it))
    }

    const fn applies_to(&self, object: Object) -> bool {
        match object {
            Object::Queue(it) => {
                self.queue_types.contains(it.kind())
                    && (!self.is_for_fila || matches!(it, QueueType::Fila))
            }
            Object::DeadLetterQueue => self.is_for_fila && self.queue_types.classic,
            Object::Exchange => self.selects_exchanges,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct PolicySet {
    /// By falling priority, then by name.
    policies: Vec<Compiled>,
    /// Shared by all objects that match the same policies.
    merged: BTreeMap<MatchKey, Arc<Matched>>,
}

impl PolicySet {
    pub(super) const fn len(&self) -> usize {
        self.policies.len()
    }

    pub(crate) fn sets_alternate(&self) -> bool {
        self.policies
            .iter()
            .any(|it| it.definition.alternate_exchange.is_some())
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
        if names == [None, None] {
            return None;
        }
        let source = name
            .strip_suffix(DEAD_LETTER_SUFFIX)
            .filter(|_| object == Object::DeadLetterQueue);
        let match_source = found.map(|it| {
            it.zip(source)
                .is_some_and(|(it, name)| it.pattern.matches(name))
        });
        let key = MatchKey {
            names,
            object,
            match_source,
        };
        if let Some(known) = self.merged.get(&key) {
            return Some(Arc::clone(known));
        }
        let matched = Arc::new(Matched::new(key.clone(), found, vhost));
        if self.merged.len() >= MERGED_MAX {
            self.merged.clear();
        }
        self.merged.insert(key, Arc::clone(&matched));
        Some(matched)
    }
}
