//! A member's role: leader, follower or neither.

use tanda_forward::MetaReplica;
use tanda_model::{Millis, VhostId};
use tanda_node::{
    BackgroundJob, BackgroundOutcome, Entries, FetchOutcome, Follower, NodeStats, Store, Tables,
};
use tanda_wal::{Disk, FlushOutcome};

use crate::leadership::Leadership;

pub(crate) enum Role<D: Disk> {
    Follower(Box<Follower<D>>),
    Leader(Box<Leadership<D>>),
    /// The log is being reopened, or a change of role failed. These are the last statistics.
    Closed(Box<NodeStats>),
}

impl<D: Disk> Role<D> {
    /// Takes the role and leaves `Closed`, for a change of role.
    pub(crate) fn take(&mut self) -> Self {
        let closed = Self::Closed(Box::new(self.stats()));
        core::mem::replace(self, closed)
    }

    pub(crate) fn leadership(&self) -> Option<&Leadership<D>> {
        if let Self::Leader(it) = self {
            Some(it)
        } else {
            None
        }
    }

    pub(crate) fn leadership_mut(&mut self) -> Option<&mut Leadership<D>> {
        if let Self::Leader(it) = self {
            Some(it)
        } else {
            None
        }
    }

    pub(crate) fn follower(&self) -> Option<&Follower<D>> {
        if let Self::Follower(it) = self {
            Some(it)
        } else {
            None
        }
    }

    pub(crate) fn follower_mut(&mut self) -> Option<&mut Follower<D>> {
        if let Self::Follower(it) = self {
            Some(it)
        } else {
            None
        }
    }

    pub(crate) fn store(&self) -> Option<&Store<D>> {
        match self {
            Self::Follower(it) => Some(it.store()),
            Self::Leader(it) => Some(it.node.store()),
            Self::Closed(_) => None,
        }
    }

    pub(crate) fn store_mut(&mut self) -> Option<&mut Store<D>> {
        match self {
            Self::Follower(it) => Some(it.store_mut()),
            Self::Leader(it) => Some(it.node.store_mut()),
            Self::Closed(_) => None,
        }
    }

    pub(crate) fn entries(&self) -> Option<&Entries> {
        self.store()?.entries()
    }

    pub(crate) fn is_deposed(&self) -> bool {
        self.follower().is_some_and(Follower::is_deposed)
    }

    /// `None` without a complete state.
    pub(crate) fn tables(&self) -> Option<Tables<'_>> {
        let leader = self.leadership().map(|it| it.node.tables());
        leader.or_else(|| self.follower()?.tables())
    }

    /// The virtual hosts, and the entry as of which they exist; `None` without a complete state.
    pub(crate) fn vhosts(&self) -> Option<(Vec<VhostId>, u64)> {
        let entries = self.entries()?;
        Some(match self.leadership() {
            Some(it) => (it.node.engine().status().vhosts().collect(), entries.last()),
            None => (
                self.follower()?.replica()?.vhosts().collect(),
                entries.applied(),
            ),
        })
    }

    /// The state in which the meta group's member finds the groups of queues.
    pub(crate) fn meta_replica(&self) -> MetaReplica<'_> {
        let tables = match self.leadership() {
            Some(it) => Some(it.node.engine().route_state().tables()),
            None => self
                .follower()
                .and_then(|it| Some(it.replica()?.route_tables())),
        };
        let entries = self.entries().filter(|it| it.is_stable());
        tables
            .zip(entries)
            .map(|(tables, it)| MetaReplica::new(tables, it.applied()))
            .unwrap_or_default()
    }

    pub(crate) fn find_vhost(&self, name: &str) -> Option<VhostId> {
        match self.leadership() {
            Some(it) => it.node.engine().status().find_vhost(name),
            None => self.follower()?.replica()?.find_vhost(name),
        }
    }

    pub(crate) fn on_flushed(&mut self, now: Millis, outcome: FlushOutcome<D>) {
        match self {
            Self::Follower(it) => it.on_flushed(now, outcome),
            Self::Leader(it) => it.node.on_flushed(now, outcome),
            Self::Closed(_) => {}
        }
    }

    /// The log is reopened only after its reads have finished.
    pub(crate) fn on_fetched(&mut self, now: Millis, outcome: FetchOutcome) {
        match self {
            Self::Follower(it) => it.on_fetched(now, outcome),
            Self::Leader(it) => it.node.on_fetched(now, outcome),
            Self::Closed(_) => {}
        }
    }

    pub(crate) fn take_background(&mut self) -> Option<BackgroundJob<D>> {
        match self {
            Self::Follower(it) => it.take_background(),
            Self::Leader(it) => it.node.take_background(),
            Self::Closed(_) => None,
        }
    }

    pub(crate) fn on_background(&mut self, now: Millis, outcome: BackgroundOutcome<D>) {
        match self {
            Self::Follower(it) => it.on_background(now, outcome),
            Self::Leader(it) => it.node.on_background(now, outcome),
            Self::Closed(_) => {}
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        match self {
            Self::Follower(it) => it.next_deadline(),
            Self::Leader(it) => it.next_deadline(),
            Self::Closed(_) => None,
        }
    }

    pub(crate) fn stats(&self) -> NodeStats {
        match self {
            Self::Follower(it) => it.stats(),
            Self::Leader(it) => it.node.stats(),
            Self::Closed(stats) => NodeStats::clone(stats),
        }
    }
}
