//! Checks deliveries and records what they prove.

use tanda_model::{AdminReply, Content, Event, Millis, QueueEvent, TopologyCode};

use crate::coverage::Skippable;
use crate::failure::Check;
use crate::invariants::amqp::{
    deaths, expires_on_time, lives, one_place, redelivered, refused, stays_gone, was_published,
};

use super::{Amqp, Arrived, CopyId, Outcome, origin_of};

impl Amqp {
    /// Checks and records a delivery.
    pub(crate) fn on_delivery(&mut self, now: Millis, message: &Arrived) -> Check {
        was_published::on_delivery(self, message)?;
        self.counts.delivered += 1;
        let sent_by = self.published(message.tag)?.protocol;
        self.counts.crossed += u64::from(message.protocol != sent_by);
        self.counts.redelivered += u64::from(message.is_redelivered);
        self.counts.dead_lettered += u64::from(!message.deaths.is_empty());
        let id = (message.tag, origin_of(&message.queue).to_owned());
        let leased_at = self.take_unread(message);
        let is_late =
            self.may_be_late(now, message) || self.may_be_overtaken(&id, message, leased_at);
        self.checks
            .skips(Skippable::AMQP_DELIVERY, message.is_stale || is_late);
        if message.is_stale {
            return Ok(());
        }
        if is_late {
            let copy = self.copies.entry(id).or_default();
            copy.holder = copy.holder.or(message.holder);
            copy.on_delivered(&message.queue, message.holder);
            return Ok(());
        }
        deaths::on_delivery(self, now, message)?;
        expires_on_time::on_delivery(self, now, message)?;
        let copy = self.copies.entry(id.clone()).or_default().clone();
        stays_gone::on_delivery(message, &copy)?;
        lives::on_delivery(message, &copy)?;
        redelivered::on_delivery(self, message, &copy)?;
        one_place::on_delivery(self, now, message, &copy)?;
        refused::on_delivery(self, message)?;
        self.note_tx(message, copy.tx);
        if self.is_draining {
            let drained = self.drained.entry(message.queue.clone()).or_default();
            drained.push(message.tag);
        }
        let (is_draining, next) = (self.is_draining, self.sent.len());
        let Some(copy) = self.copies.get_mut(&id) else {
            return Ok(());
        };
        let visit = (message.queue.clone(), message.deaths());
        copy.delivered.insert(visit, next);
        copy.deaths = copy.deaths.max(message.deaths());
        copy.holder = message.holder;
        copy.on_delivered(&message.queue, message.holder);
        copy.may_be_gone |= message.holder.is_none();
        if is_draining {
            copy.drained = Some(message.queue.clone());
        }
        Ok(())
    }

    /// A refusal for lack of room closes its connection, and requeues the connection's messages
    /// before the client reads it.
    pub(crate) fn on_reply(&mut self, conn: u64, event: &Event) {
        if let Event::Admin { reply, .. } = event
            && let AdminReply::QueueDeclared(Err(refusal))
            | AdminReply::ExchangeDeclared(Err(refusal))
            | AdminReply::Bound(Err(refusal)) = &**reply
            && refusal.code == TopologyCode::Storage
        {
            self.disturbed.insert(conn);
        }
    }

    /// Records the deliveries that a member passes to a connection. No client may ever read them.
    pub(crate) fn on_released(&mut self, conn: u64, event: &Event) {
        self.on_reply(conn, event);
        let batch = if let Event::Queue(_, QueueEvent::Delivery(batch)) = event {
            Some(batch)
        } else if let Event::Queue(_, QueueEvent::Got(Ok(got))) = event {
            got.batch.as_ref()
        } else {
            None
        };
        let Some((batch, queue)) = batch.and_then(|it| Some((it, self.queues.get(&*it.queue)?)))
        else {
            return;
        };
        let limit = queue.draw.delivery_limit.filter(|_| queue.draw.dead_may_go);
        for item in &batch.items {
            let tag = Content::new(item.form, batch.content(item)).header(b"tag");
            let Some(tag) = tag.and_then(|it| str::from_utf8(&it).ok()?.parse().ok()) else {
                continue;
            };
            let unread = self.unread.entry((conn, tag, batch.queue.to_string()));
            unread.or_default().push_back(batch.leased_at);
            let latest = self
                .leased_at
                .entry((tag, origin_of(&batch.queue).to_owned()))
                .or_default();
            *latest = batch.leased_at.max(*latest);
            if limit.is_some_and(|limit| item.deliveries > limit) {
                let copy = self.copies.entry((tag, batch.queue.to_string()));
                copy.or_default().may_be_gone = true;
            }
        }
    }

    /// The earliest time at which a cluster may have leased this delivery.
    fn take_unread(&mut self, message: &Arrived) -> Option<Millis> {
        let key = (message.holder?.conn, message.tag, message.queue.clone());
        self.unread.get_mut(&key)?.pop_front()
    }

    /// Whether the delivery may have timed out in flight, in which case it does not show where the
    /// message is.
    fn may_be_late(&self, now: Millis, message: &Arrived) -> bool {
        let holder = message.holder.filter(|_| !self.is_draining);
        holder.is_some_and(|it| self.may_have_timed_out(now, &message.queue, it))
    }

    /// Whether the delivery began before its connection was cut off, so that the leader may have
    /// taken the message back and delivered it again.
    pub(crate) fn may_be_overtaken(
        &self,
        id: &CopyId,
        message: &Arrived,
        leased_at: Option<Millis>,
    ) -> bool {
        let holder = message.holder.filter(|_| !self.is_draining);
        let expired_at = holder.and_then(|it| self.expired_at.get(&it.conn).copied());
        // A refused request closes the channel, which requeues the deliveries that are in flight.
        let is_closed =
            holder.is_some_and(|it| it.is_unsure) && leased_at < self.leased_at.get(id).copied();
        leased_at.is_some()
            && (leased_at <= expired_at || is_closed)
            && (self.copies.get(id)).is_some_and(|it| !it.delivered.is_empty())
    }

    /// Records what a delivery reveals about a transaction with an unknown outcome.
    fn note_tx(&mut self, message: &Arrived, acked_by: Option<usize>) {
        let Some(published) = self.sent.get(message.tag) else {
            return;
        };
        let queue = self.queues.get(origin_of(&message.queue));
        let is_durable = published.is_persistent && queue.is_some_and(|it| it.draw.durable);
        let id = (message.tag, origin_of(&message.queue).to_owned());
        let is_late = self.has_ack_timeout(&id);
        let published_by = published.tx;
        if let Some(tx) = published_by.and_then(|tx| self.txs.get_mut(tx)) {
            tx.seen_in.extend(is_durable.then_some(id.1));
        }
        if let Some(tx) = acked_by.and_then(|tx| self.txs.get_mut(tx)) {
            // A late acknowledgement has no effect.
            tx.is_undone |= is_durable && !is_late && tx.outcome == Outcome::Unknown;
        }
    }
}
