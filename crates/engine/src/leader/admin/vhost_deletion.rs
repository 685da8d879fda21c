//! Empties a large virtual host in slices before it is deleted.
//!
//! A parameter marks the virtual host first, so that the next engine completes an interrupted
//! deletion. The data groups receive that parameter too, and then delete their own queues.

use std::collections::VecDeque;

use bytes::Bytes;
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::{ParameterKey, ReplyTo, VhostId};

use super::remove::slice_queues;
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::record::parameter::ParameterRecord;

/// Queues or exchanges that one slice examines.
const SLICE_VISITS: usize = 4096;
/// The memory of the exchanges and bindings that one step may delete with their virtual host.
const TOPOLOGY_BYTES_MAX: usize = 256 << 10;

/// The deletions in progress, in the order of their next slices.
#[derive(Default)]
pub(crate) struct VhostDeletions(VecDeque<Deletion>);

struct Deletion {
    vhost: VhostId,
    /// The queues that remain to be visited. The last step deletes any that were created meanwhile.
    queues: core::ops::Range<QueueIndex>,
    next_exchange: Option<ExchangeId>,
    replies: Vec<ReplyTo>,
}

/// What the engine must delete next.
pub(crate) enum VhostSlice {
    Queues(Vec<QueueIndex>),
    Exchanges(Vec<ExchangeId>),
    Vhost(VhostId, Vec<ReplyTo>),
}

impl VhostDeletions {
    /// Returns false if the caller must delete the virtual host in this step.
    pub(crate) fn begin(
        &mut self,
        cx: &mut Cx<'_>,
        store: &mut QueueStore,
        vhost: VhostId,
        to: ReplyTo,
    ) -> bool {
        let is_large = store.queues().sources().of(&vhost) > slice_queues(store.config())
            || store.topology().memory_bytes_of(vhost) > TOPOLOGY_BYTES_MAX;
        if is_large {
            let (key, value) = (ParameterKey::of_deletion(vhost), Some(Bytes::new()));
            let end = store.commit(cx, ParameterRecord { key, value }.into());
            store.advance_catalog_lsn(end);
            self.follow_marks(store);
        }
        let running = self.0.iter_mut().find(|it| it.vhost == vhost);
        running.map(|it| it.replies.push(to)).is_some()
    }

    /// Starts to empty the marked virtual hosts.
    pub(crate) fn follow_marks(&mut self, store: &QueueStore) {
        for vhost in marked_vhosts(store) {
            if self.0.iter().all(|it| it.vhost != vhost) {
                self.0.push_back(Deletion {
                    vhost,
                    queues: 0..store.queues().end(),
                    next_exchange: Some(ExchangeId(0)),
                    replies: Vec::new(),
                });
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn replies(&self) -> impl Iterator<Item = ReplyTo> {
        self.0.iter().flat_map(|it| &it.replies).copied()
    }

    pub(crate) fn next_slice(&mut self, store: &QueueStore) -> Option<VhostSlice> {
        let mut it = self.0.pop_front()?;
        let slice = if !it.queues.is_empty() {
            VhostSlice::Queues(it.next_queues(store))
        } else if store.is_data_group() {
            // The meta group decides when the virtual host itself ends.
            return None;
        } else if let Some(from) = it.next_exchange {
            VhostSlice::Exchanges(it.next_exchanges(store, from))
        } else {
            return Some(VhostSlice::Vhost(it.vhost, it.replies));
        };
        self.0.push_back(it);
        Some(slice)
    }
}

impl Deletion {
    fn next_queues(&mut self, store: &QueueStore) -> Vec<QueueIndex> {
        let visited = self.queues.by_ref().rev().take(SLICE_VISITS);
        let own = visited.filter(|index| {
            let queue = store.queues().get(*index);
            queue.is_some_and(|it| it.identity().vhost == self.vhost && !it.is_dead_letter())
        });
        own.take(slice_queues(store.config())).collect()
    }

    fn next_exchanges(&mut self, store: &QueueStore, from: ExchangeId) -> Vec<ExchangeId> {
        let mut rest = store.topology().exchanges_from(from);
        let visited = rest.by_ref().take(SLICE_VISITS);
        let own =
            visited.filter(|it| it.declaration.vhost == self.vhost && !it.id().is_predeclared());
        let ids = own
            .map(|it| it.id())
            .take(slice_queues(store.config()))
            .collect();
        self.next_exchange = rest.next().map(|it| it.id());
        ids
    }
}

/// The virtual hosts whose deletion has begun.
pub(crate) fn marked_vhosts(store: &QueueStore) -> Vec<VhostId> {
    let (all, parameters) = (store.topology().vhosts().keys(), &store.state().parameters);
    all.copied()
        .filter(|it| parameters.get(&ParameterKey::of_deletion(*it)).is_some())
        .collect()
}
