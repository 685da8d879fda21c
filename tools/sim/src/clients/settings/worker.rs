//! Checks a client's deliveries, and holds them until it settles them.

use std::collections::BTreeMap;

use tanda_model::{
    Content, DeliveryBatch, QueueRequest, SettleBatch, SettleItem, SettleQueue, Settlement,
};

use super::connection::{Connection, Pending};
use super::operator::Target;
use crate::clients::Cx;
use crate::failure::Violation;
use crate::history::jobs::JobRequest;
use crate::history::settings::{FamilyHistory, tag_in};
use crate::invariants::{jobs, protocol};

#[derive(Default)]
pub(super) struct Worker {
    /// The tags of deliveries, and the settlements that the client will send.
    held: Vec<(u64, SettleItem)>,
    /// The consumer of each subscription and get, by token.
    pub(super) consumers: BTreeMap<u32, u64>,
}

impl Worker {
    /// Returns the delivered messages.
    pub(super) fn on_delivery(
        &mut self,
        history: &mut FamilyHistory,
        batch: &DeliveryBatch,
        mut choose: impl FnMut() -> Settlement,
        cx: &Cx<'_>,
    ) -> Result<Vec<Target>, Violation> {
        let mut targets = Vec::new();
        let queue = SettleQueue::Held {
            queue: batch.queue_id,
            holder: batch.holder(),
        };
        for item in &batch.items {
            let settlement = choose();
            let (id, tag) = (
                item.id,
                tag_in(Content::new(item.form, batch.content(item))),
            );
            let tag = tag.ok_or_else(|| Violation {
                invariant: protocol::NAME,
                detail: format!("{item:?} has no tag"),
            })?;
            let lease = history.lease_of(batch, item, tag, cx.history.leaders.exist);
            jobs::on_lease(cx.history, history, id, &lease)?;
            history.jobs.on_lease(lease);
            self.held.push((
                tag,
                SettleItem {
                    queue,
                    id,
                    settlement,
                },
            ));
            let queue = batch.queue.to_string();
            targets.push(Target { queue, id, tag });
        }
        Ok(targets)
    }

    /// Settles the oldest deliveries.
    pub(super) fn settle(
        &mut self,
        most: usize,
        history: &mut FamilyHistory,
        conn: &mut Connection<Pending>,
        cx: &mut Cx<'_>,
    ) {
        let count = most.min(self.held.len());
        if count == 0 {
            return;
        }
        let (mut batch, mut tags) = (SettleBatch::default(), Vec::new());
        for (tag, item) in self.held.drain(..count) {
            cx.trace.note(cx.now, || {
                format!("  {}: {tag:?} {item:?}", history.family.source)
            });
            if item.settlement == Settlement::Ack {
                history.unsettled.remove(&tag);
            } else if let Settlement::Postpone { .. } = item.settlement {
                history.jobs.postponed.insert(tag);
            }
            batch.items.push(item);
            tags.push(tag);
        }
        let tick = cx.history.tick();
        history
            .jobs
            .on_sent(tick, cx.now, JobRequest::Settle { tags });
        conn.send(Pending::Call(tick), QueueRequest::Settle(batch));
    }
}
