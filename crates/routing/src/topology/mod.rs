//! The catalog of virtual hosts, exchanges and bindings.

pub(crate) mod cascade;
mod invariants;
pub(crate) mod record;
pub(crate) mod snapshot;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ahash::RandomState;
use tanda_base::collections::IncrementalMap;
use tanda_model::ids::ExchangeId;
use tanda_model::topology::binding::{Binding, Target};
use tanda_model::{ExchangeKind, LimitReached, QueueId, SharedLimit, UsageByVhost, VhostId};

use self::record::{Declaration, TopologyRecord, memory_of, name_of};
use crate::exchange::Exchange;
use crate::{ExchangeKinds, ScopedName, ScopedNameRef};

/// The argument and policy key that names an exchange's alternate exchange.
pub const ALTERNATE: &str = "alternate-exchange";

/// The name of the virtual host that always exists.
pub const DEFAULT_VHOST: &str = "/";

/// Exchanges that every virtual host has, in the order of their ids.
const PREDECLARED: [(&str, ExchangeKind); 6] = [
    ("", ExchangeKind::Direct),
    ("amq.direct", ExchangeKind::Direct),
    ("amq.fanout", ExchangeKind::Fanout),
    ("amq.topic", ExchangeKind::Topic),
    ("amq.headers", ExchangeKind::Headers),
    ("amq.match", ExchangeKind::Headers),
];

/// The catalog of virtual hosts, exchanges and bindings.
#[derive(Debug)]
pub struct Topology {
    hasher: RandomState,
    vhosts: BTreeMap<VhostId, Arc<str>>,
    /// Ids are never reused.
    next_vhost: u32,
    exchanges: IncrementalMap<ExchangeId, Exchange>,
    /// Exchange ids, in order.
    ids: BTreeSet<ExchangeId>,
    evictable: BTreeSet<ExchangeId>,
    /// Excludes default exchanges.
    by_name: IncrementalMap<ScopedName, ExchangeId>,
    kinds: Arc<ExchangeKinds>,
    /// Ids are never reused.
    next_exchange: u64,
    /// Per target, the number of bindings from each exchange.
    sources: IncrementalMap<Target, BTreeMap<ExchangeId, usize>>,
    /// Exchanges other than the predeclared ones.
    declared: UsageByVhost,
    bindings: UsageByVhost,
    /// Approximate memory usage.
    bytes: usize,
    /// The part of `bytes` for the exchanges and bindings of each virtual host.
    vhost_bytes: BTreeMap<VhostId, usize>,
    revision: u64,
}

impl Topology {
    /// Creates a topology with only the default virtual host.
    pub fn new(hasher: &RandomState) -> Self {
        let mut topology = Self {
            hasher: hasher.clone(),
            vhosts: BTreeMap::new(),
            next_vhost: 1,
            exchanges: IncrementalMap::new(hasher.clone()),
            ids: BTreeSet::new(),
            evictable: BTreeSet::new(),
            by_name: IncrementalMap::new(hasher.clone()),
            kinds: Arc::new(ExchangeKinds::new(hasher)),
            next_exchange: 1,
            sources: IncrementalMap::new(hasher.clone()),
            declared: UsageByVhost::default(),
            bindings: UsageByVhost::default(),
            bytes: 0,
            vhost_bytes: BTreeMap::new(),
            revision: 0,
        };
        topology.add_vhost(VhostId::DEFAULT, DEFAULT_VHOST.into());
        topology
    }

    /// Applies a record. Returns the name of the virtual host that it removes, if any.
    pub fn apply(&mut self, record: TopologyRecord) -> Option<Arc<str>> {
        self.revision += 1;
        match record {
            TopologyRecord::VhostCreated(id, name) => return self.add_vhost(id, name),
            TopologyRecord::VhostDeleted(id) => return self.remove_vhost(id),
            TopologyRecord::Counters {
                next_vhost,
                next_exchange,
            } => {
                self.next_vhost = self.next_vhost.max(next_vhost);
                self.next_exchange = self.next_exchange.max(next_exchange);
            }
            TopologyRecord::ExchangeDeclared(declaration) => self.add_exchange(declaration),
            TopologyRecord::ExchangesDeleted(exchanges) => self.remove_exchanges(&exchanges),
            // `forget_lost` checks the target queues at the end of recovery.
            TopologyRecord::Bound {
                source,
                binding,
                durable,
            } => self.add_binding(source, binding, durable),
            TopologyRecord::Unbound {
                source,
                binding,
                exchanges,
            } => {
                self.remove_binding(source, &binding);
                self.remove_exchanges(&exchanges);
            }
        }
        None
    }

