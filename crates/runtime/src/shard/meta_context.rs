//! Passes the state of the meta group's member to the rest of the node.

use std::sync::Arc;

use tanda_cluster::Member;
use tanda_model::ClusterView;
use tokio::sync::watch;

use super::{
    DeletedVhosts, lease::SharedLease, relay::Relay, replicas::Replicas, watches::Watches,
};
use crate::storage::disk::RealDisk;

/// What only the member of the meta group has, which serves the node's connections.
pub(super) struct MetaContext {
    pub(super) watches: Watches,
    pub(super) lease: Arc<SharedLease>,
    pub(super) relay: Arc<Relay>,
    pub(super) view: watch::Sender<Arc<ClusterView>>,
    pub(super) deleted_vhosts: watch::Sender<DeletedVhosts>,
    pub(super) replicas: Replicas,
}

impl MetaContext {
    pub(super) fn publish(&mut self, member: &mut Member<RealDisk>) {
        self.watches.publish(member.tables());
        self.lease.store(&member.lease());
        if !Arc::ptr_eq(&self.view.borrow(), member.view()) {
            self.relay.on_view(member.view());
            self.view.send_replace(Arc::clone(member.view()));
        }
        let deleted = member.take_deleted_vhosts();
        if !deleted.is_empty() {
            (self.deleted_vhosts).send_modify(|gone| Arc::make_mut(gone).extend(deleted));
        }
        for command in member.take_replica_commands() {
            self.replicas.apply(command);
        }
    }
}
