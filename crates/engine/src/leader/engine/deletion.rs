//! Dispatches the deletion of queues and virtual hosts to the handlers that hold a part of them.

use tanda_model::ids::{ExchangeId, QueueIndex};
use tanda_model::typed::DataType;
use tanda_model::{AdminReply, Lsn, ReplyTo, VhostId};

use crate::Engine;
use crate::leader::admin::remove::OnlyIf;
use crate::leader::admin::vhost_deletion::VhostSlice;
use crate::leader::context::{Cx, reply_after};

impl Engine {
    pub(super) fn on_remove_queue(
        &mut self,
        cx: &mut Cx<'_>,
        to: ReplyTo,
        name: (VhostId, &str),
        only: OnlyIf,
    ) {
        let checked = remover!(self).check_remove(cx, to.conn, name, only);
        let (after, result) = match checked {
            Ok(Some((index, messages))) => (self.delete_queues(cx, [index]), Ok(messages)),
            Ok(None) => (self.core.catalog_lsn(), Ok(0)),
            Err(error) => (self.core.catalog_lsn(), Err(error)),
        };
        reply_after(cx, to, after, AdminReply::QueueRemoved(result));
    }

    /// Deletes one slice of a closed connection's exclusive queues.
    pub(super) fn delete_closed(&mut self, cx: &mut Cx<'_>) {
        let queues = self.closed.begin_slice(&self.core);
        let after = self.delete_queues(cx, queues);
        self.closed.end_slice(cx, after);
    }

    /// Deletes a part of a virtual host, or the virtual host with all that it still has.
    pub(super) fn delete_in_vhost(&mut self, cx: &mut Cx<'_>, slice: VhostSlice) {
        match slice {
            VhostSlice::Queues(queues) => _ = self.delete_queues(cx, queues),
            VhostSlice::Exchanges(ids) => catalog!(self).delete_exchanges(cx, ids),
            VhostSlice::Vhost(id, replies) => {
                self.delete_queues(cx, self.core.lookup().sources_in(id));
                catalog!(self).delete_empty_vhost(cx, id);
                self.core.change().throttles.on_vhost_deleted(id);
                for to in replies {
                    self.answer(cx, to, AdminReply::VhostDeleted(Ok(id)));
                }
            }
        }
    }

    /// Deletes queues with their dead-letter queues, and the auto-delete exchanges that lose their
    /// last binding. Returns the log position that a reply waits for.
    pub(super) fn delete_queues(
        &mut self,
        cx: &mut Cx<'_>,
        queues: impl IntoIterator<Item = QueueIndex>,
    ) -> Lsn {
        let deleted = queues.into_iter().map(|index| {
            let exchanges = self.core.lookup().dependent_exchanges(index);
            self.delete_with(cx, index, exchanges)
        });
        deleted.max().unwrap_or(Lsn::ZERO)
    }

    /// Tells every handler that has something of the queue.
    pub(super) fn delete_with(
        &mut self,
        cx: &mut Cx<'_>,
        index: QueueIndex,
        exchanges: Vec<ExchangeId>,
    ) -> Lsn {
        for index in self.core.lookup().with_dead_letters(index) {
            dead_letters!(self).flush_dead_letters(cx, index);
            job_batch_runner!(self).before_deletion(cx, index);
            orphan_keeper!(self).on_source_deleted(cx, index);
        }
        let it = self.core.queue(index).identity();
        let (id, vhost, name) = (it.id, it.vhost, it.name.clone());
        let (record, after) = remover!(self).log_deletion(cx, index, exchanges);
        for index in self.core.lookup().with_dead_letters(index) {
            remover!(self).release(cx, index);
            reconfigurer!(self).withdraw_policy_throttles(cx.now, index);
            script_runs!(self).abandon_scripts(cx, index, &mut self.replies);
        }
        locator!(self).on_queue_removed(cx, index);
        self.transfers.incoming.on_queue_deleted(id);
        // Applied last: consumers and scripts are notified while the queue is still there.
        catalog!(self).apply_topology(record);
        remover!(self).retire_deleted();
        kv!(self).forget_object(cx, vhost, &name, DataType::ReliableQueue, id.0.into());
        after
    }
}