    /// A number that grows with every change that can affect a route. It differs between replicas.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// A value that changes whenever an exchange is created or deleted.
    pub fn exchanges_revision(&self) -> (u64, usize) {
        (self.next_exchange, self.ids.len())
    }

    /// The types of the exchanges. A change leaves the clones of this `Arc` unchanged.
    pub const fn kinds(&self) -> &Arc<ExchangeKinds> {
        &self.kinds
    }

    /// The names of all virtual hosts.
    pub const fn vhosts(&self) -> &BTreeMap<VhostId, Arc<str>> {
        &self.vhosts
    }

    /// The id for a new virtual host.
    pub const fn next_vhost(&self) -> VhostId {
        VhostId(self.next_vhost)
    }

    /// The id for a new exchange.
    pub const fn next_exchange(&self) -> ExchangeId {
        ExchangeId(self.next_exchange)
    }

    /// A limit of `max` that the present virtual hosts share.
    pub fn shared_limit(&self, max: u32) -> SharedLimit {
        SharedLimit {
            max: max as usize,
            vhosts: self.vhosts.len(),
        }
    }

    /// The predeclared exchanges count against `max`, but not against a share.
    ///
    /// # Errors
    /// If the virtual host may not have another exchange.
    pub fn check_new_exchange(&self, vhost: VhostId, max: u32) -> Result<(), LimitReached> {
        let mut limit = self.shared_limit(max);
        limit.max = limit
            .max
            .saturating_sub(self.ids.len() - self.declared.total());
        limit.check(&self.declared, &vhost, 1)
    }

    /// The implicit exchanges that are neither the source nor the target of a binding.
    pub const fn evictable(&self) -> &BTreeSet<ExchangeId> {
        &self.evictable
    }

    fn is_evictable(&self, id: ExchangeId) -> bool {
        self.at(id)
            .is_some_and(|it| it.declaration.is_implicit && it.len() == 0)
            && !self.sources.contains_key(&Target::Exchange(id))
    }

    /// Call after a change of an exchange, or of a binding from or to it.
    fn update_evictable(&mut self, id: ExchangeId) {
        match self.is_evictable(id) {
            true => self.evictable.insert(id),
            false => self.evictable.remove(&id),
        };
    }

    fn on_binding_changed(&mut self, source: ExchangeId, target: Target) {
        self.update_evictable(source);
        if let Target::Exchange(id) = target {
            self.update_evictable(id);
        }
    }

    /// The number of bindings in each virtual host.
    pub const fn binding_counts(&self) -> &UsageByVhost {
        &self.bindings
    }

    /// The exchanges of a virtual host, by id, without the default exchange.
    pub fn exchanges_in(&self, vhost: VhostId) -> impl Iterator<Item = &Exchange> {
        let all = self.exchanges_from(ExchangeId(0));
        all.filter(move |exchange| exchange.declaration.vhost == vhost)
    }

    /// The exchanges of all virtual hosts, from the id `from` on.
    pub fn exchanges_from(&self, from: ExchangeId) -> impl Iterator<Item = &Exchange> {
        self.ids.range(from..).filter_map(|id| self.at(*id))
    }

    /// The name of a virtual host, if it exists.
    #[inline]
    pub fn vhost_name(&self, vhost: VhostId) -> Option<&Arc<str>> {
        self.vhosts.get(&vhost)
    }

    /// Finds a virtual host by name.
    pub fn find_vhost(&self, name: &str) -> Option<VhostId> {
        // A scan suffices: there are few, and each connection looks up once.
        let mut all = self.vhosts.iter();
        all.find(|(_, known)| &***known == name).map(|(id, _)| *id)
    }

    /// Adds a virtual host with its predeclared exchanges. An older one with the same
    /// name must have been deleted, so it is removed and its name returned.
    fn add_vhost(&mut self, id: VhostId, name: Arc<str>) -> Option<Arc<str>> {
        self.next_vhost = self.next_vhost.max(id.0.saturating_add(1));
        if self.vhosts.contains_key(&id) {
            return None;
        }
        let older = match self.find_vhost(&name) {
            Some(other) if other > id => return None,
            Some(other) => self.remove_vhost(other),
            None => None,
        };
        self.bytes += 256 + name.len();
        self.vhosts.insert(id, name);
        for (n, (name, kind)) in (0..).zip(PREDECLARED) {
            if name.is_empty() {
                continue;
            }
            self.add_exchange(Declaration {
                id: ExchangeId::predeclared(id, n),
                vhost: id,
                name: name.into(),
                kind,
                durable: true,
                auto_delete: false,
                internal: false,
                is_implicit: false,
                args: bytes::Bytes::new(),
            });
        }
        older
    }

