//! Connects AMQP clients, and counts, drains and deletes their queues at the end of a run.

use std::collections::BTreeMap;

use tanda_model::{AdminReply, AdminRequest, QueueExplanation, VhostId};

use crate::Situation;
use crate::clients::{AmqpClient, Client, Job, Role};
use crate::coverage::Skippable;
use crate::failure::{Check, Violation, ensure};
use crate::history::amqp::{Presence, Protocol};
use crate::host::Answer;
use crate::invariants::amqp::{
    ack_timeouts, all_or_nothing, counts, in_order, nothing_lost, refused, unexpected,
};
use crate::invariants::recovers::LetterTarget;
use crate::invariants::{purge_is_exact, recovers};
use crate::random::Random;

use super::World;

/// Simulated time limit for pending responses.
const ANSWER_MS_MAX: u64 = 60_000;
/// Simulated time limit for the drain: many times the longest TTL.
const DRAIN_MS_MAX: u64 = 120_000;

/// Ready messages and those in flight, by queue.
type Counted = BTreeMap<String, (u64, u64)>;

impl World {
    pub(super) fn connect_amqp(&mut self, index: usize, host: usize) {
        let Some(Client {
            role: Role::Amqp(client),
            ..
        }) = self.clients.get_mut(index)
        else {
            return;
        };
        let conn = match client.protocol {
            Protocol::Amqp => self.hosts[host].accept_amqp(index, self.now),
            Protocol::Fire => self.hosts[host].accept_fire(index, self.now),
        };
        if let Some(conn) = conn {
            client.connect(conn);
            self.trace.event(self.now, "connect amqp", conn, &[]);
        }
    }

    /// An AMQP client lacks the capability `connection.blocked`, so it cannot know why it waits.
    pub(super) fn is_restricted(&self, client: usize) -> bool {
        let is_restricted =
            (self.hosts.conns()).any(|(_, it)| it.client == client && it.is_restricted);
        self.history
            .checks
            .note(Situation::RestrictedClient, is_restricted);
        is_restricted
    }

    fn amqp_is_idle(&self) -> bool {
        self.clients
            .iter()
            .enumerate()
            .all(|(index, client)| match &client.role {
                Role::Amqp(client) => client.is_idle() || self.is_restricted(index),
                Role::Amaquet(client) => client.is_idle(),
                Role::Producer(_) | Role::Consumer(_) | Role::Admin(_) | Role::Worker(_) => true,
            })
    }

    /// Waits for requests that a full command channel has delayed.
    pub(super) fn finish_amqp(&mut self) -> Check {
        let until = self.now.after_ms(ANSWER_MS_MAX);
        while !self.amqp_is_idle() {
            ensure(self.now < until, unexpected::NAME, || {
                "a client's request gets no response".to_owned()
            })?;
            self.wait()?;
            self.run_until_idle()?;
        }
        Ok(())
    }

    /// Waits until acknowledgement timeouts have requeued the messages of idle consumers.
    pub(super) fn time_out_amqp(&mut self) -> Check {
        let queues = self.history.amqp.queues.iter();
        let queues = queues.filter(|(_, it)| it.known.presence == Presence::Yes);
        let timed = queues.filter_map(|(name, it)| Some((name.clone(), it.draw.ack_timeout_ms?)));
        let timed: Vec<(String, u64)> = timed.collect();
        let Some(timeout_ms) = timed.iter().map(|(_, ms)| *ms).max() else {
            return Ok(());
        };
        let since = self.now;
        loop {
            let counted = self.count_amqp()?;
            let held = timed.iter().filter_map(|(name, _)| counted.get(name));
            let held = held.map(|(_, held)| *held).sum();
            ack_timeouts::when_idle(since, self.now, timeout_ms, held)?;
            if held == 0 {
                return Ok(());
            }
            self.wait_between_queries()?;
        }
    }

