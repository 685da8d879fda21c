//! Tracks when an ephemeral queue (exclusive, auto-delete or expiring) is known to exist or to be
//! deleted, along with its bindings and messages.
//!
//! A connection may end before its client knows. A queue that depends on a connection is therefore
//! known to exist only for that client, and other clients' observations are checked against that
//! client's.

use std::collections::BTreeMap;

use tanda_model::Millis;

use super::{Amqp, AmqpQueue, Change, Outcome, Presence};
use crate::failure::Check;
use crate::invariants::amqp::lives;

/// Time allowed for a consumer to start.
const A_WHILE_MS: u64 = 2_000;

/// The connection, logical tick and time at which a request was sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Asked {
    pub(crate) conn: u64,
    pub(crate) tick: u64,
    pub(crate) at: Millis,
}

/// A connection that declared an exclusive queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Owner {
    /// The tick of its last declaration.
    pub(crate) asked: u64,
    /// The tick of its last confirmed declaration.
    pub(crate) proven: Option<u64>,
}

/// The ticks at which a consumer was requested and confirmed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConsumerTicks {
    pub(crate) asked: u64,
    pub(crate) started: Option<u64>,
}

/// The lifetime of an ephemeral queue. Plain `u64` times are logical ticks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Life {
    /// When a declaration was last sent or confirmed.
    pub(crate) made: u64,
    /// When a deletion was last sent or confirmed.
    pub(crate) removed: u64,
    /// Connections that may own the queue.
    pub(crate) owners: BTreeMap<u64, Owner>,
    /// Earlier owners, each with the tick at which the queue was seen to be deleted.
    pub(crate) past_owners: BTreeMap<u64, u64>,
    /// Consumers that may exist, by connection and tag.
    pub(crate) takers: BTreeMap<(u64, String), ConsumerTicks>,
    /// When a client last learned that a consumer had ended.
    pub(crate) taker_left: u64,
    /// The earliest possible expiry; `None` while no expiry timer can be running.
    pub(crate) sure_until: Option<Millis>,
    /// Since when the queue is known to exist, if it is.
    pub(crate) sure_since: u64,
    /// When the queue last lost its owner, as far as clients know.
    pub(crate) freed: u64,
    /// Since when the queue is known to be deleted.
    pub(crate) gone: Option<u64>,
}

impl AmqpQueue {
    /// Whether no request sent so far can still create the queue.
    fn is_unmade_since(&self, asked: Asked) -> bool {
        let pending = |owner: &Owner| owner.proven.is_none_or(|proven| proven < owner.asked);
        self.life.made < asked.tick
            && !self.known.has_open(true)
            && !self.life.owners.values().any(pending)
    }

    /// Whether the queue will not expire soon.
    pub(crate) fn stays_a_while(&self, now: Millis) -> bool {
        let until = self.life.sure_until;
        self.draw.expires_ms.is_none() || until > Some(now.after_ms(A_WHILE_MS))
    }

    /// Records that the queue was used at or after `at`.
    fn use_since(&mut self, at: Millis) {
        if let Some(ms) = self.draw.expires_ms {
            self.life.sure_until = self.life.sure_until.max(Some(at.after_ms(ms)));
        }
    }
}

impl Amqp {
    /// Advances the logical clock.
    pub(crate) const fn tick(&mut self) -> u64 {
        self.ticks += 1;
        self.ticks
    }

    fn ephemeral(&mut self, name: &str) -> Option<&mut AmqpQueue> {
        let queue = self.queues.get_mut(name);
        queue.filter(|queue| queue.draw.is_ephemeral())
    }

