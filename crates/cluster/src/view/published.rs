//! The committed state that a member's connections read without asking the leader. It stays
//! available during a change of role, when the member has neither an engine nor a replica.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use ahash::RandomState;
use tanda_engine::ExchangeKinds;
use tanda_forward::Leader;
use tanda_model::{ApiKeyTable, ClusterView, Millis, OwnState, QuotaTable, UserTable, VhostId};
use tanda_node::{Entries, Store, Tables};
use tanda_wal::Disk;

use crate::fitness::Grades;
use crate::groups::{Handoff, Hosting};
use crate::member::role::Role;
use crate::member::stage::Stage;
use crate::membership::GroupMembership;
use crate::view::progress::GroupProgress;
use crate::view::readiness::Readiness;
use crate::{MemberConfig, view};

#[derive(Default)]
pub(crate) struct PublishedState {
    pub(crate) keys: Arc<ApiKeyTable>,
    pub(crate) users: Arc<UserTable>,
    pub(crate) quotas: Arc<QuotaTable>,
    exchanges: Option<Arc<ExchangeKinds>>,
    pub(crate) vhost_count: usize,
    digest: OnceCell<u64>,
    /// The first damage that the node has found in its data.
    pub(crate) damage: Option<String>,
    /// One of the node's members finds the disk full or stalled.
    pub(crate) is_disk_impaired: bool,
    pub(crate) grades: Grades,
    pub(crate) has_meta_session: bool,
    /// See [`crate::Member::lease`].
    pub(crate) lease: Range<Millis>,
    pub(crate) view: Arc<ClusterView>,
    pub(crate) hosting: Hosting,
    pub(crate) progress: GroupProgress,
    readiness: Readiness,
    /// The committed virtual hosts, sorted.
    vhosts: Vec<VhostId>,
    /// The virtual hosts as of a later entry, which may not be committed yet, with its index.
    newer_vhosts: Option<(Vec<VhostId>, u64)>,
    pub(crate) deleted_vhosts: Vec<VhostId>,
}

impl PublishedState {
    pub(crate) const fn has_unusable_disk(&self) -> bool {
        self.damage.is_some() || self.is_disk_impaired
    }