    /// Gets the counters of the AMQP queues through the administrator.
    fn count_amqp(&mut self) -> Result<Counted, Violation> {
        let queues = self.history.amqp.queues.iter();
        let names = queues.filter(|(_, it)| it.known.presence == Presence::Yes);
        let names: Vec<String> = names.map(|(name, _)| name.clone()).collect();
        self.run_until_idle()?;
        if let Some(Client {
            role: Role::Admin(admin),
            peer: Some(peer),
            ..
        }) = self.clients.first_mut()
        {
            for name in &names {
                admin.ask(peer, name.clone());
            }
        }
        self.collect(0);
        self.run_until_idle()?;
        let mut counted = Counted::new();
        for name in names {
            let counters = self.counters(&name)?;
            counted.insert(name, (counters.depth, counters.in_flight));
        }
        Ok(counted)
    }

    /// Counts the messages being dead-lettered. They are in no queue, and arrive some time after a
    /// full disk has space again.
    fn dead_lettering(&mut self) -> Result<BTreeMap<String, u64>, Violation> {
        let mut all = BTreeMap::new();
        for name in self.history.amqp.queues.keys().cloned().collect::<Vec<_>>() {
            let count = self.explain_amqp(&name)?.map(|it| it.counts.dead_lettering);
            all.extend(count.filter(|it| *it > 0).map(|it| (name, it)));
        }
        Ok(all)
    }

    fn explain_amqp(&mut self, name: &str) -> Result<Option<QueueExplanation>, Violation> {
        let answer = self.admin_request(AdminRequest::Explain {
            vhost: VhostId::DEFAULT,
            name: name.to_owned(),
            message: None,
        })?;
        let AdminReply::Explained(explanation) = answer else {
            return Ok(None);
        };
        Ok(explanation.ok())
    }

    /// Waits for the dead letters, and returns those that arrive only during the drain, by target.
    fn await_dead_letters(&mut self) -> Result<BTreeMap<String, u64>, Violation> {
        let until = self.now.after_ms(DRAIN_MS_MAX);
        let mut waiting = self.dead_lettering()?;
        while !waiting.is_empty() && self.now < until {
            self.wait()?;
            waiting = self.dead_lettering()?;
        }
        let mut held = BTreeMap::new();
        for (source, count) in waiting {
            let target = format!("{source}.dead");
            let state = self.explain_amqp(&target)?.map(|it| LetterTarget {
                is_restricted: it.details.restriction.is_some(),
                ready: it.counts.ready,
            });
            recovers::on_waiting_letters(&source, count, state)?;
            held.insert(target, count);
        }
        Ok(held)
    }

    /// Drains the AMQP queues, checks the results and deletes the queues.
    pub(super) fn drain_amqp(&mut self) -> Check {
        if !self.history.amqp.exists() {
            return Ok(());
        }
        self.check_ephemeral()?;
        if self.history.leaders.exist {
            self.compare_cluster_topology()?;
        }
        let began = self.now;
        // A member that needs a snapshot detaches its connections, even after the faults.
        while self.now <= self.history.amqp.detached_until
            && self.count_amqp()?.values().any(|it| it.1 > 0)
        {
            self.wait_between_queries()?;
        }
        self.history
            .checks
            .skips(Skippable::AMQP_COUNTS_AT_ONCE, began < self.now);
        let held = self.await_dead_letters()?;
        let mut before = self.count_amqp()?;
        counts::before_drain(&self.history.amqp, &before)?;
        // A purge would release the held letters between its count and the drain.
        if self.amqp_rest.one_in(3) && held.is_empty() {
            self.purge_amqp(&mut before)?;
        }
        for (target, count) in held {
            before.entry(target).or_default().0 += count;
        }
        nothing_lost::before_drain(&self.history.amqp)?;
        self.history.amqp.is_draining = true;
        let random = Random::stream(0, "amqp drainer");
        let is_by_fire = self.history.amqp.is_mixed && self.looks.one_in(2);
        let drainer = if is_by_fire {
            AmqpClient::by(Job::Drainer, Protocol::Fire, random.clone())
        } else {
            AmqpClient::new(Job::Drainer)
        };
        let drainer = Role::Amqp(Box::new(drainer));
        self.clients.push(Client::new(drainer, random));
        let until = self.now.after_ms(DRAIN_MS_MAX);
        loop {
            self.run_until_idle()?;
            self.finish_amqp()?;
            let counted = self.count_amqp()?;
            if counted.values().all(|counted| *counted == (0, 0))
                && self.dead_lettering()?.is_empty()
            {
                break;
            }
            self.note_conns();
            ensure(self.now < until, recovers::NAME, || {
                format!("AMQP's queues do not drain: {counted:?}")
            })?;
            self.wait_between_queries()?;
        }
        counts::after_drain(&self.history.amqp, &before)?;
        in_order::when_drained(&self.history.amqp)?;
        nothing_lost::when_drained(&self.history.amqp)?;
        all_or_nothing::when_drained(&self.history.amqp)?;
        refused::when_drained(&self.history.amqp)?;
        self.remove_amqp()
    }

