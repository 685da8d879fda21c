//! All queues of the shard, by index, id and name.

use std::sync::Arc;

use tanda_base::collections::IncrementalMap;
use tanda_model::ids::QueueIndex;
use tanda_model::settings::QueueDefinition;
use tanda_model::{EngineConfig, QueueId, QueueSpec, UsageByVhost, VhostId};
use tanda_routing::{ScopedName, ScopedNameRef};

use super::queue::QueueState;
use super::queue::own_settings::OwnSettings;
use super::queue::snapshot::Generation;
use crate::record::catalog::CatalogRecord;
use crate::record::clients::QueueClients;
use crate::record::queue::{Identity, QueueRecord, Role};

/// ScopedName prefix of a queue whose record has not been replayed yet; clients cannot use it.
pub(crate) const UNNAMED: char = '\0';

/// A queue's state together with what a role keeps for it: the leader its schedule, a replica
/// an index by position.
pub(crate) trait QueueRole {
    fn new(state: QueueState, config: &EngineConfig) -> Self;
    fn state(&self) -> &QueueState;
    fn state_mut(&mut self) -> &mut QueueState;
    fn into_state(self) -> QueueState;
}

/// All queues. Hot paths address them by index, and records by id.
#[derive(Debug)]
pub(crate) struct Queues<Q> {
    slots: Vec<Option<Box<Q>>>,
    free: Vec<QueueIndex>,
    by_id: IncrementalMap<QueueId, QueueIndex>,
    by_name: IncrementalMap<ScopedName, QueueIndex>,
    /// Ids are never reused.
    next_id: u32,
    /// The number of queues that are not dead-letter queues.
    sources: UsageByVhost,
    /// Deleted queues that [`Self::take_deleted`] has not returned yet.
    deleted: Vec<(QueueIndex, Box<Q>)>,
    /// Queues that are created together usually have equal settings, and then share them.
    last_settings: Option<Arc<OwnSettings>>,
    pub(super) generation: Generation,
    config: EngineConfig,
}

impl<Q: QueueRole> Queues<Q> {
    pub(super) fn new(config: &EngineConfig) -> Self {
        Self {
            slots: Vec::new(),
            free: Vec::new(),
            by_id: IncrementalMap::new(config.hasher()),
            by_name: IncrementalMap::new(config.hasher()),
            next_id: 1,
            sources: UsageByVhost::default(),
            deleted: Vec::new(),
            last_settings: None,
            generation: Generation::default(),
            config: config.clone(),
        }
    }

