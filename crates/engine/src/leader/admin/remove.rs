//! Explicit and automatic queue deletion.

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_routing::TopologyRecord;

use crate::leader::context::{Cx, reply_after};
use crate::record::POSITIONS_MAX;
use crate::record::catalog::CatalogRecord;
use crate::typed::DataType;
use crate::{
    AdminReply, ConnId, Engine, Lsn, QueueId, ReplyTo, TopologyCode, TopologyError, VhostId,
};

/// Preconditions for deleting a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OnlyIf {
    /// The queue has no consumers.
    pub(crate) unused: bool,
    /// The queue has no ready messages.
    pub(crate) empty: bool,
}

impl Engine {
    pub(crate) fn on_remove_queue(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        name: (VhostId, &str),
        only: OnlyIf,
    ) {
        let (after, result) = match self.remove_queue(cx, to.conn, name, only) {
            Ok((after, removed)) => (after, Ok(removed)),
            Err(error) => (self.catalog_lsn, Err(error)),
        };
        reply_after(cx, to, after, AdminReply::QueueRemoved(result));
    }

    /// Deletes a closing connection's exclusive queues before the close is confirmed.
    pub(crate) fn on_remove_own_queues(&mut self, cx: &mut Cx<'_>, to: ReplyTo) {
        let (after, messages) = self.delete_owned(cx, to.conn);
        reply_after(cx, to, after, AdminReply::QueueRemoved(Ok(messages)));
    }

    /// Returns the log position the reply waits for and the number of messages deleted.
    fn remove_queue(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        (vhost, name): (VhostId, &str),
        only: OnlyIf,
    ) -> Result<(Lsn, u64), TopologyError> {
        let Some(index) = self.state.queues.find_in(vhost, name) else {
            return Ok((self.catalog_lsn, 0));
        };
        self.check_owner(index, conn)?;
        self.catch_up(cx, index);
        let queue = self.state.queues.at(index);
        let precondition = TopologyCode::PreconditionFailed;
        if queue.is_dead_letter() {
            let text = self.text_of(index);
            let text = format!(
                "{text} holds the dead letters of another queue and exists as long as that queue"
            );
            return Err(TopologyError::new(precondition, text));
        }
        if only.unused && queue.has_consumers() {
            let text = format!("{} in use", self.text_of(index));
            return Err(TopologyError::new(precondition, text));
        }
        let messages = queue.depth() + queue.pending_dead_letters.waiting.len() as u64;
        if only.empty && messages > 0 {
            let text = format!("{} not empty", self.text_of(index));
            return Err(TopologyError::new(precondition, text));
        }
        Ok((self.delete_queue(cx, index), messages))
    }

