//! Applies policies to queues and exchanges ([ADR 11](../../../../../docs/adr/0011-policies.md)).
//!
//! Only the policies are replicated. The leader derives from them the effective configuration of
//! each object: at startup, when the object is created, and in slices when a policy changes.

pub(crate) mod overlay;
pub(crate) mod preview;
pub(crate) mod set;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tanda_model::ids::{ExchangeId, QueueIndex};

use self::set::{Compiled, PolicySet};
use crate::manage::policy::Reply;
use crate::state::parameters::Parameters;
use crate::{QueueId, ReplyTo, VhostId};

/// The cost of an object of the virtual host, besides its patterns.
pub(crate) const OBJECT_WORK: usize = 16;

/// Approximate memory of a compiled policy.
const POLICY_BYTES: usize = 16 << 10;

/// The compiled policies, and the work that their changes have left.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    pub(crate) by_vhost: BTreeMap<VhostId, PolicySet>,
    count: usize,
    pub(crate) walks: VecDeque<Walk>,
    /// Queues with a [`backlog::BacklogScan`].
    pub(crate) backlogs: VecDeque<QueueId>,
    /// Queues that became empty while a change of their ordering was pending.
    pub(super) emptied: BTreeSet<QueueId>,
    /// Virtual hosts with a throttle whose name is declared elsewhere with another key.
    pub(crate) conflicts: BTreeSet<VhostId>,
}

/// A visit of all exchanges and queues of a virtual host.
#[derive(Debug)]
pub(crate) struct Walk {
    pub(crate) vhost: VhostId,
    /// `None` once all exchanges are done.
    pub(crate) exchange: Option<ExchangeId>,
    pub(crate) queue: QueueIndex,
    pub(crate) reply: Option<(ReplyTo, Reply)>,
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
        all
    }

    pub(super) fn has_work(&self) -> bool {
        !self.walks.is_empty() || !self.backlogs.is_empty() || !self.emptied.is_empty()
    }

    pub(super) const fn memory_bytes(&self) -> usize {
        self.count * POLICY_BYTES
    }

    pub(super) fn on_vhost_deleted(&mut self, vhost: VhostId) {
        self.count -= self.by_vhost.remove(&vhost).map_or(0, |set| set.len());
        self.conflicts.remove(&vhost);
    }

    /// Compiles the policies of a virtual host again, and starts to apply them.
    pub(super) fn reload(&mut self, vhost: VhostId, parameters: &Parameters) {
        self.on_vhost_deleted(vhost);
        for entry in parameters.policies_of(vhost) {
            if let Ok(compiled) = Compiled::new(&entry) {
                self.change(vhost, |set| set.insert(compiled));
            }
        }
        self.start_walk(vhost, None);
    }

    pub(super) fn is_walking(&self) -> bool {
        !self.walks.is_empty()
    }

    /// Whether some objects of a virtual host may still have their former policies.
    pub(super) fn is_walking_in(&self, vhost: VhostId) -> bool {
        self.walks.iter().any(|it| it.vhost == vhost)
    }

    /// The same for its exchanges.
    pub(super) fn is_walking_exchanges(&self, vhost: VhostId) -> bool {
        self.walks
            .iter()
            .any(|it| it.vhost == vhost && it.exchange.is_some())
    }

    pub(crate) fn change(&mut self, vhost: VhostId, change: impl FnOnce(&mut PolicySet)) {
        let set = self.by_vhost.entry(vhost).or_default();
        self.count -= set.len();
        change(set);
        self.count += set.len();
    }

    pub(crate) fn start_walk(&mut self, vhost: VhostId, reply: Option<(ReplyTo, Reply)>) {
        self.walks.push_back(Walk {
            vhost,
            exchange: Some(ExchangeId(0)),
            queue: 0,
            reply,
        });
    }
}
