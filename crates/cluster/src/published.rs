//! The committed state that a member's connections read without asking the leader. It outlasts
//! changes of role, during which the node has no state.

use std::sync::Arc;

use tanda_engine::{ApiKeyTable, ClusterView, QuotaTable, UserTable, VhostId};
use tanda_node::Tables;

#[derive(Default)]
pub(crate) struct Published {
    pub(crate) keys: Arc<ApiKeyTable>,
    pub(crate) users: Arc<UserTable>,
    pub(crate) quotas: Arc<QuotaTable>,
    pub(crate) view: Arc<ClusterView>,
    /// The virtual hosts that were seen, in order.
    vhosts: Vec<VhostId>,
    /// Those of a later entry, which may not be committed yet.
    newer_vhosts: Option<(Vec<VhostId>, u64)>,
    pub(crate) deleted_vhosts: Vec<VhostId>,
}

impl Published {
    /// Returns whether a table changed.
    pub(crate) fn set_tables(&mut self, tables: Tables<'_>) -> bool {
        fn set<T>(own: &mut Arc<T>, table: &Arc<T>) -> bool {
            let differs = !Arc::ptr_eq(own, table);
            if differs {
                *own = Arc::clone(table);
            }
            differs
        }
        set(&mut self.keys, tables.keys)
            | set(&mut self.users, tables.users)
            | set(&mut self.quotas, tables.quotas)
    }

    pub(crate) fn set_view(&mut self, view: ClusterView) {
        if *self.view != view {
            self.view = Arc::new(view);
        }
    }

    /// Notes the virtual hosts as of an entry, and those that are gone as of `applied`.
    pub(crate) fn follow_vhosts(&mut self, present: Option<(Vec<VhostId>, u64)>, applied: u64) {
        let Some(present) = present else {
            // The engine that had them is gone.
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
