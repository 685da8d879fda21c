//! The context of one step of a member.

use tanda_engine::Millis;
use tanda_wal::Disk;

use crate::MemberConfig;
use crate::groups::GroupPlan;
use crate::packet::{Body, Outbox};
use crate::peers::{Peers, Status};
use crate::published::Published;
use crate::replication::Io;
use crate::role::Role;

/// The parts of the member that outlast its membership.
pub(crate) struct Cx<'a, D: Disk> {
    pub(crate) now: Millis,
    pub(crate) role: &'a mut Role<D>,
    pub(crate) config: &'a MemberConfig,
    pub(crate) out: &'a mut Outbox,
    pub(crate) published: &'a Published,
    /// In a data group, where the meta group wants it.
    pub(crate) plan: Option<&'a GroupPlan>,
}

impl<D: Disk> Cx<'_, D> {
    /// `None` while the log is closed.
    pub(super) fn io<'a>(&'a mut self, peers: &'a Peers) -> Option<Io<'a, D>> {
        Some(Io {
            now: self.now,
            store: self.role.store_mut()?,
            peers,
            out: self.out,
        })
    }

    pub(super) fn send_status(&mut self, peers: &Peers, status: &Status) {
        for id in peers.ids() {
            peers.send(self.out, id, Body::Status(Box::new(status.clone())), &[]);
        }
        // A missing node may have a new address, or the listed ones may belong to another cluster.
        for address in peers.unexplained(self.now, &self.config.join) {
            if *address != self.config.info.address {
                self.out
                    .send_to_address(address, Body::Status(Box::new(status.clone())));
            }
        }
    }
}
