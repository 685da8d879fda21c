//! Deletes queues. The engine passes each deletion to the other handlers.

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::manage::job_batches::NEEDED_BY_FINAL_JOB;
use tanda_model::{
    ConnId, DeleteQueueError, EngineConfig, Lsn, QueueId, TopologyCode, TopologyError, VhostId,
};
use tanda_routing::TopologyRecord;

use crate::leader::cleanup::{DeletedQueue, DeletedQueues};
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::delivery::Scheduler;
use crate::leader::enqueue::Inbound;
use crate::leader::inspect::job_batches::needed_queues;
use crate::leader::queue::dead_letters::rules::keeps_dead_letters;
use crate::leader::store::accounting::Accounting;
use crate::leader::store::ledgers::Ledgers;
use crate::record::POSITIONS_MAX;
use crate::record::catalog::CatalogRecord;

/// Waits for throttle buckets dropped in one slice.
const SLICE_BUCKETS: usize = 1024;

/// The queues that one step deletes. Each costs about as much as 16 messages.
pub(super) fn slice_queues(config: &EngineConfig) -> usize {
    config.slice().div_ceil(16)
}

/// Preconditions for deleting a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OnlyIf {
    /// The queue has no consumers.
    pub(crate) unused: bool,
    /// The queue has no ready messages, its automatic dead-letter queue has none at all, and no
    /// final job needs it.
    pub(crate) empty: bool,
    /// Neither the queue nor its automatic dead-letter queue has a message in any state, a
    /// schedule, an unfinished job batch or a consumer.
    pub(crate) idle: bool,
}

impl OnlyIf {
    pub(crate) const IDLE: Self = Self {
        unused: true,
        empty: true,
        idle: true,
    };

    /// The flags of an AMQP or FireMQ deletion.
    pub(crate) const fn amqp(unused: bool, empty: bool) -> Self {
        Self {
            unused,
            empty,
            idle: false,
        }
    }
}

/// Checks and logs deletions, and frees deleted queues.
#[derive(derive_more::Constructor)]
pub(crate) struct Remover<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    deleted_queues: &'a mut DeletedQueues,
}

