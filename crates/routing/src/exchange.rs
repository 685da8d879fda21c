//! An exchange, its bindings and its routing index.

use core::ops::Bound::{Excluded, Included, Unbounded};
use std::collections::BTreeMap;
use std::sync::Arc;

use ahash::RandomState;
use tanda_base::collections::{IncrementalMap, ShrinkIfSparse};
use tanda_model::ids::ExchangeId;
use tanda_model::topology::binding::{Binding, Target};
use tanda_model::{ExchangeKind, TopologyError};
use tanda_wire::amqp::Table;

use crate::Declaration;
use crate::budget::{Budget, Exhausted};
use crate::consistent_hash::{HashIndex, mix};
use crate::header_index::{HeaderIndex, HeaderScratch};
use crate::headers::{MessageHeaders, Rule};
use crate::topic::{TopicScratch, TopicTree};

/// AMQP's limit for exchange names, virtual host names and binding keys.
pub const NAME_BYTES_MAX: usize = 255;

/// An exchange with its bindings.
#[derive(Debug)]
pub struct Exchange {
    /// The declared properties.
    pub declaration: Declaration,
    /// The alternate exchange, for unroutable messages.
    pub alternate: Option<Arc<str>>,
    /// Not replicated: the leader derives it from the policies, with the alternate that they set.
    pub policy: Option<Box<tanda_model::AppliedPolicy>>,
    /// The declared type, or for a delayed exchange the type that it wraps.
    pub routes_as: ExchangeKind,
    /// All bindings, each with whether it is durable.
    bindings: BTreeMap<Binding, bool>,
    routing_index: RoutingIndex,
}

/// The routing index. Except in `Headers` and `Hash`, bindings that differ only in their arguments
/// share one entry.
#[derive(Debug)]
enum RoutingIndex {
    Key(IncrementalMap<Box<str>, Vec<Target>>),
    /// For fanout and `x-local-random` exchanges.
    Everything(Vec<Target>),
    Pattern(Box<TopicTree<Target>>),
    Headers(Box<HeaderIndex>),
    Hash(Box<HashIndex>),
}

/// Buffers that searches of the indexes reuse.
#[derive(Debug, Default)]
pub(crate) struct IndexScratch {
    pub(crate) topic: TopicScratch,
    headers: HeaderScratch,
}

/// The parts of a message that routing uses.
pub(crate) struct Message<'a> {
    pub(crate) keys: &'a [&'a str],
    pub(crate) headers: &'a MessageHeaders<'a>,
    /// Differs between messages, and decides their route in an `x-local-random` exchange.
    pub(crate) nonce: u64,
}

impl Exchange {
    pub(crate) fn new(declaration: Declaration, hasher: &RandomState) -> Self {
        let args = Table::new(&declaration.args).unwrap_or_default();
        let routes_as = declaration
            .kind
            .routes_as(&declaration.args)
            .unwrap_or_default();
        let routing_index = match routes_as {
            ExchangeKind::Direct | ExchangeKind::Delayed => {
                RoutingIndex::Key(IncrementalMap::new(hasher.clone()))
            }
            ExchangeKind::Fanout | ExchangeKind::LocalRandom => {
                RoutingIndex::Everything(Vec::new())
            }
            ExchangeKind::Topic => RoutingIndex::Pattern(Box::new(TopicTree::new(hasher))),
            ExchangeKind::Headers => RoutingIndex::Headers(Box::new(HeaderIndex::new(hasher))),
            ExchangeKind::ConsistentHash => RoutingIndex::Hash(Box::new(HashIndex::new(args))),
        };
        let alternate = args.find(super::ALTERNATE.as_bytes()).ok().flatten();
        let alternate = alternate.as_ref().and_then(|name| name.as_long_string());
        let alternate = alternate.and_then(|name| core::str::from_utf8(name).ok());
        Self {
            alternate: alternate.map(Into::into),
            policy: None,
            declaration,
            routes_as,
            bindings: BTreeMap::new(),
            routing_index,
        }
    }

    /// The exchange's id.
    #[inline]
    pub const fn id(&self) -> ExchangeId {
        self.declaration.id
    }

