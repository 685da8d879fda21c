//! Acknowledgements of all kinds: `ack`, `nack`, `reject`, `recover`.

use tanda_model::{ConnRequest, PoolChange, Request, Settlement, SubRequest};
use tanda_wire::amqp::{ReplyCode, basic};

use super::channel::{Channel, Mode};
use super::fault::Fault;
use super::link::Link;
use super::open::Open;
use crate::own_settlements::OwnSettlements;
use crate::unacked::HeldMessage;

/// Maximum settlements per request.
const ITEMS_MAX: usize = 16 << 10;

/// The delivery tags that a method covers.
#[derive(Clone, Copy, Debug)]
struct TagRange {
    tag: u64,
    multiple: bool,
}

impl Open {
    #[inline]
    pub(super) fn on_ack(
        &mut self,
        link: &mut Link,
        number: u16,
        ack: &basic::Ack,
    ) -> Result<(), Fault> {
        let tags = TagRange {
            tag: ack.delivery_tag,
            multiple: ack.multiple,
        };
        self.settle(link, number, tags, Settlement::Ack)
    }

    pub(super) fn on_nack(
        &mut self,
        link: &mut Link,
        number: u16,
        nack: &basic::Nack,
    ) -> Result<(), Fault> {
        let tags = TagRange {
            tag: nack.delivery_tag,
            multiple: nack.multiple,
        };
        let requeue = nack.requeue;
        self.settle(link, number, tags, Settlement::Nack { requeue })
    }

    pub(super) fn on_reject(
        &mut self,
        link: &mut Link,
        number: u16,
        reject: &basic::Reject,
    ) -> Result<(), Fault> {
        let tags = TagRange {
            tag: reject.delivery_tag,
            multiple: false,
        };
        let settlement = match reject.requeue {
            true => Settlement::RejectAndRequeue,
            false => Settlement::Nack { requeue: false },
        };
        self.settle(link, number, tags, settlement)
    }

    /// Requeues all of the channel's unacked messages.
    pub(super) fn on_recover(
        &mut self,
        link: &mut Link,
        number: u16,
        requeue: bool,
    ) -> Result<(), Fault> {
        if !requeue {
            return Err(Fault::new(ReplyCode::NotImplemented, "requeue=false"));
        }
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        let mut held = Vec::with_capacity(channel.unacked.len());
        channel
            .unacked
            .take_upto(u64::MAX, |_, message| held.push(message));
        for message in held {
            self.settle_one(number, message, Settlement::Nack { requeue: true });
        }
        self.flush(link);
        Ok(())
    }

    #[inline]
    fn settle(
        &mut self,
        link: &mut Link,
        number: u16,
        tags: TagRange,
        settlement: Settlement,
    ) -> Result<(), Fault> {
        let Some(channel) = self.channels.find(number) else {
            return Ok(());
        };
        if let Mode::Tx(_) = channel.mode {
            return settle_in_tx(channel, tags, settlement);
        }
        let is_ack = settlement == Settlement::Ack;
        if !tags.multiple {
            let message = channel.unacked.take(tags.tag);
            let message = message.ok_or_else(|| unknown_tag(tags.tag))?;
            channel.acked += u64::from(is_ack);
            self.settle_one(number, message, settlement);
        } else {
            let upto = upto(channel, tags)?;
            let mut taken = Vec::new();
            channel
                .unacked
                .take_upto(upto, |_, message| taken.push(message));
            channel.acked += if is_ack { taken.len() as u64 } else { 0 };
            for message in taken {
                self.settle_one(number, message, settlement);
            }
        }
        if self.settled.len() >= ITEMS_MAX {
            self.flush(link);
        }
        Ok(())
    }

    #[inline]
    fn settle_one(&mut self, number: u16, message: HeldMessage, settlement: Settlement) {
        if message.consumer == HeldMessage::LOST {
            return;
        }
        self.settled.push(message.settled(settlement));
        if message.consumer == HeldMessage::GET {
            return;
        }
        add(&mut self.freed, message.consumer, 1);
        add(&mut self.pool_freed, number, 1);
    }

    /// Sends the session's own settlements, and refunds the credit of oversized deliveries.
    pub(super) fn settle_own(
        &mut self,
        link: &mut Link,
        number: u16,
        consumer: Option<u32>,
        own: OwnSettlements,
    ) {
        if own.items.is_empty() {
            return;
        }
        link.settle_own(own.items);
        if let Some(consumer) = consumer
            && own.oversized > 0
        {
            add(&mut self.freed, consumer, own.oversized);
            add(&mut self.pool_freed, number, i64::from(own.oversized));
            self.grant(link);
        }
    }