    /// Marks queues that may have expired by `now` as possibly deleted.
    pub(crate) fn on_time(&mut self, now: Millis) {
        self.now = now;
        let is_due = |it: &AmqpQueue| {
            let is_over = it.life.sure_until.is_some_and(|until| until <= now);
            it.draw.expires_ms.is_some() && it.known.presence == Presence::Yes && is_over
        };
        let queues = self.queues.iter();
        let due = queues.filter(|(_, it)| is_due(it));
        for name in due.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            self.cap(&name, Presence::Maybe);
        }
    }

    /// The expiries of the durable queues that are known to exist.
    pub(crate) fn durable_expiries_ms(&self) -> impl Iterator<Item = u64> {
        self.queues
            .values()
            .filter(|it| it.draw.durable && it.known.presence == Presence::Yes)
            .filter_map(|it| it.draw.expires_ms)
    }

    /// Restarts the expiry timers after the broker has started.
    pub(crate) fn on_up(&mut self, now: Millis) {
        self.now = now;
        for queue in self.queues.values_mut() {
            queue.use_since(now);
        }
    }

    /// The process ended, and with it all connections, consumers and transient queues.
    pub(super) fn end_ephemeral(&mut self) {
        let tick = self.tick();
        for queue in self.queues.values_mut().filter(|it| it.draw.is_ephemeral()) {
            queue.life.owners.clear();
            queue.life.takers.clear();
            queue.life.sure_until = None;
            if !queue.draw.durable {
                queue.life.gone = Some(tick);
            }
        }
    }

    /// Limits the known state of a queue and its dependents to `most`.
    fn cap(&mut self, name: &str, most: Presence) {
        let Some(queue) = self.queues.get_mut(name) else {
            return;
        };
        let before = queue.known.presence;
        queue.known.cap(most);
        self.follow(name, before);
    }

    /// Propagates a change of the queue's state from `before` to its bindings and messages.
    pub(super) fn follow(&mut self, name: &str, before: Presence) {
        let tick = self.tick();
        let Some(queue) = self.ephemeral(name) else {
            return;
        };
        let after = queue.known.presence;
        if before == after {
            return;
        }
        queue.life.sure_since = tick;
        let most = after.min(Presence::Maybe);
        for (binding, known) in &mut self.bindings {
            if !binding.to_exchange && binding.queue == name {
                known.cap(most);
            }
        }
        if before == Presence::Yes {
            for (tag, message) in self.sent.iter().enumerate() {
                if message.may.contains(name) {
                    let copy = self.copies.entry((tag, name.to_owned())).or_default();
                    copy.may_be_deleted = true;
                }
            }
        }
        self.route_again();
    }

    /// Records that the queue and its messages were deleted at some time after `asked`.
    fn gone_since(&mut self, name: &str, asked: Asked) {
        let tick = self.tick();
        self.cap(name, Presence::No);
        let Some(queue) = self.ephemeral(name) else {
            return;
        };
        queue.life.gone = Some(tick);
        queue.life.freed = tick;
        let owners = core::mem::take(&mut queue.life.owners).into_keys();
        queue.life.past_owners.extend(owners.map(|it| (it, tick)));
        // An unanswered consume may reach the next queue with this name.
        queue.life.takers.retain(|_, it| it.started.is_none());
        self.counts.vanished += 1;
        self.mark_deleted(name, asked);
    }

    /// Marks the messages confirmed before `asked` as deleted with their queue, except dead
    /// letters.
    fn mark_deleted(&mut self, name: &str, asked: Asked) {
        // Not `asked.tick`: later requests of other clients may have run first.
        let went = self.ticks;
        for (tag, message) in self.sent.iter().enumerate() {
            let is_old = matches!(message.outcome, Outcome::Confirmed(at) if at < asked.at);
            if is_old && message.may.contains(name) {
                let copy = self.copies.entry((tag, name.to_owned())).or_default();
                copy.went = Some(went);
            }
        }
    }

    /// Records that a change to an ephemeral queue was sent.
    pub(super) fn note_sent(&mut self, change: &Change, asked: Asked) {
        let (Change::Queue(name) | Change::Delete(name)) = change else {
            return;
        };
        let is_made = matches!(change, Change::Queue(_));
        let Some(queue) = self.ephemeral(name) else {
            return;
        };
        if !is_made {
            queue.life.removed = asked.tick;
            return;
        }
        queue.life.made = asked.tick;
        queue.life.gone = None;
        if queue.draw.exclusive {
            let owner = queue.life.owners.entry(asked.conn);
            let owner = owner.or_insert(Owner {
                asked: asked.tick,
                proven: None,
            });
            owner.asked = asked.tick;
        }
    }

    /// Records that a change was confirmed.
    pub(super) fn note_changed(&mut self, change: &Change, asked: Asked) {
        match change {
            Change::Queue(name) => self.note_declared(name, asked),
            Change::Delete(name) => self.note_removed(name, asked),
            Change::Bind(binding) if !binding.to_exchange => {
                let queue = self.queues.get(&binding.queue);
                let is_older = |it: &AmqpQueue| {
                    it.known.presence != Presence::Yes || asked.tick < it.life.made
                };
                let may_be_old = queue.is_some_and(|it| it.draw.is_ephemeral() && is_older(it));
                if let Some(known) = self.bindings.get_mut(binding).filter(|_| may_be_old) {
                    known.cap(Presence::Maybe);
                }
            }
            Change::Bind(_) | Change::Unbind(_) | Change::Exchange(_) => {}
        }
    }

    fn note_declared(&mut self, name: &str, asked: Asked) {
        let (tick, now) = (self.tick(), self.now);
        let Some(queue) = self.ephemeral(name) else {
            return;
        };
        queue.life.made = tick;
        queue.use_since(asked.at);
        let is_over = queue.life.sure_until.is_some_and(|until| until <= now);
        // Responses on different connections are unordered: a consumer that was seen to end during
        // this request may have ended after it and auto-deleted the queue.
        let had_taker = !queue.life.takers.is_empty() || queue.life.taker_left > asked.tick;
        let may_go = queue.draw.auto_delete && had_taker;
        let mut is_new = false;
        if let Some(owner) = queue.life.owners.get_mut(&asked.conn) {
            is_new = owner.proven.is_none();
            owner.proven = Some(tick);
        }
        if queue.draw.exclusive || may_go || queue.draw.expires_ms.is_some() && is_over {
            self.cap(name, Presence::Maybe);
        }
        if is_new {
            // A previous owner's queue is gone, along with its bindings.
            self.mark_deleted(name, asked);
            for (binding, known) in &mut self.bindings {
                if !binding.to_exchange && binding.queue == name {
                    known.cap(Presence::No);
                }
            }
        }
    }

    fn note_removed(&mut self, name: &str, asked: Asked) {
        let tick = self.tick();
        let Some(queue) = self.ephemeral(name) else {
            return;
        };
        queue.life.removed = tick;
        if queue.life.owners.remove(&asked.conn).is_some() {
            queue.life.freed = tick;
        }
        if queue.is_unmade_since(asked) {
            self.gone_since(name, asked);
        }
    }

    /// Records a new server-named queue.
    pub(crate) fn on_named(&mut self, name: &str, queue: AmqpQueue, asked: Asked) -> Check {
        lives::named(self, name)?;
        self.queues.insert(name.to_owned(), queue);
        self.add_ephemeral_routes(name);
        let change = Change::Queue(name.to_owned());
        self.on_change_sent(&change, asked);
        self.on_changed(&change, asked);
        Ok(())
    }

    /// Records a successful request that proves that the queue exists and resets its expiry.
    pub(crate) fn on_used(&mut self, name: &str, asked: Asked) -> Check {
        if let Some(queue) = self.ephemeral(name) {
            queue.use_since(asked.at);
        }
        self.on_seen(name, asked)
    }

    /// Like `on_used`, for a request that may not reset the expiry.
    pub(crate) fn on_seen(&mut self, name: &str, asked: Asked) -> Check {
        match self.ephemeral(name) {
            Some(queue) => lives::used(name, queue, asked),
            None => Ok(()),
        }
    }

    /// Records a request that was rejected with `code`. `has_consumer` is whether the client
    /// consumes from the queue.
    pub(crate) fn on_refused(
        &mut self,
        name: &str,
        code: u16,
        asked: Asked,
        has_consumer: bool,
    ) -> Check {
        let Some(queue) = self.ephemeral(name) else {
            return Ok(());
        };
        lives::refused(name, code, queue, asked, has_consumer)?;
        self.counts.locked += u64::from(code == lives::RESOURCE_LOCKED);
        let Some(queue) = self.ephemeral(name) else {
            return Ok(());
        };
        if let Some(owner) = queue.life.owners.get(&asked.conn)
            && owner.proven.is_none()
        {
            queue.life.owners.remove(&asked.conn);
        }
        if code == lives::NOT_FOUND {
            if queue.is_unmade_since(asked) {
                self.gone_since(name, asked);
            } else {
                self.cap(name, Presence::Maybe);
            }
        }
        Ok(())
    }

    /// Records that a consume request was sent.
    pub(crate) fn on_consume_sent(&mut self, name: &str, tag: &str, asked: Asked) {
        let Some(queue) = self.ephemeral(name) else {
            return;
        };
        let taker = ConsumerTicks {
            asked: asked.tick,
            started: None,
        };
        queue
            .life
            .takers
            .insert((asked.conn, tag.to_owned()), taker);
        if queue.draw.auto_delete {
            self.cap(name, Presence::Maybe);
        }
    }

    /// Records that a consumer was confirmed.
    pub(crate) fn on_consuming(&mut self, name: &str, tag: &str, asked: Asked) -> Check {
        let tick = self.tick();
        if let Some(queue) = self.ephemeral(name)
            && let Some(taker) = queue.life.takers.get_mut(&(asked.conn, tag.to_owned()))
        {
            taker.started = Some(tick);
        }
        self.on_used(name, asked)
    }

    /// Records that a consume request was rejected.
    pub(crate) fn on_not_consuming(&mut self, name: &str, tag: &str, conn: u64) {
        if let Some(queue) = self.ephemeral(name) {
            queue.life.takers.remove(&(conn, tag.to_owned()));
        }
    }

    /// Records that a client cancelled its consumer.
    pub(crate) fn on_consumed(&mut self, name: &str, tag: &str, asked: Asked) {
        // A node confirms a cancellation also if it reaches no leader.
        let is_exact = self.detached_until < asked.at && !self.disturbed.contains(&asked.conn);
        let tick = self.tick();
        let Some(queue) = self.ephemeral(name) else {
            return;
        };
        queue.life.taker_left = tick;
        let taker = queue.life.takers.remove(&(asked.conn, tag.to_owned()));
        let existed = taker.is_some_and(|taker| taker.started.is_some());
        let is_last = queue.draw.auto_delete && queue.life.takers.is_empty();
        if existed && is_last && is_exact && queue.is_unmade_since(asked) {
            self.gone_since(name, asked);
        }
    }

    /// Records that the broker cancelled a consumer.
    pub(crate) fn on_consumer_ended(&mut self, name: &str, tag: &str, conn: u64) -> Check {
        let Some(queue) = self.ephemeral(name) else {
            return Ok(());
        };
        match queue.life.takers.remove(&(conn, tag.to_owned())) {
            Some(taker) => lives::ended(name, queue, taker),
            None => Ok(()),
        }
    }

    /// Records a clean close, which deletes the connection's exclusive queues.
    pub(crate) fn on_clean_close(&mut self, asked: Asked) {
        let tick = self.tick();
        let queues = self.queues.iter_mut().filter(|(_, it)| it.draw.exclusive);
        let gone = queues.filter_map(|(name, it)| {
            let owner = it.life.owners.remove(&asked.conn)?;
            it.life.freed = tick;
            let is_alone = it.life.owners.is_empty() && it.is_unmade_since(asked);
            (owner.proven.is_some() && is_alone).then(|| name.clone())
        });
        for name in gone.collect::<Vec<_>>() {
            self.gone_since(&name, asked);
        }
    }

    /// Records the queues that exist while no client is connected.
    pub(crate) fn on_found_when_idle(&mut self, found: &[String]) -> Check {
        lives::when_idle(self, found)?;
        let (tick, now) = (self.tick(), self.now);
        let names = self.queues.iter().filter(|(_, it)| it.draw.is_ephemeral());
        for name in names.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            let is_found = found.contains(&name);
            let Some(queue) = self.ephemeral(&name) else {
                continue;
            };
            queue.life.takers.clear();
            queue.life.owners.clear();
            let before = queue.known.presence;
            let is_sure = queue.life.sure_until.is_some_and(|until| until > now);
            queue.known.observe(is_found);
            if queue.draw.expires_ms.is_some() && !is_sure {
                queue.known.cap(Presence::Maybe);
            }
            queue.life.gone = (!is_found).then_some(tick);
            self.follow(&name, before);
        }
        Ok(())
    }
}