    #[expect(
        clippy::expect_used,
        reason = "using the index of a deleted queue is a bug"
    )]
    pub(crate) fn at(&self, index: QueueIndex) -> &Q {
        self.get(index).expect("no queue at this index")
    }

    #[expect(
        clippy::expect_used,
        reason = "using the index of a deleted queue is a bug"
    )]
    pub(crate) fn at_mut(&mut self, index: QueueIndex) -> &mut Q {
        self.get_mut(index).expect("no queue at this index")
    }

    pub(crate) fn get(&self, index: QueueIndex) -> Option<&Q> {
        self.slots.get(index as usize)?.as_deref()
    }

    pub(crate) fn get_mut(&mut self, index: QueueIndex) -> Option<&mut Q> {
        self.slots.get_mut(index as usize)?.as_deref_mut()
    }

    /// Whether the log holds transient state too.
    pub(super) const fn is_replicated(&self) -> bool {
        self.config.is_replicated
    }

    /// One more than the highest index.
    pub(crate) fn end(&self) -> QueueIndex {
        u32::try_from(self.slots.len()).unwrap_or(QueueIndex::MAX)
    }

    pub(crate) fn find_in(&self, vhost: VhostId, name: &str) -> Option<QueueIndex> {
        self.by_name.get(&ScopedNameRef(vhost, name)).copied()
    }

    pub(crate) fn index_of(&self, id: QueueId) -> Option<QueueIndex> {
        self.by_id.get(&id).copied()
    }

    pub(crate) const fn next_id(&self) -> QueueId {
        QueueId(self.next_id)
    }

    /// The number of queues, dead-letter queues included.
    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// The number of queues in a virtual host, dead-letter queues included.
    pub(crate) fn count_in(&self, vhost: VhostId) -> usize {
        self.by_name
            .keys()
            .filter(|name| name.vhost == vhost)
            .count()
    }

    pub(crate) const fn sources(&self) -> &UsageByVhost {
        &self.sources
    }

    /// The queues in index order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (QueueIndex, &Q)> {
        (0..)
            .zip(&self.slots)
            .filter_map(|(i, queue)| Some((i, queue.as_deref()?)))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (QueueIndex, &mut Q)> {
        (0..)
            .zip(&mut self.slots)
            .filter_map(|(i, queue)| Some((i, queue.as_deref_mut()?)))
    }

    pub(crate) fn dead_letters_of(&self, index: QueueIndex) -> Option<QueueIndex> {
        match self.at(index).state().identity().role {
            Role::Source { dead_letters } => self.index_of(dead_letters),
            Role::DeadLetter { .. } | Role::Plain => None,
        }
    }

    /// The queue that a dead-letter queue belongs to.
    pub(crate) fn source_of(&self, index: QueueIndex) -> Option<QueueIndex> {
        match self.at(index).state().identity().role {
            Role::DeadLetter { source } => self.index_of(source),
            Role::Source { .. } | Role::Plain => None,
        }
    }

    /// The queue that holds the deduplication keys of a queue's messages.
    pub(crate) fn dedup_owner(&self, index: QueueIndex) -> QueueIndex {
        self.source_of(index).unwrap_or(index)
    }

    /// The queue that remembers the key of a message published to `index`, and the key there. A
    /// message that is routed to a queue and to its dead-letter queue is a duplicate in neither.
    pub(crate) fn dedup_entry(&self, index: QueueIndex, key: u128) -> (QueueIndex, u128) {
        self.source_of(index)
            .map_or((index, key), |source| (source, !key))
    }

    /// Whether an exchange of `vhost` may route to this queue.
    pub(super) fn can_be_bound(&self, id: QueueId, vhost: VhostId) -> bool {
        let queue = self.index_of(id).map(|index| self.at(index).state());
        queue.is_some_and(|it| it.identity().vhost == vhost)
    }

    /// Whether this id or name belongs to a different queue. An identity never changes.
    pub(crate) fn conflicts_with(&self, identity: &Identity) -> bool {
        let by_name = self.find_in(identity.vhost, &identity.name);
        let index = self.index_of(identity.id);
        if by_name.is_some() && by_name != index {
            return true;
        }
        index.is_some_and(|index| {
            let queue = self.at(index).state();
            let known = queue.identity();
            let same = known.name == identity.name && known.vhost == identity.vhost;
            queue.is_named() && (!same || known.role != identity.role)
        })
    }

    /// The record that describes a queue and its dead-letter queue.
    pub(crate) fn record(&self, index: QueueIndex) -> QueueRecord {
        let queue = self.at(index).state();
        let dead_letters = self.dead_letters_of(index).map(|it| self.at(it).state());
        QueueRecord {
            id: queue.identity().id,
            dead_letters: dead_letters.map_or(QueueId(0), |it| it.identity().id),
            vhost: queue.identity().vhost,
            name: queue.identity().name.to_string(),
            next_position: queue.next_position(),
            dead_letters_next_position: dead_letters.map_or(1, QueueState::next_position),
            definition: queue.definition().clone(),
            creator: queue.identity().creator.clone(),
            clients: queue.clients().boxed(),
        }
    }

    /// That record, and the controls of both queues.
    pub(crate) fn records(&self, index: QueueIndex) -> impl Iterator<Item = CatalogRecord> {
        let both = [Some(index), self.dead_letters_of(index)]
            .into_iter()
            .flatten();
        let controls = both.flat_map(|it| self.at(it).state().control_records());
        core::iter::once(CatalogRecord::Queue(Box::new(self.record(index))))
            .chain(controls.map(CatalogRecord::Control))
    }

    /// The index of a queue whose own record may come later in a log without its beginning.
    pub(crate) fn index_or_placeholder(&mut self, id: QueueId) -> QueueIndex {
        self.index_of(id).unwrap_or_else(|| {
            let identity = Identity {
                id,
                vhost: VhostId::DEFAULT,
                name: format!("{UNNAMED}{id}").into(),
                role: Role::Source {
                    dead_letters: QueueId(0),
                },
                creator: None,
            };
            let config = QueueSpec::default().resolve(&self.config.defaults);
            let own = OwnSettings::new(QueueDefinition::of_fila(&config), &self.config.defaults);
            self.insert(identity, own, 1)
        })
    }

    /// Deleted queues still refer to segments and pages. The caller releases those, and then the
    /// index with [`Self::free_index`].
    pub(crate) fn take_deleted(&mut self) -> Vec<(QueueIndex, Box<Q>)> {
        core::mem::take(&mut self.deleted)
    }

    /// Replaces what the role keeps for a queue.
    pub(crate) fn replace(&mut self, index: QueueIndex, rebuild: impl FnOnce(Q) -> Q) {
        if let Some(slot) = self.slots.get_mut(index as usize) {
            *slot = slot.take().map(|old| Box::new(rebuild(*old)));
        }
    }

    pub(crate) fn free_index(&mut self, index: QueueIndex) {
        self.free.push(index);
    }

    pub(super) fn reserve_ids_below(&mut self, next_id: u32) {
        self.next_id = self.next_id.max(next_id);
    }

    pub(super) fn put(&mut self, record: &QueueRecord) {
        let partner = record
            .partner()
            .map(|it| (it, record.dead_letters_next_position));
        let source = (record.identity(), record.next_position);
        let shared = self
            .last_settings
            .take()
            .filter(|it| it.definition == record.definition);
        let is_shared = shared.is_some();
        let shared = shared
            .unwrap_or_else(|| OwnSettings::new(record.definition.clone(), &self.config.defaults));
        self.last_settings = Some(Arc::clone(&shared));
        for (identity, next_position) in partner.into_iter().chain([source]) {
            let of_partner = shared.partner.as_ref().filter(|_| identity.id != record.id);
            let config = Arc::clone(of_partner.unwrap_or(&shared));
            let index = match self.index_of(identity.id) {
                Some(index) => {
                    self.unlist(index);
                    self.at_mut(index)
                        .state_mut()
                        .describe(identity, config, next_position);
                    self.list(index);
                    index
                }
                None => self.insert(identity, config, next_position.max(1)),
            };
            self.at_mut(index).state_mut().shares_settings = is_shared;
        }
        if let Some(index) = self.index_of(record.id) {
            (self.at_mut(index).state_mut()).set_clients(record.clients.clone());
            if let Some(partner) = self.dead_letters_of(index) {
                let (home, none) = (self.at(index).state().placement(), QueueClients::default());
                (self.at_mut(partner).state_mut())
                    .set_clients(QueueClients { home, ..none }.boxed());
            }
        }
    }

    pub(super) fn delete(&mut self, id: QueueId) {
        self.reserve_ids_below(id.0.saturating_add(1));
        let Some(index) = self.by_id.remove(&id) else {
            return;
        };
        self.unlist(index);
        let queue = self.slots.get_mut(index as usize).and_then(Option::take);
        self.deleted.extend(queue.map(|queue| (index, queue)));
    }

    pub(super) fn into_role<R: QueueRole>(self) -> Queues<R> {
        let convert = |queue: Box<Q>| Box::new(R::new(queue.into_state(), &self.config));
        Queues {
            slots: self
                .slots
                .into_iter()
                .map(|slot| slot.map(convert))
                .collect(),
            free: self.free,
            by_id: self.by_id,
            by_name: self.by_name,
            next_id: self.next_id,
            sources: self.sources,
            deleted: Vec::new(),
            last_settings: self.last_settings,
            generation: self.generation,
            config: self.config,
        }
    }

    fn insert(&mut self, identity: Identity, config: Arc<OwnSettings>, next: u64) -> QueueIndex {
        let id = identity.id;
        let state = QueueState::new(identity, config, next, &self.config, &self.generation);
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.end() - 1
        });
        if let Some(slot) = self.slots.get_mut(index as usize) {
            *slot = Some(Box::new(Q::new(state, &self.config)));
        }
        self.reserve_ids_below(id.0.saturating_add(1));
        self.by_id.insert(id, index);
        self.list(index);
        index
    }

    fn list(&mut self, index: QueueIndex) {
        let queue = self.at(index).state();
        let (name, is_source) = (name_of(queue.identity()), !queue.is_dead_letter());
        self.sources.add(name.vhost, usize::from(is_source));
        self.by_name.insert(name, index);
    }

    fn unlist(&mut self, index: QueueIndex) {
        let queue = self.at(index).state();
        let (name, is_source) = (name_of(queue.identity()), !queue.is_dead_letter());
        if self.by_name.get(&name) == Some(&index) {
            self.by_name.remove(&name);
        }
        self.sources.remove(&name.vhost, usize::from(is_source));
    }
}

fn name_of(identity: &Identity) -> ScopedName {
    ScopedName {
        vhost: identity.vhost,
        name: Arc::clone(&identity.name),
    }
}
