//! The healing phase of a run: faults stop, and all queues are counted and drained.

use tanda_model::manage::settings::ShowSettings;
use tanda_model::{AdminCall, AdminRequest, VhostId};

use crate::clients::{Behavior, Client, Consumer, RETRY_MS_MAX, Role};
use crate::coverage::Skippable;
use crate::failure::{Check, Violation, ensure};
use crate::host::{Conn, FarEnd};
use crate::invariants::log_shrinks::{self, Fixed};
use crate::invariants::statistics::{self, Counted};
use crate::invariants::{
    fair_in_windows, gone_peers, nothing_lost, protocol, receipts_end, recovers,
};
use crate::random::Random;

use super::World;

/// Limit on deadlines until all leases have ended or all messages are drained.
const DEADLINES_MAX: usize = 20_000;
/// Simulated time that draining may take: the longest lease, delay and backoff several times.
const DRAIN_MS_MAX: u64 = 300_000;

/// Simulated time limit for a requested snapshot on an idle broker.
const SNAPSHOT_MS_MAX: u64 = 60_000;

/// Simulated time to free dead segments: more than a round of copying at the slowest rate.
const SETTLE_MS: u64 = 60_000;

impl World {
    pub(super) fn heal(&mut self) -> Check {
        self.trace.event(self.now, "heal", 0, &[]);
        self.end_faults()?;
        self.disconnect_settings();
        if let Some(it) = &mut self.binder {
            it.disconnect(&mut self.hosts);
        }
        for client in &mut self.clients {
            client.is_resting = true;
        }
        self.run_until_idle()?;
        if self.history.leaders.exist {
            self.quiet_cluster()?;
        }
        self.end_backup()?;
        self.finish_workers()?;
        self.finish_timing()?;
        self.finish_batches()?;
        self.renew_scripts()?;
        self.await_dead_peers()?;
        self.finish_amqp()?;
        self.time_out_amqp()?;
        self.finish_requests()?;
        if self.history.counts.postponements > 0 {
            // A cooldown would take a key's turns in the drain.
            self.pass(RETRY_MS_MAX)?;
        }
        self.end_leases()?;
        if self.history.leaders.exist {
            self.locate_in_cluster()?;
        }
        let mut counted = self.count()?;
        for (queue, counted) in &counted {
            statistics::before_drain(&self.history, queue, *counted)?;
        }
        if self.process.one_in(3) {
            self.purge_when_idle(&mut counted)?;
        }
        if self.process.one_in(4) {
            self.back_up_when_idle()?;
        }
        self.drain()?;
        self.drain_amqp()?;
        self.drain_amaquet()?;
        self.drain_settings()?;
        self.remove_binder()?;
        self.back_up_chain()?;
        self.delete_liveness_queues()?;
        self.clear_policies()?;
        for (queue, counted) in &counted {
            statistics::after_drain(&self.history, queue, *counted)?;
        }
        nothing_lost::when_drained(&self.history)?;
        fair_in_windows::when_drained(&self.history, self.hosts.operated().config.engine.quantum)?;
        self.await_receipts()?;
        // A cluster sends heartbeats all the while, so the wait is expensive.
        let is_skipped = self.history.leaders.exist && !self.placement.one_in(8);
        if !self
            .history
            .checks
            .skips(Skippable::LOG_SHRINKS, is_skipped)
        {
            self.shrink()?;
        }
        self.compact_when_idle()?;
        self.restart()?;
        self.run_until_idle()?;
        self.check_zero()
    }

    fn await_receipts(&mut self) -> Check {
        let began = self.now;
        loop {
            let of_group = |group: &_| {
                self.hosts[self.leader_of(*group)?]
                    .member_of(*group)?
                    .node()
            };
            let single = self
                .hosts
                .operated()
                .node()
                .filter(|_| !self.history.leaders.exist);
            let nodes = self
                .cluster
                .groups
                .keys()
                .filter_map(of_group)
                .chain(single);
            let receipts: usize = nodes.map(|it| it.engine().status().receipts()).sum();
            if receipts == 0 {
                return Ok(());
            }
            receipts_end::while_some_remain(receipts, began.until(self.now))?;
            self.wait()?;
            self.run_until_idle()?;
        }
    }

    fn remove_binder(&mut self) -> Check {
        let Some(it) = self
            .binder
            .take()
            .filter(|_| self.history.leaders.has_groups)
        else {
            return Ok(());
        };
        self.history
            .checks
            .skips(Skippable::BINDINGS_APPLY_LOCALLY, !it.has_local_routes);
        let (vhost, name) = (VhostId::DEFAULT, it.queue);
        self.slow_admin_request(AdminRequest::DeleteQueue { vhost, name })
            .map(drop)
    }

