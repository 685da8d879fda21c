//! Finds the queue that a request names, and says whether this engine serves it.

use std::sync::Arc;

use tanda_model::cluster::group::QueuePlacement;
use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::policy::arguments::queue_text;
use tanda_model::{
    AttachedConsumer, ConnId, Outcome, PublishError, QueueId, QueueKey, Request, SettleBatch,
    SettleError, SettleItem, SettleQueue, TopologyCode, TopologyError, VhostId,
};
use tanda_routing::Cascade;

use super::QueueStore;
use crate::leader::context::{Cx, give_up};

/// Read-only searches among the queues.
#[derive(derive_more::Constructor)]
pub(crate) struct Lookup<'a> {
    store: &'a QueueStore,
}

impl Lookup<'_> {
    /// Finds a queue and checks that the connection may use it.
    pub(crate) fn named_queue(
        &self,
        conn: ConnId,
        (vhost, name): (VhostId, &str),
    ) -> Result<QueueIndex, TopologyError> {
        let Some(index) = self.store.find_in(vhost, name) else {
            let text = format!("no {}", queue_text(name, &self.vhost_text(vhost)));
            return Err(TopologyError::new(TopologyCode::NotFound, text));
        };
        self.check_owner(index, conn)?;
        Ok(index)
    }

    /// Fails if the queue is exclusive to another connection.
    pub(crate) fn check_owner(&self, index: QueueIndex, conn: ConnId) -> Result<(), TopologyError> {
        let owner = self.store.queue(index).consumers.owner();
        if owner.is_none_or(|owner| owner == conn) {
            return Ok(());
        }
        Err(self.locked(index))
    }

    pub(crate) fn locked(&self, index: QueueIndex) -> TopologyError {
        locked_error(&self.text_of(index))
    }

    /// Formats "queue 'q' in vhost '/'" for error messages.
    pub(crate) fn text_of(&self, index: QueueIndex) -> String {
        let identity = &self.store.queue(index).identity();
        let vhost = self.vhost_text(identity.vhost);
        queue_text(&identity.name, &vhost).to_string()
    }

    /// The virtual host's name, for error messages.
    pub(crate) fn vhost_text(&self, vhost: VhostId) -> Arc<str> {
        let name = self.store.state.topology.vhost_name(vhost);
        name.map_or_else(|| format!("#{}", vhost.0).into(), Arc::clone)
    }

    pub(crate) fn find_by_key(&self, key: &QueueKey) -> Option<QueueIndex> {
        match key {
            QueueKey::Name(vhost, name) => self.store.find_in(*vhost, name),
            QueueKey::Id(id) => self.store.index_of(*id),
        }
    }

    /// The queues of a virtual host, without their dead-letter queues.
    pub(crate) fn sources_in(&self, vhost: VhostId) -> Vec<QueueIndex> {
        let queues = &self.store.state.queues;
        let own = queues
            .iter()
            .filter(|(_, it)| it.identity().vhost == vhost && !it.is_dead_letter());
        own.map(|it| it.0)
            .take(queues.sources().of(&vhost))
            .collect()
    }

    /// Finds a queue that can receive messages.
    pub(crate) fn find_open(&self, vhost: VhostId, name: &str) -> Option<QueueIndex> {
        self.store
            .find_in(vhost, name)
            .filter(|it| !self.store.queue(*it).consumers.is_closed())
    }

    /// The id of a queue, or of the queue whose dead letters it holds.
    pub(crate) fn source_id(&self, index: QueueIndex) -> QueueId {
        let queues = &self.store.state.queues;
        queues.at(queues.dedup_owner(index)).identity().id
    }

    /// The automatic dead-letter queue, if it is the target and accepts any dead letter at once.
    pub(crate) fn open_partner(&self, index: QueueIndex) -> Option<QueueIndex> {
        let is_open = |it: &QueueIndex| {
            self.store.queue(*it).settings().overflow() != Some(tanda_model::Overflow::Reject)
        };
        self.store
            .dead_letters_of(index)
            .filter(|it| self.store.queue(index).settings().moves_dead_letters() && is_open(it))
    }

    pub(crate) fn with_dead_letters(
        &self,
        index: QueueIndex,
    ) -> impl Iterator<Item = QueueIndex> + use<> {
        let both = [Some(index), self.store.dead_letters_of(index)];
        both.into_iter().flatten()
    }

    /// The auto-delete exchanges that deleting a queue and its dead-letter queue removes.
    pub(crate) fn dependent_exchanges(&self, index: QueueIndex) -> Vec<ExchangeId> {
        let ids = self
            .with_dead_letters(index)
            .map(|it| self.store.queue(it).identity().id);
        Cascade(&self.store.state.topology).of_queues(ids)
    }

    pub(crate) fn index_in(&self, it: &AttachedConsumer) -> Option<QueueIndex> {
        let queues = &self.store.state.queues;
        it.queue.map_or_else(
            || queues.find_in(it.spec.vhost, &it.spec.queue),
            |id| queues.index_of(id),
        )
    }

    pub(crate) fn settle_queue(
        &self,
        item: &SettleItem,
        batch: &SettleBatch,
    ) -> Option<QueueIndex> {
        match item.queue {
            SettleQueue::Name(name)
            | SettleQueue::Received { name, .. }
            | SettleQueue::Owned { name, .. } => {
                self.store.find_in(batch.vhost, name.text(&batch.data))
            }
            SettleQueue::Id(id)
            | SettleQueue::Held { queue: id, .. }
            | SettleQueue::Delivered { queue: id, .. } => self.store.index_of(id),
        }
    }

    /// Any connection can settle a lease by its queue's name, except in an exclusive queue.
    pub(crate) fn is_locked_for(&self, item: &SettleItem, index: QueueIndex, conn: ConnId) -> bool {
        item.queue.name().is_some() && self.check_owner(index, conn).is_err()
    }

    pub(crate) fn missing_lease(&self, index: Option<QueueIndex>) -> SettleError {
        match self.is_elsewhere(index) {
            true => SettleError::Elsewhere,
            false => SettleError::MessageNotFound,
        }
    }

    /// Whether another engine must answer for a queue; `None` is one that this engine lacks.
    pub(crate) fn is_elsewhere(&self, index: Option<QueueIndex>) -> bool {
        index.map_or_else(
            || self.store.is_data_group(),
            |it| !self.store.placement(it).is_here(),
        )
    }

    /// The queue with this ID, if this engine serves it.
    pub(crate) fn served(&self, id: QueueId) -> Option<QueueIndex> {
        self.store
            .index_of(id)
            .filter(|it| self.store.placement(*it).is_here())
    }

    /// Whether an engine would send this consumer to another group.
    pub(crate) fn would_redirect(&self, it: &AttachedConsumer) -> bool {
        self.is_elsewhere(self.index_in(it))
    }

    /// Refuses a request about a queue of another group. Returns whether it did.
    pub(crate) fn refuse_misdirected(&self, cx: &mut Cx<'_>, request: &Request) -> bool {
        let Some((key, to)) = request.queue().zip(request.reply_to()) else {
            return false;
        };
        let is_elsewhere = self.is_elsewhere(self.find_by_key(&key));
        if is_elsewhere {
            give_up(cx, to, Outcome::Elsewhere);
        }
        is_elsewhere
    }

    /// A target of a batch with [`tanda_model::PublishBatch::as_of`].
    pub(crate) fn placed(&self, id: QueueId, as_of: u64) -> Result<QueueIndex, PublishError> {
        let serves = |it| matches!(it, QueuePlacement::Here { since } if since <= as_of);
        let index = self.store.index_of(id);
        let index = index.filter(|it| {
            serves(self.store.placement(*it)) && !self.store.queue(*it).consumers.is_closed()
        });
        index.ok_or(PublishError::QueueNotFound)
    }

    /// The queue's `x-consumer-timeout` replaces the broker's timeout.
    pub(crate) fn ack_timeout_ms(&self, index: QueueIndex, default_ms: Option<u64>) -> Option<u64> {
        let settings = self.store.queue(index).settings();
        let default_ms = default_ms.filter(|_| settings.default_consumer_timeout);
        settings.consumer_timeout_ms.or(default_ms)
    }
}

/// The error for a queue that is exclusive to another connection. `queue` is already formatted.
pub(crate) fn locked_error(queue: &str) -> TopologyError {
    let text = format!(
        "cannot obtain exclusive access to locked {queue}. It could be originally declared on \
         another connection or the exclusive property value does not match that of the \
         original declaration."
    );
    TopologyError::new(TopologyCode::ResourceLocked, text)
}