    /// Records that the broker reclaimed a consumer's messages.
    pub(super) fn lose(&mut self, number: u16, consumer: u32) {
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        let mut lost = channel.unacked.lose(consumer);
        if let Mode::Tx(tx) = &mut channel.mode {
            for (_, message, _) in tx.settled.iter_mut().filter(|it| it.1.consumer == consumer) {
                message.consumer = HeldMessage::LOST;
                lost += 1;
            }
            tx.settled.retain(affects_commit);
        }
        add(
            &mut self.pool_freed,
            number,
            i64::try_from(lost).unwrap_or(i64::MAX),
        );
    }

    /// Frees the credit of a message settled in a committed transaction.
    pub(super) fn note_freed(&mut self, number: u16, message: &HeldMessage) {
        if message.consumer != HeldMessage::GET {
            add(&mut self.freed, message.consumer, 1);
            add(&mut self.pool_freed, number, 1);
        }
    }

    /// Grants credit for the settled messages.
    pub(super) fn grant(&mut self, link: &mut Link) {
        for (token, credit) in self.freed.drain(..) {
            let consumer = self.consumers.by_token.get(&token);
            if consumer.is_some_and(|consumer| consumer.is_limited) {
                let sub = link.sub_id(token);
                link.requests
                    .push(Request::Sub(sub, SubRequest::Grant(credit)));
            }
        }
        for (number, count) in self.pool_freed.drain(..) {
            let channel = self.channels.peek(number);
            if channel.is_some_and(|channel| channel.shared_prefetch.is_some()) {
                link.requests.push(Request::Conn(
                    link.conn,
                    ConnRequest::Pool(u32::from(number), PoolChange::Add(count)),
                ));
            }
        }
    }

    /// Requeues a closed channel's unacked messages and removes its shared limit and reply queue.
    pub(super) fn requeue_all(&mut self, link: &mut Link, mut ended: Channel) {
        // Unsubscribing requeued the live consumers' messages; those of cancelled consumers and
        // gets remain.
        let items = ended
            .unacked
            .iter()
            .filter(|message| message.consumer != HeldMessage::LOST)
            .map(|message| message.settled(Settlement::Requeue));
        link.settle_own(items.collect());
        if ended.shared_prefetch.is_some() {
            link.requests.push(Request::Conn(
                link.conn,
                ConnRequest::Pool(u32::from(ended.number), PoolChange::Unlimited),
            ));
        }
        if let Some(queue) = ended.reply_queue.take() {
            self.remove_reply_queue(link, queue);
        }
    }
}

/// The highest tag covered; tag 0 means all.
fn upto(channel: &Channel, tags: TagRange) -> Result<u64, Fault> {
    if tags.tag == 0 {
        return Ok(u64::MAX);
    }
    if !channel.unacked.contains(tags.tag) {
        return Err(unknown_tag(tags.tag));
    }
    Ok(tags.tag)
}

fn settle_in_tx(
    channel: &mut Channel,
    tags: TagRange,
    settlement: Settlement,
) -> Result<(), Fault> {
    let mut taken = Vec::new();
    if tags.multiple {
        let upto = upto(channel, tags)?;
        channel
            .unacked
            .take_upto(upto, |tag, message| taken.push((tag, message, settlement)));
    } else {
        let message = channel.unacked.take(tags.tag);
        let message = message.ok_or_else(|| unknown_tag(tags.tag))?;
        taken.push((tags.tag, message, settlement));
    }
    taken.retain(affects_commit);
    if settlement == Settlement::Ack {
        channel.acked += taken.len() as u64;
    }
    if let Mode::Tx(tx) = &mut channel.mode {
        tx.settled.append(&mut taken);
    }
    Ok(())
}

/// A reclaimed message is already requeued. Any other settlement of it fails the commit.
const fn affects_commit((_, message, settlement): &(u64, HeldMessage, Settlement)) -> bool {
    message.consumer != HeldMessage::LOST || !settlement.is_requeue()
}

fn unknown_tag(tag: u64) -> Fault {
    Fault::precondition(format!("unknown delivery tag {tag}"))
}

/// Adds to a key's count. A linear search suffices, since most reads have one key.
#[inline]
fn add<K: PartialEq, N: core::ops::AddAssign>(counts: &mut Vec<(K, N)>, key: K, more: N) {
    match counts.iter_mut().rev().find(|(known, _)| *known == key) {
        Some((_, count)) => *count += more,
        None => counts.push((key, more)),
    }
}