    fn end_faults(&mut self) -> Check {
        let mut had_quotas = false;
        for host in self.hosts.iter_mut() {
            host.mend();
            had_quotas |= host.quotas.lift();
        }
        if had_quotas {
            // Paused publishers notice within this time.
            self.now = self.now.after_ms(250);
        }
        if self.history.leaders.exist {
            return self.heal_cluster();
        }
        let node = self.hosts.operated().node();
        let is_ill = node.is_none_or(|node| node.failed().is_some());
        // A restart cancels planned faults that have not triggered yet.
        if is_ill || self.plan.has_disk_faults() || self.process.one_in(2) {
            self.restart()?;
        }
        Ok(())
    }

    fn restart(&mut self) -> Check {
        if self.history.leaders.exist {
            return self.restart_cluster();
        }
        let death = self.draw_death();
        self.die(0, death)?;
        self.now = self.now.max(self.hosts[0].down_until);
        self.start(0, true)
    }

    /// Checks that the broker closes the connections of vanished clients.
    fn await_dead_peers(&mut self) -> Check {
        let last = self.clients.len().saturating_sub(1);
        if self.process.one_in(3) && self.clients.get(last).is_some_and(Client::is_away) {
            // Add a client that only completes its handshake.
            self.act_as(last)?;
            self.run_until_idle()?;
        }
        if self.process.one_in(2) {
            self.lose_one_silently()?;
        }
        let since = self.now;
        loop {
            let is_gone = |(_, conn): (_, &Conn)| conn.far_end == FarEnd::Vanished;
            if !self.hosts.conns().any(is_gone) {
                return self.run_until_idle();
            }
            self.note_conns();
            gone_peers::when_there(self.now, since)?;
            self.wait()?;
            self.run_until_idle()?;
        }
    }

    /// Adds the state of each connection to the trace, for debugging.
    pub(super) fn note_conns(&mut self) {
        for (number, conn) in self.hosts.conns_mut() {
            let waiting = conn.session.output().len();
            let (session, load) = (&conn.session, conn.load);
            self.trace.note(self.now, || {
                format!(
                    "  c{number} {:?}: reads {}, takes {}, closing {}, due {:?}, {} + {waiting} \
                     bytes wait for the network, {} for the session, {load:?}",
                    conn.far_end,
                    session.wants_read(),
                    session.wants_input(),
                    session.is_closing(),
                    conn.next_deadline(),
                    conn.to_client.len(),
                    conn.input.len(),
                )
            });
        }
    }

    /// Checks that every request on a live connection got a response, then disconnects the clients.
    fn finish_requests(&mut self) -> Check {
        for (index, client) in self.clients.iter().enumerate() {
            let is_idle = match &client.role {
                Role::Producer(producer) => producer.is_idle(),
                Role::Admin(admin) => admin.is_idle(),
                Role::Worker(worker) => worker.is_idle(),
                Role::Consumer(consumer) => consumer.is_answered(),
                Role::Amqp(client) => client.is_idle() || self.is_restricted(index),
                Role::Amaquet(client) => client.is_idle(),
            };
            ensure(is_idle, protocol::NAME, || {
                format!("a request of client {index} gets no response")
            })?;
        }
        let numbers: Vec<u64> = self.hosts.conn_numbers();
        for number in numbers {
            let client = self.hosts.conn(number).map(|conn| conn.client);
            // The first client is the administrator, which still requests statistics.
            if client != Some(0) {
                self.cut(number)?;
            }
        }
        self.run_until_idle()
    }

    /// Waits until all leases have expired. No consumer is connected.
    fn end_leases(&mut self) -> Check {
        let until = self.now.after_ms(DRAIN_MS_MAX);
        for _ in 0..DEADLINES_MAX {
            let counted = self.count()?;
            if counted.iter().all(|(_, counted)| counted.in_flight == 0) {
                return Ok(());
            }
            ensure(self.now < until, recovers::NAME, || {
                format!("leases do not end: {counted:?}")
            })?;
            self.wait_between_queries()?;
        }
        Err(recovers::stuck("leases do not end"))
    }

    fn drain(&mut self) -> Check {
        self.history.is_draining = true;
        self.history.drain_began = self.now;
        // A consumer must be on the node that leads its queue.
        let has_groups = self.history.leaders.has_groups;
        for host in 0..if has_groups { self.hosts.len() } else { 1 } {
            let drainer = Role::Consumer(Consumer::new(Behavior::DRAINER));
            let mut client = Client::new(drainer, Random::stream(0, "drainer"));
            client.host = has_groups.then_some(host);
            self.clients.push(client);
        }
        let until = self.now.after_ms(DRAIN_MS_MAX);
        for _ in 0..DEADLINES_MAX {
            self.run_until_idle()?;
            let counted = self.count()?;
            if counted.iter().all(|(_, counted)| counted.total() == 0) {
                let pinned = self.clients.iter_mut().filter(|it| it.host.is_some());
                pinned.for_each(|it| it.is_resting = true);
                return self.check_zero();
            }
            ensure(self.now < until, recovers::NAME, || {
                format!("the queues do not drain: {counted:?}")
            })?;
            self.wait_between_queries()?;
        }
        Err(recovers::stuck("the queues do not drain"))
    }

