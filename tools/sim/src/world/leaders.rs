//! Follows the leader of each group and its clock, and checks the members' indexes.

use tanda_model::{GroupId, Millis};

use super::World;
use crate::cluster::Leader;
use crate::failure::{Check, ensure};
use crate::invariants::commit_first::Indexes;
use crate::invariants::{engine_clock, recovers};

impl World {
    /// The host of the meta group's newest leader, while its engine runs.
    pub(super) fn leading_host(&self) -> Option<usize> {
        self.leader_of(GroupId::META)
    }

    /// The host of a group's newest leader, while its engine runs.
    pub(super) fn leader_of(&self, group: GroupId) -> Option<usize> {
        let leader = self.cluster.groups.get(&group)?.leader?;
        let member = self.hosts[leader.host].member_of(group)?;
        (member.node().is_some() && member.view().term == leader.term).then_some(leader.host)
    }

    /// Checks a member's indexes, and follows its engine if it is the newest leader.
    pub(super) fn observe(&mut self, index: usize, group: GroupId) -> Check {
        let (host, checks) = (&mut self.hosts[index], self.cluster.group(group));
        let local = host.clock_of(group).local(self.now);
        let Some(member) = host.member_of_mut(group) else {
            return Ok(());
        };
        self.trace.view(self.now, (index, group), member.view());
        if member.failed().is_some() {
            return Ok(());
        }
        let probe = member.probe();
        let (engine_time, end) = (probe.engine_time(local), probe.last_index());
        let voters = probe.voters().collect();
        let indexes = Indexes {
            durable: probe.durable_index(),
            commit: probe.commit_index(),
            is_flushed: member.store().is_some_and(|it| it.undurable_bytes() == 0),
        };
        if let Some(id) = member.view().own_id {
            checks.commits.on_report(id, indexes, voters)?;
        }
        let (term, has_leader) = (member.view().term, member.view().leader.is_some());
        let served_term = *host.served_term(group);
        if has_leader {
            *host.served_term(group) = term;
        }
        let (leader, known) = (Leader { host: index, term }, checks.leader);
        let Some(engine_time) = engine_time.filter(|_| known.is_none_or(|it| it.term <= term))
        else {
            return Ok(());
        };
        if known.is_some_and(|it| it != leader && it.term == served_term) {
            engine_clock::on_new_leader(index, self.now.until(engine_time))?;
        }
        // The run imposes a new leader's jump on the other groups, which is not the broker's fault.
        if self.now < engine_time && (known == Some(leader) || !self.history.leaders.has_groups) {
            let jump = (self.now, self.now.until(engine_time));
            self.history.leaders.jumps.push(jump);
        }
        self.follow_clock(group, engine_time);
        if self.wall_clocks.is_some() {
            engine_clock::on_anchored_time(self.cluster.ahead_ms, self.cluster.counts.leaders)?;
        }
        if known != Some(leader) {
            ensure(
                known.is_none_or(|it| it.term < term),
                recovers::NAME,
                || format!("{known:?} and {leader:?} lead the same term of group {group}"),
            )?;
            self.on_new_leader(group, leader);
        }
        let (checks, amqp) = (self.cluster.group(group), &mut self.history.amqp);
        amqp.on_time(self.now);
        amqp.detached_until = amqp.detached_until.max(checks.attachments.detached_until);
        checks.commits.on_leading(self.now, end);
        while let Some(conn) = self.cluster.group(group).attachments.take_expired(self.now) {
            self.on_connection_expired(conn)?;
        }
        if group.is_meta() {
            self.expire_removed_nodes(index)?;
        }
        while let Some(conn) = self.cluster.moved_consumers.take_expired(self.now) {
            self.on_connection_expired(conn)?;
        }
        Ok(())
    }

    /// The connections of a removed node get no grace.
    fn expire_removed_nodes(&mut self, leader: usize) -> Check {
        let Some(view) = self.hosts[leader].member().map(|it| it.view()) else {
            return Ok(());
        };
        let removed = self.hosts.iter().filter(|host| {
            let id = host.member().and_then(|it| it.view().own_id);
            id.is_some_and(|id| view.node(id).is_none())
        });
        let conns: Vec<_> = removed.flat_map(|it| it.conns.keys().copied()).collect();
        conns
            .into_iter()
            .try_for_each(|it| self.on_connection_expired(it))
    }

    fn on_new_leader(&mut self, group: GroupId, leader: Leader) {
        self.trace.event(
            self.now,
            "leader",
            leader.host as u64,
            &leader.term.to_be_bytes(),
        );
        let checks = self.cluster.group(group);
        let is_change = checks.leader.replace(leader).is_some();
        checks.attachments.on_new_leader(self.now);
        self.cluster.counts.leader_changes += u64::from(is_change && !self.is_healed);
        self.cluster.counts.leaders += 1;
        self.history.decided.clear();
        self.history.leaders.changes.push(self.now);
    }

    /// Keeps the time of the run equal to that of every engine, with which the checks compare it.
    ///
    /// If an engine is ahead, the run's time jumps: the members of its group notice nothing, and
    /// those of other groups stand still for the difference. If it is behind, the members of its
    /// group stand still.
    fn follow_clock(&mut self, group: GroupId, engine_time: Millis) {
        let ahead_ms = engine_time.0.cast_signed() - self.now.0.cast_signed();
        if ahead_ms == 0 {
            return;
        }
        self.trace.note(self.now, || {
            format!("  the engine of group {group} is {ahead_ms} ms ahead")
        });
        self.history
            .leaders
            .lags
            .extend((ahead_ms < 0).then_some(engine_time..=self.now));
        self.now = self.now.max(engine_time);
        if group.is_meta() {
            self.cluster.ahead_ms += ahead_ms;
        }
        for host in self.hosts.iter_mut() {
            if group.is_meta() {
                host.clock.ahead_ms -= ahead_ms;
            } else if let Some(replica) = host.replicas.get_mut(&group) {
                replica.clock.ahead_ms -= ahead_ms;
            }
            host.report_wall_offset();
        }
    }
}