    pub(crate) const fn tables(&self) -> Tables<'_> {
        Tables {
            keys: &self.keys,
            users: &self.users,
            quotas: &self.quotas,
            exchanges: self.exchanges.as_ref(),
            vhosts: self.vhost_count,
        }
    }

    pub(crate) fn update_damage<D: Disk>(&mut self, role: &Role<D>) {
        if self.damage.is_none() {
            self.damage = role.store().and_then(Store::damage).map(str::to_owned);
        }
    }

    /// Copies the role's users, keys and quotas. Returns `true` if they changed while the node had
    /// no lease, in which case waiting requests may rely on revoked permissions.
    pub(crate) fn update_tables<D: Disk>(
        &mut self,
        now: Millis,
        it: &GroupMembership<D>,
        role: &mut Role<D>,
    ) -> bool {
        let was_current = self.view.own_state == OwnState::Current && it.lease.is_valid(now, self);
        let unconfirmed = (!was_current).then(|| self.digest());
        let has_changed = role.tables().is_some_and(|tables| self.set_tables(tables));
        if let Some(leadership) = role.leadership_mut().filter(|_| has_changed) {
            leadership.on_tables_changed(now, it.group().commit());
        }
        unconfirmed.is_some_and(|digest| digest != self.digest())
    }

    /// Updates the lease and the view. Returns the leader to which the node may forward requests.
    pub(crate) fn update_view<D: Disk>(
        &mut self,
        now: Millis,
        it: &GroupMembership<D>,
        role: &Role<D>,
        config: &MemberConfig,
        in_full: bool,
    ) -> Option<Leader> {
        let (own_state, leader) = (view::own_state(now, it, role, self), view::leader(it, role));
        self.update_lease(now, it, own_state == OwnState::Current);
        if config.group().is_meta() {
            self.is_disk_impaired = it.fitness.is_disk_impaired(now);
        }
        let has_moved = (&self.view.own_state, self.view.leader) != (&own_state, leader);
        if in_full {
            self.hosting.update_leaders(now, it.id, &it.peers);
        }
        if in_full || has_moved || role.is_deposed() {
            let own = view::status(now, it, role, config, self);
            self.progress.update(now, it.id, &own, &it.peers);
            let mut view = view::describe(now, it, role, &own, config, self);
            view.has_caught_up = self.readiness.update(now, &view);
            if config.group().is_meta() {
                self.grades = it.fitness.grades(now, it.id);
            }
            self.set_view(view);
            self.update_vhosts(role.vhosts(), role.entries().map_or(0, Entries::applied));
        }
        let id = leader.filter(|_| self.view.own_state == OwnState::Current)?;
        Some(Leader {
            id,
            term: it.group().term().into(),
            is_local: id == it.id,
        })
    }

    /// See [`Hosting::reconcile`].
    pub(crate) fn reconcile_replicas<D: Disk>(
        &mut self,
        it: &GroupMembership<D>,
        out: &mut Vec<Handoff>,
    ) -> Result<(), String> {
        let cluster = (&*self.view, &it.configuration);
        let offset_ms = it.engine_clock.offset_ms();
        (self.hosting).reconcile(cluster, offset_ms, self.is_disk_impaired, &self.grades, out)
    }

    fn update_lease<D: Disk>(&mut self, now: Millis, it: &GroupMembership<D>, is_current: bool) {
        // The only member of a cluster cannot miss a change, so its lease never ends.
        let is_alone = it.configuration.nodes.len() == 1;
        let end = if is_alone {
            Millis::NEVER
        } else if is_current {
            it.lease.end(self)
        } else {
            self.lease.end.min(now)
        };
        if self.lease.end <= now && now < end {
            self.lease.start = now;
        }
        self.lease.end = end;
    }

    /// Publishes the view of a node that has not joined a cluster, or has stopped.
    pub(crate) fn set_outside<D: Disk>(&mut self, stage: &Stage<D>, config: &MemberConfig) {
        self.set_view(ClusterView {
            own_state: stage.own_state(config),
            is_removed: stage.is_removed(),
            damage: self.damage.clone(),
            leader: None,
            timings: BTreeMap::new(),
            faulty_links: Vec::new(),
            unfit: BTreeMap::new(),
            ..ClusterView::clone(&self.view)
        });
    }

    /// Returns whether a table changed.
    fn set_tables(&mut self, tables: Tables<'_>) -> bool {
        fn set<T>(own: &mut Arc<T>, table: &Arc<T>) -> bool {
            let differs = !Arc::ptr_eq(own, table);
            if differs {
                *own = Arc::clone(table);
            }
            differs
        }
        self.vhost_count = tables.vhosts;
        self.exchanges = tables.exchanges.cloned();
        let has_changed = set(&mut self.keys, tables.keys)
            | set(&mut self.users, tables.users)
            | set(&mut self.quotas, tables.quotas);
        if has_changed {
            self.digest.take();
        }
        has_changed
    }

    /// A hash of the users, keys and quotas. It may differ between builds for equal tables.
    pub(crate) fn digest(&self) -> u64 {
        *self.digest.get_or_init(|| {
            let keys: Vec<_> = self.keys.iter().collect();
            RandomState::with_seeds(1, 2, 3, 4).hash_one((&self.users, &self.quotas, keys))
        })
    }

    fn set_view(&mut self, view: ClusterView) {
        if *self.view != view {
            self.view = Arc::new(view);
        }
    }

    /// Detects deleted virtual hosts. `present` lists those that exist as of an entry, and takes
    /// effect once `applied` reaches that entry.
    fn update_vhosts(&mut self, present: Option<(Vec<VhostId>, u64)>, applied: u64) {
        let Some(present) = present else {
            // The engine has stopped, so its uncommitted changes may be lost.
            self.newer_vhosts = None;
            return;
        };
        for next in [Some(present), None] {
            if let Some((vhosts, _)) = self.newer_vhosts.take_if(|it| it.1 <= applied) {
                let gone = self
                    .vhosts
                    .iter()
                    .filter(|id| vhosts.binary_search(id).is_err());
                self.deleted_vhosts.extend(gone);
                self.vhosts = vhosts;
            }
            self.newer_vhosts = self.newer_vhosts.take().or(next);
        }
    }
}