    /// Checks that the log frees its segments once the deduplication windows have passed.
    fn shrink(&mut self) -> Check {
        for request in self.policies.clearing() {
            self.slow_admin_request(request)?;
        }
        let declared_bytes = self.declared_bytes()?;
        let windows = self
            .history
            .queues
            .values()
            .map(|facts| facts.dedup_window_ms_max);
        let until = self.now.after_ms(windows.max().unwrap_or(0) + SETTLE_MS);
        while self.now < until {
            self.wait()?;
            self.run_until_idle()?;
        }
        self.hosts.operated_index = self.leading_host().unwrap_or(0);
        self.renew_snapshot()?;
        let host = self.hosts.operated();
        let Some(node) = host.node() else {
            return Ok(());
        };
        let files = host.disk.names().into_iter().map(|name| {
            let content = host.disk.content(&name);
            (name, content.map_or(0, |content| content.len() as u64))
        });
        let fixed = Fixed {
            declared_bytes,
            log: &host.config.log,
            queues: self.history.queues.len() as u64,
            keys: node.keys().len() as u64,
        };
        recovers::has_room(&node.stats())?;
        log_shrinks::when_empty(fixed, &node.stats(), &files.collect::<Vec<_>>())
    }

    /// See [`Fixed::declared_bytes`].
    fn declared_bytes(&mut self) -> Result<u64, Violation> {
        let (vhost, mut bytes) = (VhostId::DEFAULT, 0);
        for name in self.history.queues.keys().cloned().collect::<Vec<_>>() {
            let reply = self.admin_request(ShowSettings { vhost, name }.into_request())?;
            if let Some(Ok(it)) = ShowSettings::from_reply(reply) {
                bytes += it.definition.args.len() + it.definition.replaced.to_table("").len();
            }
        }
        Ok(bytes as u64)
    }

    /// Takes a final snapshot, which holds only settings.
    fn renew_snapshot(&mut self) -> Check {
        let sequence = |world: &Self| {
            let node = world.hosts.operated().node();
            node.and_then(|node| node.store().published_snapshot())
                .map_or(0, |published| published.sequence)
        };
        let before = sequence(self);
        if let Some(node) = self.hosts.operated_mut().node_mut() {
            node.store_mut().want_snapshot();
        }
        let until = self.now.after_ms(SNAPSHOT_MS_MAX);
        while sequence(self) == before {
            ensure(self.now < until, recovers::NAME, || {
                format!("a requested snapshot is not published: {before} is the newest")
            })?;
            self.run_until_idle()?;
            self.wait()?;
        }
        // The next flushes free what only the previous snapshot needed.
        for _ in 0..4 {
            self.run_until_idle()?;
            self.wait()?;
        }
        self.run_until_idle()
    }

    /// Gets the counters of every queue and its dead-letter queue.
    fn count(&mut self) -> Result<Vec<(String, Counted)>, Violation> {
        self.ask_all()?;
        let names: Vec<String> = self.history.queues.keys().cloned().collect();
        let mut all = Vec::new();
        for name in names {
            let mut counted = Counted::default();
            for queue in [name.clone(), format!("{name}.dlq")] {
                let counters = self.counters(&queue)?;
                counted.depth += counters.depth;
                counted.in_flight += counters.in_flight;
            }
            all.push((name, counted));
        }
        Ok(all)
    }

    pub(super) fn check_zero(&mut self) -> Check {
        self.ask_all()?;
        let names: Vec<String> = self.history.queues.keys().cloned().collect();
        for name in names {
            for queue in [name.clone(), format!("{name}.dlq")] {
                let counters = self.counters(&queue)?;
                statistics::at_the_end(
                    &queue,
                    &[
                        ("depth", counters.depth),
                        ("in_flight", counters.in_flight),
                        ("delayed", counters.delayed),
                        ("active_fairness_keys", counters.keys),
                    ],
                )?;
            }
        }
        Ok(())
    }

    pub(super) fn ask_all(&mut self) -> Check {
        self.run_until_idle()?;
        let names: Vec<String> = self.history.queues.keys().cloned().collect();
        if let Some(Client {
            role: Role::Admin(admin),
            peer: Some(peer),
            ..
        }) = self.clients.first_mut()
        {
            for name in names {
                admin.ask(peer, format!("{name}.dlq"));
                admin.ask(peer, name);
            }
        }
        self.collect(0);
        self.run_until_idle()
    }

    pub(super) fn counters(&self, queue: &str) -> Result<crate::clients::Counters, Violation> {
        let found = match self.clients.first().map(|client| &client.role) {
            Some(Role::Admin(admin)) => admin.stats.get(queue).copied(),
            _ => None,
        };
        found.ok_or_else(|| Violation {
            invariant: protocol::NAME,
            detail: format!("GetStats of {queue:?} was not answered"),
        })
    }
}
