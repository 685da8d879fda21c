//! Seeded clients for the AMQP model, which FireMQ shares. Each has one connection, one channel and
//! one synchronous request at a time. They are protocol-neutral; [`link`] does the encoding.

mod answers;
mod consumer;
mod contents;
mod declarer;
mod ephemeral;
mod extras;
mod link;
mod of_amqp;
mod of_fire;
mod producer;
mod refusals;
mod worker;

use std::collections::BTreeMap;

use tanda_model::Millis;

use super::Cx;
use crate::failure::Check;
use crate::history::amqp::{Asked, Change, CopyId, Outcome, Presence, Protocol, QueueDraw};
use crate::random::Random;

pub(crate) use consumer::ConsumerBehavior;
use link::ClientRequest;
pub(crate) use link::Link;

/// The role of an AMQP client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Job {
    /// Publishes with this many unconfirmed messages at most; 0 disables confirms.
    Producer(usize),
    Consumer(ConsumerBehavior),
    /// Consumes and publishes in transactions.
    Worker,
    /// Creates and deletes scratch queues and bindings.
    Declarer,
    /// Declares and uses ephemeral queues.
    EphemeralUser(ConsumerBehavior),
    /// Consumes and acknowledges all messages.
    Drainer,
}

/// A pending synchronous request.
#[derive(Debug)]
enum Call {
    Change(Change),
    /// Declares a server-named queue.
    Name(Box<QueueDraw>),
    /// Checks whether an ephemeral queue exists.
    Look(String),
    Select,
    Qos,
    Consume(String, String),
    Cancel(String),
    Get(String),
    Recover,
    Purge,
    /// The response proves that the broker has processed these acknowledgements.
    Barrier(Vec<CopyId>),
    Commit(usize, Vec<(u64, CopyId)>),
    Rollback(usize, Vec<(u64, CopyId)>),
}

/// The client's state for one channel.
#[derive(Default)]
struct Channel {
    call: Option<Call>,
    /// When `call` was sent.
    asked: Asked,
    /// The tick at which each consumer was requested, by tag.
    began: BTreeMap<String, u64>,
    /// Broker crashes before the channel was opened.
    epoch: u64,
    /// The channel's number as a publisher.
    stream: u64,
    /// Confirms or transactions are on.
    is_selected: bool,
    has_qos: bool,
    /// Publishes that asked for a confirm. `open` has the unconfirmed ones.
    published: u64,
    open: BTreeMap<u64, usize>,
    /// Queues of consumers, by tag.
    consumers: BTreeMap<String, String>,
    /// When the channel first consumed from each queue. `gets` has the same for gets.
    since: BTreeMap<String, Millis>,
    gets: BTreeMap<String, Millis>,
    /// Remaining credit by consumer tag, in protocols that use credit.
    credit: BTreeMap<String, u64>,
    /// A consumer was cancelled, so its deliveries may have been taken back. After a cancel by the
    /// client, only the next settlement reveals that.
    was_cancelled: bool,
    tags: u64,
    held: BTreeMap<u64, CopyId>,
    /// Acknowledgements that no barrier has confirmed yet.
    acked: Vec<CopyId>,
    /// A recover is pending, so incoming deliveries are already requeued.
    is_stale: bool,
    tx: Option<usize>,
    /// Acknowledgements of the transaction.
    tx_acked: Vec<(u64, CopyId)>,
}

pub(crate) struct AmqpClient {
    job: Job,
    pub(crate) protocol: Protocol,
    pub(crate) link: Option<Link>,
    conn: u64,
    channel: Channel,
    /// When the client sent its close.
    left: Option<Asked>,
    /// A separate random stream for extra properties, so that existing seeds replay unchanged.
    /// `None` disables them.
    more: Option<Random>,
}

impl AmqpClient {
    pub(crate) fn new(job: Job) -> Self {
        Self {
            job,
            protocol: Protocol::Amqp,
            link: None,
            conn: 0,
            channel: Channel::default(),
            left: None,
            more: None,
        }
    }

    /// Creates a client for a run that mixes protocols.
    pub(crate) fn by(job: Job, protocol: Protocol, more: Random) -> Self {
        Self {
            protocol,
            more: Some(more),
            ..Self::new(job)
        }
    }

    pub(crate) fn connect(&mut self, conn: u64) {
        self.conn = conn;
        self.link = Some(Link::new(conn, self.protocol));
    }

    /// Whether no request is pending, or the connection is blocked.
    pub(crate) fn is_idle(&self) -> bool {
        let is_answered = self.channel.call.is_none() && self.channel.open.is_empty();
        // Requests sent before the connection was blocked wait until it is unblocked.
        is_answered || self.link.as_ref().is_some_and(|link| link.line.is_paused)
    }

    pub(crate) fn act(&mut self, random: &mut Random, cx: &mut Cx<'_>) {
        let Some(mut link) = self.link.take_if(|link| link.is_free()) else {
            return;
        };
        if self.channel.call.is_none() {
            self.act_on(random, &mut link, cx);
        }
        self.link = Some(link);
    }