impl Remover<'_> {
    /// Finds the queue of Fila's `DeleteQueue`, if the connection may delete it.
    pub(crate) fn check_delete(
        &self,
        conn: ConnId,
        (vhost, name): (VhostId, &str),
    ) -> Result<QueueIndex, DeleteQueueError> {
        let found = self.core.find_in(vhost, name);
        let index = found.ok_or(DeleteQueueError::NotFound)?;
        if self.core.queue(index).is_dead_letter() {
            return Err(DeleteQueueError::ReservedName);
        }
        self.core
            .lookup()
            .check_owner(index, conn)
            .map_err(|_locked| DeleteQueueError::Exclusive)?;
        Ok(index)
    }

    /// Checks an AMQP or FireMQ deletion. Returns the queue with its number of messages, or `None`
    /// if it does not exist, which is no error.
    pub(crate) fn check_remove(
        &mut self,
        cx: &mut Cx<'_>,
        conn: ConnId,
        (vhost, name): (VhostId, &str),
        only: OnlyIf,
    ) -> Result<Option<(QueueIndex, u64)>, TopologyError> {
        let Some(index) = self.core.find_in(vhost, name) else {
            return Ok(None);
        };
        self.core.lookup().check_owner(index, conn)?;
        Scheduler::new(self.core).catch_up(cx, index);
        let queue = self.core.queue(index);
        let precondition = TopologyCode::PreconditionFailed;
        if queue.is_dead_letter() {
            let text = self.core.lookup().text_of(index);
            let text = format!(
                "{text} holds the dead letters of another queue and exists as long as that queue"
            );
            return Err(TopologyError::new(precondition, text));
        }
        if only.unused && queue.consumers.has_any() || only.idle && !self.is_idle(index) {
            let text = format!("{} in use", self.core.lookup().text_of(index));
            return Err(TopologyError::new(precondition, text));
        }
        // Letters in transit outlive their queue, but then no longer wait for a full target.
        let waiting = &queue.pending_dead_letters.waiting;
        let letters = match keeps_dead_letters(queue.settings()) {
            true => waiting.len() as u64,
            false => waiting.held_up().messages,
        };
        let messages = queue.depth() + letters;
        if only.empty && messages > 0 {
            let text = format!("{} not empty", self.core.lookup().text_of(index));
            return Err(TopologyError::new(precondition, text));
        }
        let dead_letters = self.core.dead_letters_of(index);
        if let Some(it) =
            dead_letters.filter(|it| only.empty && self.core.queue(*it).messages() > 0)
        {
            let text = format!("{} not empty", self.core.lookup().text_of(it));
            return Err(TopologyError::new(precondition, text));
        }
        if only.empty && !needed_queues(self.core, vhost, Some(name)).is_empty() {
            let text = format!("queue '{name}' {NEEDED_BY_FINAL_JOB}");
            return Err(TopologyError::new(precondition, text));
        }
        Ok(Some((index, messages)))
    }

    fn is_idle(&self, index: QueueIndex) -> bool {
        self.core.lookup().with_dead_letters(index).all(|index| {
            let queue = self.core.queue(index);
            let job_batches = queue.job_batches().counts();
            queue.messages() == 0
                && queue.pending_dead_letters.len() == 0
                && queue.schedules.is_none()
                && queue
                    .reports
                    .as_ref()
                    .is_none_or(|it| it.accounts.pinned().messages == 0)
                && job_batches.open + job_batches.closed + job_batches.waiting_final_jobs == 0
                && !queue.consumers.has_any()
        })
    }

    /// Logs a deletion, and returns the record and the position that a reply waits for.
    pub(crate) fn log_deletion(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        exchanges: Vec<ExchangeId>,
    ) -> (CatalogRecord, Lsn) {
        let dead_letters = self.core.dead_letters_of(index);
        let partner = dead_letters.map_or(QueueId(0), |it| self.core.queue(it).identity().id);
        let queue = self.core.queue(index);
        let (id, is_transient) = (queue.identity().id, queue.is_transient());

        let record = CatalogRecord::QueueDeleted {
            id,
            dead_letters: partner,
            exchanges,
        };
        let end = self.core.log(cx, &record);
        // The restart of a single node deletes a transient queue anyway.
        let must_wait = !is_transient || self.core.config().is_replicated;
        let after = if must_wait { end } else { Lsn::ZERO };
        self.core.advance_catalog_lsn(after);
        (record, after)
    }

    /// Ends the subscriptions of a queue that is being deleted, and stops counting it.
    pub(crate) fn release(&mut self, cx: &mut Cx<'_>, index: QueueIndex) {
        Ledgers::new(self.core).on_queue_deleted(cx, index);
        self.core.subscriptions().end_subscriptions(cx, index);
        self.disown(index);
        Accounting::new(self.core).on_released(index);
        let queue = self.core.queue(index);
        self.inbound
            .key_limits
            .on_queue_deleted(queue.identity().id);
    }

    /// Removes an exclusive queue from its connection's list.
    fn disown(&mut self, index: QueueIndex) {
        let queue = self.core.store.queue_mut(index);
        let id = queue.identity().id;
        if let Some(owner) = queue.consumers.take_owner()
            && let Some(conn) = self.core.consumers.conn_mut(owner)
        {
            conn.owned.remove(&id);
        }
    }

    /// Takes the queues that a record has deleted, to free them in slices.
    pub(crate) fn retire_deleted(&mut self) {
        for (index, queue) in Accounting::new(self.core).take_deleted() {
            self.deleted_queues.add(index, queue);
        }
    }

    /// Deletes transient exchanges at the end of a single node's recovery. Only the log of a
    /// cluster holds any. Removing transient objects deletes no auto-delete exchange.
    /// Returns the transient queues, for the caller to delete.
    #[must_use]
    pub(crate) fn delete_transient_exchanges(&mut self, cx: &mut Cx<'_>) -> Vec<QueueIndex> {
        let exchanges = self.core.topology().transient_exchanges();
        for exchanges in exchanges.chunks(POSITIONS_MAX) {
            self.core.commit(
                cx,
                TopologyRecord::ExchangesDeleted(exchanges.to_vec()).into(),
            );
        }
        let queues = self.core.queues().iter();
        let transient = queues.filter(|(_, queue)| queue.is_transient());
        transient.map(|(index, _)| index).collect()
    }

    /// Runs one cleanup slice on the most recently deleted queue.
    pub(crate) fn clean_up_deleted(&mut self, cx: &mut Cx<'_>) {
        let Some(mut deleted) = self.deleted_queues.pending.pop() else {
            return;
        };
        if !self.clean_up_slice(cx, &mut deleted) {
            self.deleted_queues.pending.push(deleted);
            return;
        }
        Accounting::new(self.core).on_freed(deleted.index, &deleted.queue);
        self.deleted_queues.garbage.push(deleted);
    }

    /// Returns true when only memory remains to be freed.
    fn clean_up_slice(&mut self, cx: &mut Cx<'_>, deleted: &mut DeletedQueue) -> bool {
        if !deleted.queue.throttled.forget_some(SLICE_BUCKETS) {
            return false;
        }
        let free_page = |slot| cx.journal.free_page(slot);
        deleted.queue.state.release(
            &mut deleted.cursor,
            &mut self.core.storage_mut().segments,
            free_page,
        )
    }
}
