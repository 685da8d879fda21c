//! Builds the order that brings a data group's copy of the catalog up to date.

use std::collections::BTreeSet;

use tanda_model::cluster::call::Order;
use tanda_model::cluster::catalog::{ByteLimit, CatalogChanges, Shared, SharedConfig};
use tanda_model::{GroupId, ParameterKey, VhostId};

use super::sharing::Sharing;
use crate::leader::store::QueueStore;
use crate::leader::store::shared_changes::SharedKey;
use crate::throttle::registry::Throttles;

/// The catalog as one data group needs it.
pub(super) struct CatalogCopy<'a> {
    pub(super) store: &'a QueueStore,
    pub(super) sharing: &'a Sharing,
    pub(super) throttles: &'a Throttles,
    pub(super) group: GroupId,
}

impl CatalogCopy<'_> {
    /// The order for a group that has committed the version `confirmed`. It does not depend on the
    /// orders since, which may be lost.
    pub(super) fn order(&self, confirmed: Option<u64>) -> Order {
        if let Some(changed) = confirmed.and_then(|it| self.store.shared().since(it)) {
            return Order::ShareChanges(Box::new(self.changes(changed)));
        }
        let runtime = &self.store.state().runtime_config;
        let config = SharedConfig {
            changes: runtime.keys(None).map(|it| runtime.change_of(it)).collect(),
            is_complete: true,
        };
        Order::ShareWithConfig(Box::new(self.whole()), config)
    }

    pub(super) fn byte_limits(&self) -> Vec<ByteLimit> {
        let mut limits = self.store.quotas().byte_limits();
        for it in &mut limits {
            it.elsewhere += self.sharing.stored_bytes(&it.subject, self.group);
        }
        limits
    }

    fn whole(&self) -> Shared {
        let vhosts = self.store.topology().vhosts().iter();
        let parameters = self.store.state().parameters.of_vhosts();
        let parameters = parameters.filter(|(key, _)| is_copied(key));
        Shared {
            vhosts: vhosts.map(|(id, name)| (*id, name.to_string())).collect(),
            parameters: parameters
                .map(|(key, it)| (key.clone(), it.clone()))
                .collect(),
            retired: Vec::new(),
            limits: self.byte_limits(),
            throttles: self.throttles.declared_outside(self.group),
        }
    }

    fn changes(&self, keys: BTreeSet<SharedKey>) -> CatalogChanges {
        let (state, mut changes) = (self.store.state(), CatalogChanges::default());
        for key in keys {
            match key {
                SharedKey::NewVhost(id) => changes.vhosts.extend(self.vhost(id)),
                SharedKey::Parameter(key) if key.is_quota() => {
                    changes.limits.get_or_insert_with(|| self.byte_limits());
                }
                SharedKey::Parameter(key) if is_copied(&key) => {
                    let value = state.parameters.get(&key).cloned();
                    changes.parameters.push((key, value));
                }
                SharedKey::Parameter(_) => {}
                SharedKey::Config(key) => changes.config.push(state.runtime_config.change_of(key)),
                SharedKey::Throttles => {
                    changes.throttles = Some(self.throttles.declared_outside(self.group));
                }
            }
        }
        changes
    }

    fn vhost(&self, id: VhostId) -> Option<(VhostId, String)> {
        Some((id, self.store.topology().vhost_name(id)?.to_string()))
    }
}

fn is_copied(key: &ParameterKey) -> bool {
    key.vhost.is_some() && key.is_reserved() && !key.is_quota()
}