    fn act_on(&mut self, random: &mut Random, link: &mut Link, cx: &mut Cx<'_>) {
        self.channel.epoch = cx.history.amqp.epoch;
        if self.job == Job::Drainer {
            return self.drain(link, cx);
        }
        if let Some(change) = cx.history.amqp.missing() {
            return self.change(link, cx, change);
        }
        if random.one_in(150) {
            return self.leave(link, cx);
        }
        match self.job {
            Job::Producer(window) => self.produce(random, link, cx, window),
            Job::Consumer(behavior) => self.consume(random, link, cx, behavior),
            Job::Worker => self.work(random, link, cx),
            Job::Declarer => self.declare(random, link, cx),
            Job::EphemeralUser(behavior) => self.visit(random, link, cx, behavior),
            Job::Drainer => {}
        }
    }

    fn call(&mut self, cx: &mut Cx<'_>, call: Call) {
        let (protocol, job) = (self.protocol, self.job);
        cx.trace
            .note(cx.now, || format!("  {protocol:?} {job:?}: {call:?}"));
        self.channel.call = Some(call);
        self.channel.asked = self.asked(cx);
        if self.is_at_risk(cx) {
            self.on_risk(cx, true);
        }
    }

    /// Stamps a request that is sent now.
    const fn asked(&self, cx: &mut Cx<'_>) -> Asked {
        Asked {
            conn: self.conn,
            tick: cx.history.amqp.tick(),
            at: cx.now,
        }
    }

    /// Closes the connection.
    fn leave(&mut self, link: &mut Link, cx: &mut Cx<'_>) {
        self.forget(cx);
        self.left = Some(self.asked(cx));
        link.ask(ClientRequest::Close);
    }

    /// Sends a passive declare, whose response proves that all earlier frames were processed. With
    /// data groups, it proves that only for its own queue.
    fn barrier(&mut self, link: &mut Link, cx: &mut Cx<'_>) {
        let (amqp, acked) = (&cx.history.amqp, &mut self.channel.acked);
        let covers = |name: &str, id: &CopyId| {
            !amqp.has_groups || amqp.copies.get(id).is_some_and(|it| it.place == name)
        };
        let present = amqp.queues.iter().filter(|(_, queue)| {
            queue.known.presence == Presence::Yes && !queue.draw.is_temporary()
        });
        let covers_none = |name: &&String| !acked.iter().any(|id| covers(name, id));
        let Some(name) = present.map(|it| it.0).min_by_key(covers_none) else {
            return;
        };
        link.ask(ClientRequest::Check(name));
        let covered = acked.extract_if(.., |id| covers(name, id)).collect();
        self.call(cx, Call::Barrier(covered));
    }

    /// Resets the channel: its deliveries are requeued and its pending requests get no response.
    fn forget(&mut self, cx: &mut Cx<'_>) {
        let channel = core::mem::take(&mut self.channel);
        let conn = self.conn;
        let amqp = &mut cx.history.amqp;
        let committing = match &channel.call {
            Some(Call::Commit(_, acked) | Call::Rollback(_, acked)) => acked.as_slice(),
            _ => &[],
        };
        let acked = channel.tx_acked.iter().chain(committing).map(|(_, id)| id);
        for id in channel.held.values().chain(acked) {
            amqp.on_gone(id, conn);
        }
        for tag in channel.open.into_values() {
            amqp.on_unknown(tag);
        }
        if let Some(tx) = channel.tx {
            amqp.on_tx_gone(tx, Outcome::RolledBack);
        }
        match channel.call {
            Some(Call::Change(change)) => amqp.on_change_lost(&change, channel.epoch),
            Some(Call::Name(_)) => amqp.names_lost += 1,
            Some(Call::Commit(tx, _)) => amqp.on_tx_gone(tx, Outcome::Unknown),
            Some(Call::Rollback(tx, _)) => amqp.on_tx_gone(tx, Outcome::RolledBack),
            _ => {}
        }
    }

    /// Handles the loss of the connection.
    pub(crate) fn on_lost(&mut self, cx: &mut Cx<'_>) {
        self.forget(cx);
        self.left = None;
        self.link = None;
    }

    /// Handles bytes from the broker.
    pub(crate) fn on_bytes(&mut self, bytes: &[u8], cx: &mut Cx<'_>) -> Check {
        let Some(mut link) = self.link.take() else {
            return Ok(());
        };
        link.receive(bytes);
        let checked = self.take(&mut link, cx);
        self.link = Some(link);
        checked
    }

    fn take(&mut self, link: &mut Link, cx: &mut Cx<'_>) -> Check {
        while let Some(said) = link.next()? {
            if link.line.is_over {
                self.on_message_after_close(&said, cx);
            } else {
                self.on_broker_message(link, said, cx)?;
            }
        }
        Ok(())
    }
}
