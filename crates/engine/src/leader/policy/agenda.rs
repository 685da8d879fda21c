//! The objects that a change of policies has yet to reach.

use std::collections::{BTreeSet, VecDeque};

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::manage::policy::Reply;
use tanda_model::{Millis, QueueId, ReplyTo, VhostId};

use crate::state::queue::entries::Slot;

/// A visit of all exchanges and queues of a virtual host.
#[derive(Debug)]
pub(crate) struct PolicyWalk {
    pub(crate) vhost: VhostId,
    /// `None` once all exchanges are done.
    pub(crate) exchange: Option<ExchangeId>,
    pub(crate) queue: QueueIndex,
    pub(crate) reply: Option<(ReplyTo, Reply)>,
}

/// The progress of logging the leases that a queue granted while it was fast.
#[derive(Debug)]
pub(crate) struct LeaseScan {
    pub(crate) vhost: VhostId,
    pub(crate) queue: QueueId,
    pub(crate) next: Slot,
}

#[derive(Debug, Default)]
pub(crate) struct PolicyAgenda {
    pub(crate) walks: VecDeque<PolicyWalk>,
    pub(crate) lease_scans: VecDeque<LeaseScan>,
    /// Queues whose messages are being brought under new limits.
    pub(crate) backlogs: VecDeque<QueueId>,
    /// Queues that have become empty, and can now take a new ordering key.
    pub(crate) emptied: BTreeSet<QueueId>,
    /// Queues whose scripts have changed.
    pub(crate) new_scripts: BTreeSet<QueueId>,
    /// No pause of a whole virtual host ends before this time. Data groups leave that to the meta
    /// group.
    pub(crate) pause_end: Option<Millis>,
}

impl PolicyAgenda {
    pub(crate) fn has_work(&self) -> bool {
        !self.walks.is_empty()
            || !self.lease_scans.is_empty()
            || !self.backlogs.is_empty()
            || !self.emptied.is_empty()
            || !self.new_scripts.is_empty()
    }

    pub(crate) fn is_walking(&self) -> bool {
        !self.walks.is_empty()
    }

    /// Whether some objects of a virtual host may still have their former policies.
    pub(crate) fn is_walking_in(&self, vhost: VhostId) -> bool {
        self.walks.iter().any(|it| it.vhost == vhost)
    }

    /// The same for its exchanges.
    pub(crate) fn is_walking_exchanges(&self, vhost: VhostId) -> bool {
        self.walks
            .iter()
            .any(|it| it.vhost == vhost && it.exchange.is_some())
    }

    pub(crate) fn is_logging_leases_in(&self, vhost: VhostId) -> bool {
        self.lease_scans.iter().any(|it| it.vhost == vhost)
    }

    pub(crate) fn start_walk(&mut self, vhost: VhostId, reply: Option<(ReplyTo, Reply)>) {
        self.walks.push_back(PolicyWalk {
            vhost,
            exchange: Some(ExchangeId(0)),
            queue: 0,
            reply,
        });
    }
}