    /// The number of bindings.
    #[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
    pub fn len(&self) -> usize {
        self.bindings.len()
    }

    /// All bindings, each with whether it is durable.
    pub fn bindings(&self) -> impl DoubleEndedIterator<Item = (&Binding, bool)> {
        self.bindings
            .iter()
            .map(|(binding, durable)| (binding, *durable))
    }

    pub(crate) fn bindings_after(
        &self,
        after: Option<&Binding>,
    ) -> impl Iterator<Item = (&Binding, bool)> {
        let from = after.map_or(Unbounded, Excluded);
        let bindings = self.bindings.range::<Binding, _>((from, Unbounded));
        bindings.map(|(binding, durable)| (binding, *durable))
    }

    /// The bindings to `target`, or to any destination, that follow `after`.
    pub fn bindings_to_after(
        &self,
        target: Option<Target>,
        after: Option<&Binding>,
    ) -> impl Iterator<Item = &Binding> + use<'_> {
        let first = target.map(Binding::first_to);
        let from = after.map_or_else(|| first.as_ref().map_or(Unbounded, Included), Excluded);
        let bindings = self.bindings.range::<Binding, _>((from, Unbounded));
        let bindings = bindings.map(|(binding, _)| binding);
        bindings.take_while(move |it| target.is_none_or(|target| target == it.target))
    }

    /// The bindings equivalent to `to`, each with whether it is durable.
    pub fn equivalents(&self, to: &Binding) -> impl Iterator<Item = (&Binding, bool)> {
        let from = self.bindings.range(to.first_equivalent()..);
        let equivalent = from.take_while(|(binding, _)| binding.is_equivalent(to));
        equivalent.map(|(binding, durable)| (binding, *durable))
    }

    /// Whether the binding exists and is durable.
    pub fn is_durable(&self, binding: &Binding) -> bool {
        self.bindings.get(binding) == Some(&true)
    }

    pub(crate) fn bindings_to(&self, target: Target) -> Vec<Binding> {
        self.bindings_to_after(Some(target), None)
            .cloned()
            .collect()
    }

    /// Returns true if the binding is new.
    ///
    /// # Errors
    /// If the arguments are invalid for this exchange type.
    pub(crate) fn bind(&mut self, binding: Binding, durable: bool) -> Result<bool, TopologyError> {
        if self.bindings.contains_key(&binding) {
            return Ok(false);
        }
        let is_first = !self.has_index_entry(&binding);
        let target = binding.target;
        match &mut self.routing_index {
            RoutingIndex::Key(keys) if is_first => {
                keys.upsert(Box::from(&*binding.key), Vec::new(), |it| it.push(target));
            }
            RoutingIndex::Everything(targets) if is_first => targets.push(target),
            RoutingIndex::Pattern(tree) if is_first => tree.insert(binding.key.as_bytes(), target),
            RoutingIndex::Headers(index) => index.insert(&Rule::new(&binding.args)?, target),
            RoutingIndex::Hash(index) => index.insert(&binding)?,
            RoutingIndex::Key(_) | RoutingIndex::Everything(_) | RoutingIndex::Pattern(_) => {}
        }
        self.bindings.insert(binding, durable);
        Ok(true)
    }

    /// Returns true if the binding existed.
    pub(crate) fn unbind(&mut self, binding: &Binding) -> bool {
        if self.bindings.remove(binding).is_none() {
            return false;
        }
        let was_last = !self.has_index_entry(binding);
        let target = binding.target;
        match &mut self.routing_index {
            RoutingIndex::Key(keys) if was_last => {
                if let Some(targets) = keys.get_mut(&*binding.key) {
                    forget(targets, target);
                    if targets.is_empty() {
                        keys.remove(&*binding.key);
                    }
                }
            }
            RoutingIndex::Everything(targets) if was_last => forget(targets, target),
            RoutingIndex::Pattern(tree) if was_last => tree.remove(binding.key.as_bytes(), target),
            RoutingIndex::Headers(index) => {
                if let Ok(rule) = Rule::new(&binding.args) {
                    index.remove(&rule, target);
                }
            }
            RoutingIndex::Hash(index) => index.remove(binding),
            RoutingIndex::Key(_) | RoutingIndex::Everything(_) | RoutingIndex::Pattern(_) => {}
        }
        true
    }

    /// Whether an existing binding has the same index entry as this one.
    fn has_index_entry(&self, binding: &Binding) -> bool {
        let mut from = Binding::first_to(binding.target);
        let by_key = !matches!(self.routing_index, RoutingIndex::Everything(_));
        if by_key {
            from.key.clone_from(&binding.key);
        }
        let next = self.bindings.range(from..).next();
        next.is_some_and(|(next, _)| {
            next.target == binding.target && (!by_key || next.key == binding.key)
        })
    }

    /// Appends the matching targets, possibly with duplicates.
    pub(crate) fn route(
        &self,
        message: &Message<'_>,
        scratch: &mut IndexScratch,
        budget: &mut Budget,
        is_open: impl Fn(&Target) -> bool,
        out: &mut Vec<Target>,
    ) -> Result<(), Exhausted> {
        match &self.routing_index {
            RoutingIndex::Key(keys) => {
                for key in message.keys {
                    budget.spend_on(key.as_bytes())?;
                    if let Some(targets) = keys.get(*key) {
                        budget.spend(targets.len())?;
                        out.extend_from_slice(targets);
                    }
                }
            }
            RoutingIndex::Everything(targets) if self.routes_as == ExchangeKind::LocalRandom => {
                message.headers.mark_route_unique();
                let draw = mix(mix(message.nonce) ^ self.id().0).checked_rem(targets.len() as u64);
                let at = draw.and_then(|it| usize::try_from(it).ok()).unwrap_or(0);
                for target in targets.iter().skip(at).chain(targets.iter().take(at)) {
                    if is_open(target) {
                        out.push(*target);
                        break;
                    }
                    budget.spend(1)?;
                }
            }
            RoutingIndex::Hash(index) => {
                out.extend(match index.select(message, budget, |_| true)? {
                    Some(target) if !is_open(&target) => index.select(message, budget, is_open)?,
                    selected => selected,
                })
            }
            RoutingIndex::Everything(targets) => {
                budget.spend(targets.len())?;
                out.extend_from_slice(targets);
            }
            RoutingIndex::Pattern(tree) => {
                for key in message.keys {
                    tree.matches(key.as_bytes(), &mut scratch.topic, budget, out)?;
                }
            }
            RoutingIndex::Headers(index) => {
                index.matches(message.headers, &mut scratch.headers, budget, out)?;
            }
        }
        Ok(())
    }

    /// Panics if the bindings and their index disagree.
    pub(crate) fn assert_invariants(&self) {
        let name = &self.declaration.name;

        let targets = |by_key: bool| {
            let mut all: Vec<_> = self
                .bindings
                .keys()
                .map(|it| (it.target, if by_key { &*it.key } else { "" }))
                .collect();
            all.dedup();
            all
        };
        match &self.routing_index {
            RoutingIndex::Key(keys) => {
                let found: usize = keys.values().map(Vec::len).sum();
                assert_eq!(found, targets(true).len(), "keys of exchange {name}");
            }
            RoutingIndex::Everything(found) => {
                let mut found = found.clone();
                found.sort_unstable();
                let expected: Vec<_> = targets(false).into_iter().map(|(it, _)| it).collect();
                assert_eq!(found, expected, "targets of exchange {name}");
            }
            RoutingIndex::Pattern(tree) => {
                assert_eq!(
                    tree.len(),
                    targets(true).len(),
                    "patterns of exchange {name}"
                );
            }
            RoutingIndex::Headers(index) => index.assert_invariants(self.bindings.len()),
            RoutingIndex::Hash(index) => assert_eq!(index.len(), self.len(), "weights of {name}"),
        }
    }
}

fn forget(targets: &mut Vec<Target>, target: Target) {
    if let Some(at) = targets.iter().rposition(|it| *it == target) {
        targets.swap_remove(at);
        targets.shrink_if_sparse();
    }
}