    /// Deletes a queue, its dead-letter queue, their messages, and auto-delete exchanges that lose
    /// their last binding. Returns the log position the reply waits for.
    pub(crate) fn delete_queue(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> Lsn {
        self.flush_dead_letters(cx, index);
        let id = self.state.queues.at(index).identity().id;
        self.delete_with(cx, index, self.state.topology.cascade_of_queue(id))
    }

    fn delete_with(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        exchanges: Vec<ExchangeId>,
    ) -> Lsn {
        let dead_letters = self.state.queues.dead_letters_of(index);
        let partner = dead_letters.map_or(QueueId(0), |it| self.state.queues.at(it).identity().id);
        let queue = self.state.queues.at(index);
        let (id, is_transient) = (queue.identity().id, queue.is_transient());
        let (vhost, name) = (queue.identity().vhost, queue.identity().name.clone());
        let record = CatalogRecord::QueueDeleted {
            id,
            dead_letters: partner,
            exchanges,
        };
        // Applied last: consumers and scripts are notified while the queue is still there.
        let end = self.log(cx, &record);
        // A restart deletes a transient queue anyway, so the reply need not wait.
        let after = if is_transient { Lsn::ZERO } else { end };
        self.catalog_lsn = self.catalog_lsn.max(after);
        for index in [Some(index), dead_letters].into_iter().flatten() {
            self.end_subscriptions(cx, index);
            self.withdraw_policy_throttles(cx.now, index);
            self.abandon_scripts(cx, index);
            self.disown(index);
            self.quotas.remove_queue(self.state.queues.at_mut(index));
        }
        self.key_limits.on_queue_deleted(id);
        self.on_queue_removed(cx, index);
        self.apply_catalog(record);
        for (index, queue) in self.state.queues.take_deleted() {
            if let Some(armed) = queue.armed {
                self.agenda.timers.remove(&(armed, index));
            }
            if queue.runnable {
                self.agenda.runnable.retain(|other| *other != index);
            }
            self.monitor.on_deleted();
            self.pressure.usage.on_deleted(index, &queue);
            self.deleted_queues.add(index, queue);
        }
        self.forget_object(cx, vhost, &name, DataType::ReliableQueue, id.0.into());
        after
    }

    /// Removes an exclusive queue from its connection's list.
    fn disown(&mut self, index: QueueIndex) {
        let queue = self.state.queues.at_mut(index);
        let id = queue.identity().id;
        if let Some(owner) = queue.owner.take()
            && let Some(conn) = self.consumers.conn_mut(owner)
        {
            conn.owned.retain(|other| *other != id);
        }
    }

    /// Deletes a connection's exclusive queues. Returns the log position the reply waits for and
    /// the number of messages deleted.
    pub(crate) fn delete_owned(&mut self, cx: &mut Cx<'_>, conn: ConnId) -> (Lsn, u64) {
        let owned = self.consumers.conn_mut(conn);
        let owned = owned.map(|it| core::mem::take(&mut it.owned));
        let (mut after, mut messages) = (Lsn::ZERO, 0);
        for id in owned.unwrap_or_default() {
            if let Some(index) = self.state.queues.index_of(id) {
                messages += self.state.queues.at(index).depth();
                after = after.max(self.delete_queue(cx, index));
            }
        }
        (after, messages)
    }

    /// Deletes an auto-delete queue that has no consumers left. Returns whether it did.
    pub(crate) fn auto_delete_if_unconsumed(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> bool {
        let queue = self.state.queues.at(index);
        let should_delete = !queue.has_consumers()
            && queue
                .config()
                .amqp
                .as_ref()
                .is_some_and(|policy| policy.auto_delete);
        if should_delete {
            self.delete_queue(cx, index);
        }
        should_delete
    }

    /// Deletes a queue whose `x-expires` has elapsed. Returns whether it did.
    pub(crate) fn delete_if_unused(&mut self, cx: &mut Cx<'_>, index: QueueIndex) -> bool {
        let should_delete = self
            .state
            .queues
            .at(index)
            .unused_until()
            .is_some_and(|at| at <= cx.now);
        if should_delete && self.is_preparing {
            self.state.queues.at_mut(index).used_at = cx.now;
            return false;
        }
        if should_delete {
            self.delete_queue(cx, index);
        }
        should_delete
    }

    /// Deletes transient queues at the end of a single node's recovery. The log of a cluster also
    /// holds transient exchanges and bindings, whose removal deletes no auto-delete exchange.
    pub(crate) fn delete_transient(&mut self, cx: &mut Cx<'_>) {
        let exchanges = self.state.topology.transient_exchanges();
        for exchanges in exchanges.chunks(POSITIONS_MAX) {
            self.commit(
                cx,
                TopologyRecord::ExchangesDeleted(exchanges.to_vec()).into(),
            );
        }
        let queues = self.state.queues.iter();
        let transient = queues.filter(|(_, queue)| queue.is_transient());
        for index in transient.map(|(index, _)| index).collect::<Vec<_>>() {
            // A record may name a transient queue as a dead-letter queue, already deleted with its
            // source.
            if self.state.queues.get(index).is_some() {
                self.flush_dead_letters(cx, index);
                self.delete_with(cx, index, Vec::new());
            }
        }
    }
}