    /// Purges one AMQP queue and checks that exactly its messages were deleted.
    fn purge_amqp(&mut self, counted: &mut Counted) -> Check {
        let names: Vec<String> = counted.keys().cloned().collect();
        let Some(name) = self.amqp_rest.pick(&names).cloned() else {
            return Ok(());
        };
        let (vhost, queue) = (VhostId::DEFAULT, name.clone());
        let answer = self.admin_request(AdminRequest::Purge { vhost, name: queue })?;
        let AdminReply::QueuePurged(Ok(deleted)) = answer else {
            return Err(unexpected::of(format!("a purge returned {answer:?}")));
        };
        let pending = counted.insert(name.clone(), (0, 0));
        let pending = pending.map_or(0, |(ready, _)| ready);
        self.trace
            .event(self.now, "purged", deleted, name.as_bytes());
        self.history.amqp.on_purged(&name);
        // No time has passed between the count and the purge.
        purge_is_exact::when_idle(&name, pending, deleted)
    }

    /// Sends an administrative request to the idle broker and waits for the reply.
    pub(super) fn admin_request(&mut self, request: AdminRequest) -> Result<AdminReply, Violation> {
        self.admin_request_within(0, request)
    }

    /// The same for a request that may wait for a script, a read or the statuses of other nodes.
    pub(super) fn slow_admin_request(
        &mut self,
        request: AdminRequest,
    ) -> Result<AdminReply, Violation> {
        self.admin_request_within(ANSWER_MS_MAX, request)
    }

    fn admin_request_within(
        &mut self,
        ms: u64,
        request: AdminRequest,
    ) -> Result<AdminReply, Violation> {
        let until = self.now.after_ms(ms);
        drop(self.hosts.operated_mut().take_http_response());
        ensure(
            self.hosts.operated_mut().send_http(request),
            unexpected::NAME,
            || "an administrative request is already pending".to_owned(),
        )?;
        self.run_until_idle()?;
        while self.now < until && self.hosts.operated().awaits_http_response() {
            self.wait()?;
            self.run_until_idle()?;
        }
        match self.hosts.operated_mut().take_http_response() {
            Some(Answer::Said(reply)) => Ok(*reply),
            Some(Answer::Unknown) | None => Err(unexpected::of(
                "an administrative request got no response".to_owned(),
            )),
        }
    }

    /// Deletes the AMQP topology so that the log can shrink completely.
    fn remove_amqp(&mut self) -> Check {
        if let Some(client) = self.clients.last_mut() {
            client.is_resting = true;
        }
        self.end_ephemeral()?;
        let vhost = VhostId::DEFAULT;
        let queues: Vec<String> = self.history.amqp.queues.keys().cloned().collect();
        let mut requests = Vec::new();
        for name in queues {
            requests.push(AdminRequest::RemoveQueue {
                vhost,
                name,
                if_unused: false,
                if_empty: false,
            });
        }
        for name in self.history.amqp.exchanges.keys() {
            requests.push(AdminRequest::DeleteExchange {
                vhost,
                name: (*name).to_owned(),
                if_unused: false,
            });
        }
        for request in requests {
            let answer = self.admin_request(request)?;
            let is_done = matches!(
                answer,
                AdminReply::QueueRemoved(Ok(_)) | AdminReply::ExchangeDeleted(Ok(()))
            );
            ensure(is_done, unexpected::NAME, || {
                "a queue or an exchange cannot be removed".to_owned()
            })?;
        }
        let amqp = &mut self.history.amqp;
        amqp.queues.clear();
        amqp.exchanges.clear();
        amqp.bindings.clear();
        Ok(())
    }
}