    /// At the end of recovery, names a virtual host whose record was lost.
    pub fn name_lost_vhost(&mut self, id: VhostId) {
        if self.vhosts.contains_key(&id) {
            return;
        }
        let mut name = format!("lost-{}", id.0);
        while self.find_vhost(&name).is_some() {
            name.push('x');
        }
        self.add_vhost(id, name.into());
    }

    /// Removes a virtual host with its exchanges and bindings, and returns its name.
    fn remove_vhost(&mut self, vhost: VhostId) -> Option<Arc<str>> {
        self.next_vhost = self.next_vhost.max(vhost.0.saturating_add(1));
        let name = Arc::clone(self.vhosts.get(&vhost)?);
        self.bytes = self.bytes.saturating_sub(256 + name.len());
        let exchanges = self.exchanges_in(vhost).map(|it| it.declaration.id);
        self.remove_exchanges(&exchanges.collect::<Vec<_>>());
        self.vhosts.remove(&vhost);
        self.vhost_bytes.remove(&vhost);
        Some(name)
    }

    /// Finds an exchange other than the default one by id.
    #[inline]
    pub fn at(&self, id: ExchangeId) -> Option<&Exchange> {
        self.exchanges.get(&id)
    }

    /// For the leader to apply policies.
    pub fn at_mut(&mut self, id: ExchangeId) -> Option<&mut Exchange> {
        self.revision += 1;
        self.exchanges.get_mut(&id)
    }

    /// The first exchange with this id or a higher one, and its virtual host.
    pub fn exchange_from(&self, from: ExchangeId) -> Option<(ExchangeId, VhostId)> {
        let id = *self.ids.range(from..).next()?;
        Some((id, self.at(id)?.declaration.vhost))
    }

    /// Finds an exchange other than the default one.
    #[inline]
    pub fn find(&self, vhost: VhostId, name: &str) -> Option<&Exchange> {
        let id = self.by_name.get(&ScopedNameRef(vhost, name))?;
        self.at(*id)
    }

    /// Adds an exchange. Of two with the same name, the newer wins.
    fn add_exchange(&mut self, it: Declaration) {
        let id = it.id;
        if !id.is_predeclared() {
            self.next_exchange = self.next_exchange.max(id.0.saturating_add(1));
        }
        if let Some(known) = self.exchanges.get_mut(&id) {
            known.declaration.is_implicit &= it.is_implicit;
            return self.update_evictable(id);
        }
        if !self.vhosts.contains_key(&it.vhost) {
            return;
        }
        match self
            .find(it.vhost, &it.name)
            .map(|other| other.declaration.id)
        {
            Some(other) if other > id => return,
            Some(other) => self.remove_exchange(other),
            None => {}
        }
        self.add_bytes(it.vhost, memory_of(&it));
        self.by_name.insert(name_of(&it), id);
        if let Some(vhost) = self.vhosts.get(&it.vhost) {
            Arc::make_mut(&mut self.kinds).insert(vhost, &it.name, it.kind);
        }
        self.ids.insert(id);
        self.declared
            .add(it.vhost, usize::from(!id.is_predeclared()));
        let exchange = Exchange::new(it, &self.hasher);
        self.exchanges.insert(id, exchange);
        self.update_evictable(id);
    }

    /// Removes an exchange and all bindings from and to it.
    fn remove_exchange(&mut self, id: ExchangeId) {
        self.revision += 1;
        if !id.is_predeclared() {
            self.next_exchange = self.next_exchange.max(id.0.saturating_add(1));
        }
        self.remove_bindings_to(Target::Exchange(id));
        let Some(gone) = self.exchanges.remove(&id) else {
            return;
        };

        self.ids.remove(&id);
        self.evictable.remove(&id);
        let vhost = gone.declaration.vhost;
        self.declared
            .remove(&vhost, usize::from(!id.is_predeclared()));
        self.remove_bytes(vhost, memory_of(&gone.declaration));
        if let Some(vhost) = self.vhosts.get(&vhost) {
            Arc::make_mut(&mut self.kinds).remove(vhost, &gone.declaration.name);
        }
        let name = name_of(&gone.declaration);
        if self.by_name.get(&name) == Some(&id) {
            self.by_name.remove(&name);
        }
        for (binding, _) in gone.bindings() {
            self.uncount(vhost, id, binding);
        }
    }

