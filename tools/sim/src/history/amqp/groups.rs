//! Records what the checks need to know of the traffic between groups.

use tanda_model::cluster::call::{Call, Return, ReturnKind};
use tanda_model::dead_letter::letter::Address;
use tanda_model::{
    AdminReply, CallProbe, ConnId, Content, Event, GroupReply, PublishBatch, ReplyTo,
};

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

    /// Remembers the dead letters of a call to the meta group until its reply.
    pub(crate) fn on_call(&mut self, reply: ReplyTo, call: &Call) {
        let letters = call.0.letters();
        if letters.is_empty() {
            return;
        }
        let ids = letters.iter().map(|it| {
            let Address::Exchange { source, .. } = &it.address else {
                return None;
            };
            let tag = tag_in(Content::new(it.message.form, &it.message.content))?;
            Some((tag, source.clone()))
        });
        self.relays
            .insert((reply.conn.0, reply.token), ids.collect());
    }

    /// Follows the meta group's replies to those calls.
    pub(crate) fn on_meta_committed(&mut self, events: &[(ConnId, Event)]) {
        for (conn, event) in events {
            if let Event::Admin { token, reply } = event
                && let AdminReply::Group(reply) = &**reply
                && let GroupReply::Return(Return(ReturnKind::Outcomes(outcomes))) = &**reply
                && let Some(ids) = self.relays.remove(&(conn.0, *token))
            {
                let stored = ids
                    .into_iter()
                    .zip(outcomes)
                    .filter(|(_, outcome)| outcome.waits.is_empty() && outcome.failure.is_none());
                for id in stored.filter_map(|it| it.0) {
                    self.copies.entry(id).or_default().has_arrived = true;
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
        let may_be_dropped = may_be_deleted && self.has_failed_disk;
        self.copies.get(id).is_some_and(|it| {
            it.is_relayed && !it.may_be_gone && (it.has_arrived || !may_be_dropped)
        })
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
