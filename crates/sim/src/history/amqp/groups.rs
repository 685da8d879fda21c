//! Records what the checks need to know of the traffic between groups.

use tanda_engine::{AdminReply, CallProbe, ConnId, Content, Event, GroupReply, PublishBatch};

use super::{Amqp, CopyId, Dead, Presence, Tx, tag_of};
use crate::history::QueueGroups;

impl Amqp {
    /// Follows an engine's committed events. A dead letter that has left its group once must reach
    /// its target, whatever happens to its queue.
    pub(crate) fn on_committed(&mut self, events: &mut [(ConnId, Event)]) {
        for (_, event) in events {
            if let Event::Admin { reply, .. } = event
                && let AdminReply::Group(reply) = &mut **reply
                && let GroupReply::Call(_, call) = &mut **reply
            {
                for (queue, content) in CallProbe(call).dead_letters() {
                    if let Some(tag) = tag_in(content).filter(|_| self.has_lasting_target(queue)) {
                        self.copies
                            .entry((tag, queue.to_owned()))
                            .or_default()
                            .is_relayed = true;
                    }
                }
            }
        }
    }

    fn has_lasting_target(&self, queue: &str) -> bool {
        let draw = self.queues.get(queue).map(|it| &it.draw);
        let draw = draw.filter(|it| it.dead == Some(Dead::Stay) && it.keeps_dead() && !it.is_lossy);
        let target = draw.and_then(|it| self.queues.get(it.dead_key.as_ref()?));
        target.is_some_and(|it| it.known.presence == Presence::Yes)
    }

    /// Whether a relayed dead letter must still exist. A deletion cannot log the dead letters on a
    /// full disk, or those that it fails to read.
    pub(crate) fn keeps_relayed(&self, id: &CopyId) -> bool {
        let may_be_deleted = self
            .queues
            .get(&id.1)
            .is_none_or(|it| it.draw.is_ephemeral());
        self.copies
            .get(id)
            .is_some_and(|it| it.is_relayed && !it.may_be_gone)
            && !(may_be_deleted && self.has_failed_disk)
    }

    /// Records the groups of the queues when an engine handles a part of a transaction.
    pub(crate) fn on_tx_part(&mut self, batch: &PublishBatch, groups: QueueGroups) {
        let number = batch.items.first().and_then(|item| {
            let bytes = batch.data.get(item.content.start as usize..)?;
            let content = Content::new(item.form, bytes.get(..item.content.len as usize)?);
            self.sent.get(tag_in(content)?)?.tx
        });
        if let Some(tx) = number.and_then(|it| self.txs.get_mut(it)) {
            tx.groups = groups;
        }
    }

    /// Whether a transaction is known to have found two queues in the same group.
    pub(crate) fn is_same_group(&self, tx: &Tx, a: &str, b: &str) -> bool {
        let group = tx.groups.get(a);
        !self.has_groups || a == b || group.is_some() && group == tx.groups.get(b)
    }
}

fn tag_in(content: Content<'_>) -> Option<usize> {
    tag_of(content.payload().ok()?)
}