    /// Removes all bindings to a target.
    fn remove_bindings_to(&mut self, target: Target) {
        let Some(sources) = self.sources.get(&target) else {
            return;
        };
        let sources: Vec<_> = sources.keys().copied().collect();
        for source in sources {
            let bindings = self.at(source).map(|it| it.bindings_to(target));
            for binding in bindings.into_iter().flatten() {
                self.remove_binding(source, &binding);
            }
        }
    }

    /// Removes a deleted queue's bindings.
    pub fn remove_queue(&mut self, queue: QueueId) {
        self.remove_bindings_to(Target::Queue(queue));
    }

    /// Removes exchanges and all bindings from and to them.
    pub fn remove_exchanges(&mut self, gone: &[ExchangeId]) {
        for id in gone {
            self.remove_exchange(*id);
        }
    }

    /// The exchanges that a restart of a single node deletes.
    pub fn transient_exchanges(&self) -> Vec<ExchangeId> {
        let is_transient = |id: &ExchangeId| self.at(*id).is_some_and(|it| !it.declaration.durable);
        self.ids.iter().copied().filter(is_transient).collect()
    }

    /// Adds a binding, unless its arguments are invalid or an exchange is missing.
    fn add_binding(&mut self, source: ExchangeId, binding: Binding, durable: bool) {
        if let Target::Exchange(to) = binding.target
            && !self.exchanges.contains_key(&to)
        {
            return;
        }
        let Some(exchange) = self.exchanges.get_mut(&source) else {
            return;
        };
        let (target, bytes) = (binding.target, binding.memory_bytes());
        let vhost = exchange.declaration.vhost;
        if exchange.bind(binding, durable) == Ok(true) {
            self.sources.upsert(target, BTreeMap::new(), |it| {
                *it.entry(source).or_default() += 1;
            });
            self.bindings.add(vhost, 1);
            self.add_bytes(vhost, bytes);
            self.on_binding_changed(source, target);
        }
    }

    fn remove_binding(&mut self, source: ExchangeId, binding: &Binding) {
        self.revision += 1;
        if let Some(exchange) = self.exchanges.get_mut(&source)
            && exchange.unbind(binding)
        {
            let vhost = exchange.declaration.vhost;
            self.uncount(vhost, source, binding);
        }
    }

    fn uncount(&mut self, vhost: VhostId, source: ExchangeId, binding: &Binding) {
        self.bindings.remove(&vhost, 1);
        self.remove_bytes(vhost, binding.memory_bytes());
        let Some(sources) = self.sources.get_mut(&binding.target) else {
            return;
        };
        if let Some(count) = sources.get_mut(&source) {
            *count -= 1;
            if *count == 0 {
                sources.remove(&source);
            }
        }
        if sources.is_empty() {
            self.sources.remove(&binding.target);
        }
        self.on_binding_changed(source, binding.target);
    }

    /// At the end of recovery, removes bindings to missing queues.
    pub fn forget_lost(&mut self, exists: impl Fn(QueueId, VhostId) -> bool) {
        let mut targets: Vec<_> = self.sources.keys().copied().collect();
        targets.sort_unstable();
        for target in targets {
            let Target::Queue(queue) = target else {
                continue;
            };
            let mut sources = self.sources.get(&target).into_iter().flatten();
            let source = sources.find_map(|(id, _)| self.at(*id));
            if !source.is_some_and(|source| exists(queue, source.declaration.vhost)) {
                self.remove_bindings_to(target);
            }
        }
    }

    /// The exchanges that have a binding to `target`, from the id `from` on.
    pub fn sources_from(
        &self,
        target: Target,
        from: ExchangeId,
    ) -> impl Iterator<Item = &Exchange> {
        let sources = self.sources.get(&target).map(|it| it.range(from..));
        sources
            .into_iter()
            .flatten()
            .filter_map(|(id, _)| self.at(*id))
    }

    /// Approximate memory usage.
    pub const fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Approximate memory usage of one virtual host's exchanges and bindings.
    pub fn memory_bytes_of(&self, vhost: VhostId) -> usize {
        self.vhost_bytes.get(&vhost).copied().unwrap_or(0)
    }

    fn add_bytes(&mut self, vhost: VhostId, bytes: usize) {
        self.bytes += bytes;
        *self.vhost_bytes.entry(vhost).or_default() += bytes;
    }

    fn remove_bytes(&mut self, vhost: VhostId, bytes: usize) {
        self.bytes = self.bytes.saturating_sub(bytes);
        if let Some(own) = self.vhost_bytes.get_mut(&vhost) {
            *own = own.saturating_sub(bytes);
        }
    }
}
