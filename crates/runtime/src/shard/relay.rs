//! Applies the node's routes to its packets, and relays those of other nodes.

use std::{fmt, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use tanda_cluster::{Packet, RelayRoutes};
use tanda_model::ClusterView;

pub(super) struct Relay {
    /// Queues a packet on its direct link.
    send: Arc<dyn Fn(Packet) + Send + Sync>,
    view: Mutex<Arc<ClusterView>>,
}

impl Relay {
    pub(super) fn new(send: Arc<dyn Fn(Packet) + Send + Sync>) -> Self {
        Self {
            send,
            view: Mutex::default(),
        }
    }

    pub(super) fn on_view(&self, view: &Arc<ClusterView>) {
        let before = std::mem::replace(&mut *self.view.lock(), Arc::clone(view));
        for (id, relay) in view.relays.iter().filter(|it| !before.relays.contains(it)) {
            tracing::warn!("the link to node {id} is down, so node {relay} relays its packets");
        }
        for (id, _) in &before.relays {
            if view.relays.iter().all(|it| it.0 != *id) {
                tracing::info!("the packets for node {id} are no longer relayed");
            }
        }
    }

    /// A function that queues one of this node's own packets.
    pub(super) fn sender(self: &Arc<Self>) -> Arc<dyn Fn(Packet) + Send + Sync> {
        let it = Arc::clone(self);
        Arc::new(move |packet| (it.send)(RelayRoutes(&it.view()).apply(packet)))
    }

    /// Returns whether the packet was for another node.
    pub(super) fn pass_on(&self, bytes: &Bytes) -> bool {
        RelayRoutes(&self.view())
            .relay(bytes)
            .map(&*self.send)
            .is_some()
    }

    fn view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.view.lock())
    }
}

impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relay").finish_non_exhaustive()
    }
}
