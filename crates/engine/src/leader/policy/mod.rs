//! Compiles policies and matches them to objects ([ADR
//! 11](../../../../../docs/development/adr/0011-policies.md)).
//!
//! Only the policies are replicated. The leader derives from them the effective configuration of
//! each object: at startup, when the object is created, and in slices when a policy changes.

pub(crate) mod agenda;
pub(crate) mod lease;
pub(crate) mod overlay;
pub(crate) mod pauses;
pub(crate) mod preview;
pub(crate) mod set;

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::VhostId;
use tanda_model::ids::ExchangeId;
use tanda_routing::exchange::Exchange;
use tanda_routing::{ALTERNATE, Topology};
use tanda_wire::amqp::Table;

use self::pauses::VhostPauses;
use self::set::{Compiled, Object, PolicySet};
use crate::state::parameters::{POLICY_BYTES, Parameters};

/// The cost of an object of the virtual host, besides its patterns.
pub(crate) const OBJECT_WORK: usize = 16;

/// The compiled policies, and the work that their changes have left.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    pub(crate) by_vhost: BTreeMap<VhostId, PolicySet>,
    count: usize,
    pub(crate) pauses: VhostPauses,
}

impl Policies {
    pub(super) fn compile(parameters: &Parameters) -> Self {
        let mut all = Self::default();
        for (vhost, entry) in parameters.policies() {
            // Only valid policies are stored.
            if let Ok(compiled) = Compiled::new(&entry) {
                all.change(vhost, |set| set.insert(compiled));
            }
        }
        let paused = parameters.of_vhosts().filter(|it| it.0.is_tenant_pause());
        for vhost in BTreeSet::from_iter(paused.filter_map(|it| it.0.vhost)) {
            all.pauses.reload(vhost, parameters);
        }
        all
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.count * POLICY_BYTES
    }

    pub(super) fn on_vhost_deleted(&mut self, vhost: VhostId) {
        self.remove_policies(vhost);
        self.pauses.remove(vhost);
    }

    fn remove_policies(&mut self, vhost: VhostId) {
        self.count -= self.by_vhost.remove(&vhost).map_or(0, |set| set.len());
    }

    /// Compiles the policies of a virtual host again, and starts to apply them.
    pub(super) fn reload(&mut self, vhost: VhostId, parameters: &Parameters) {
        self.remove_policies(vhost);
        self.pauses.reload(vhost, parameters);
        for entry in parameters.policies_of(vhost) {
            if let Ok(compiled) = Compiled::new(&entry) {
                self.change(vhost, |set| set.insert(compiled));
            }
        }
    }

    pub(crate) fn change(&mut self, vhost: VhostId, change: impl FnOnce(&mut PolicySet)) {
        let set = self.by_vhost.entry(vhost).or_default();
        self.count -= set.len();
        change(set);
        self.count += set.len();
    }

    /// Gives an exchange the policy that matches it, and returns the work.
    pub(crate) fn match_exchange(&mut self, topology: &mut Topology, id: ExchangeId) -> usize {
        let mut work = OBJECT_WORK;

        let matched = topology.at(id).and_then(
            |Exchange {
                 declaration: it, ..
             }| {
                let set = self.by_vhost.get_mut(&it.vhost)?;
                set.find(
                    topology.vhost_name(it.vhost)?,
                    Object::Exchange,
                    &it.name,
                    &mut work,
                )
            },
        );
        let Some(exchange) = topology.at_mut(id) else {
            return work;
        };
        let it = &exchange.declaration;
        let args = Table::new(&it.args).unwrap_or_default();
        let mut unused = matched
            .as_ref()
            .map(|it| it.keys.clone())
            .unwrap_or_default();
        if !matches!(args.find(ALTERNATE.as_bytes()), Ok(Some(_))) {
            let name = matched.as_ref().map(|it| &it.alternate_exchange);
            exchange.alternate = name.and_then(Option::as_deref).map(Into::into);
            unused.retain(|key| *key != ALTERNATE);
        }
        let applied = matched.map(|it| it.describe(&unused));
        exchange.policy = applied.map(Box::new);
        work
    }
}
