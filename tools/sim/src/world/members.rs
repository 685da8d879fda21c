//! Runs the members of a cluster, and carries their packets.

use tanda_cluster::{Member, Packet, RelayRoutes, TrafficClass};
use tanda_model::{Event, GroupId, GroupView, OwnState};

use super::World;
use crate::Canary;
use crate::coverage::Skippable;
use crate::failure::{Check, Violation};
use crate::history::amqp::Overflow;
use crate::host::{Death, DiskStage, Host, host_of};
use crate::invariants::{handover, recovers};

/// Simulated time between the members' turns while the clients do nothing.
const SLICE_MS: u64 = 100;
/// The same while the members have nothing to recover from. It is below all of their timeouts.
const CALM_SLICE_MS: u64 = 1_000;
/// Limit on the turns of each member at one time.
const TURNS_MAX: usize = 10_000;

/// How much of its work a member does in a turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effort {
    /// Each stage may be left for a later turn.
    Random,
    Full,
}

/// The work of one turn.
#[derive(Clone, Copy)]
pub(super) struct Turn {
    /// One bit for each stage that is left for a later turn.
    skipped: u64,
    /// The most inputs of one kind.
    pub(super) most: usize,
}

impl Turn {
    pub(super) const fn has_requests(self) -> bool {
        self.skipped & 2 == 0
    }

    pub(super) fn disk_stages(self) -> impl Iterator<Item = DiskStage> {
        let stages = (2..).zip(DiskStage::ALL);
        stages.filter_map(move |(bit, it)| (self.skipped >> bit & 1 == 0).then_some(it))
    }

    pub(super) const fn is_partial(self) -> bool {
        self.skipped & ((4 << DiskStage::ALL.len()) - 1) != 0
    }
}

impl World {
    /// Runs one iteration of the threads of a host's members. Returns 0 if they were idle.
    pub(super) fn turn(&mut self, index: usize, effort: Effort) -> Result<usize, Violation> {
        let host = &mut self.hosts[index];
        let local = host.clock.local(self.now);
        let has_resumed = host.paused_until.take_if(|until| *until <= local).is_some();
        let is_stale = host.member().is_some_and(|it| it.lease().end <= local);
        if is_stale {
            self.history.leaders.cut_off.extend(host.conns.keys());
        }
        if has_resumed
            || host.paused_until.is_some()
            || is_stale
            || !self
                .cluster
                .links
                .is_healthy(self.cluster.elapsed_ms(self.now))
        {
            self.cluster.moved_consumers.cut_off_at = self.now;
        }
        if host.member().is_none() || host.paused_until.is_some() {
            return Ok(0);
        }
        host.report_wall_offset();
        let effort = if has_resumed { Effort::Full } else { effort };
        Ok(self.turn_meta(index, effort)? + self.turn_replicas(index, effort)?)
    }

    pub(super) fn draw_turn(&mut self, effort: Effort) -> Turn {
        let skipped = match effort {
            Effort::Random => self.schedule.draw() & self.schedule.draw(),
            Effort::Full => 0,
        };
        let most = if skipped & 1 == 0 {
            usize::MAX
        } else {
            self.schedule.length(4)
        };
        Turn { skipped, most }
    }

    fn turn_meta(&mut self, index: usize, effort: Effort) -> Result<usize, Violation> {
        let mut moved = self.dispatch_packets(index)?;
        let has_packet = (self.cluster.links).has_arrived(self.cluster.elapsed_ms(self.now), index);
        if !has_packet && !self.hosts[index].is_awake(self.now) {
            return Ok(moved);
        }
        let turn = self.draw_turn(effort);
        moved += self.receive_packets(index, turn.most)?;
        moved += self.hosts[index].receive_handoffs(turn.most, self.now);
        self.observe(index, GroupId::META)?;
        if turn.has_requests() {
            moved += self.hosts[index].handle(turn.most, self.now);
            moved += self.handle_forwarded(index, GroupId::META, turn.most);
        }
        let (now, host) = (self.now, &mut self.hosts[index]);
        let mut is_busy = host.run_node(now) || turn.is_partial();
        for stage in turn.disk_stages() {
            is_busy |= host.run_disk(stage, now);
        }
        // Nothing that happened after a power loss may be observed.
        if host.has_lost_power() {
            return self.die(index, Death::PowerLoss).map(|()| 1);
        }
        self.observe(index, GroupId::META)?;
        if let Some(node) = self.hosts[index].node()
            && self.leading_host() == Some(index)
        {
            self.history.observe_placements(self.now, node.engine());
        }
        moved += self.release(index)?;
        moved += self.send_packets(index, GroupId::META)?;
        moved += self.run_replica_commands(index)?;
        let host = &mut self.hosts[index];
        moved += host.pass_handoffs(GroupId::META);
        crate::invariants::quotas::when_serving(host, self.quotas.confirmed)?;
        host.poll_backup();
        host.sleep_unless(is_busy);
        // Reads block the shard.
        let blocked_ms = host.reads_took_ms();
        if blocked_ms > 0 {
            host.paused_until = Some(host.clock.local(self.now).after_ms(blocked_ms));
        }
        Ok(moved + usize::from(is_busy))
    }

    /// Checks the events for a host's connections, and passes them on.
    fn release(&mut self, index: usize) -> Result<usize, Violation> {
        let (settings, has_groups) = (self.cluster.settings, self.history.leaders.has_groups);
        // A member that needs a snapshot stops serving.
        let (is_drained, may_stop) = (self.cluster.drained.is_some(), !settings.keeps_whole_log());
        let mut checked = Ok(());
        // A connection's reply may join those of several groups, so each group checks its own.
        let released = self.hosts[index].take_released(|events| {
            if has_groups {
                checked = self.cluster.on_committed(self.now, GroupId::META, events);
                self.history.amqp.on_committed(events);
                self.history.amqp.on_meta_committed(events);
                let handovers = &mut self.history.leaders.throttles;
                for (_, event) in events.iter().filter(|_| !self.is_healed) {
                    handovers.on_meta_committed(self.now, event);
                }
            }
        });
        checked?;
        let commits = &mut self.cluster.group(GroupId::META).commits;
        for (conn, event) in released {
            if !has_groups {
                commits.on_released(conn.0, event)?;
            }
            if is_drained && !self.history.checks.skips(Skippable::HANDOVER, may_stop) {
                handover::on_released(conn.0, event)?;
            }
            if matches!(event, Event::Unavailable { .. }) {
                self.history.amqp.disturbed.insert(conn.0);
            }
            self.history.amqp.on_released(conn.0, event);
        }
        Ok(self.hosts[index].pass_released(self.now, &mut self.trace))
    }

    /// Passes up to `most` packets to the meta group's member.
    fn receive_packets(&mut self, index: usize, most: usize) -> Result<usize, Violation> {
        let now_ms = self.cluster.elapsed_ms(self.now);
        let local = self.hosts[index].clock.local(self.now);
        let mut count = 0;
        while count < most
            && let Some((class, mut bytes)) = self.cluster.links.receive(now_ms, index)
        {
            count += 1;
            // A node uses an old binding only if it misses both the notice and the entry.
            if self.canary == Canary::EarlyUnbinds
                && !self.is_healed
                && index == 1
                && class != TrafficClass::Forwarding
                && self.network.one_in(2)
            {
                continue;
            }
            if self.canary == Canary::AlteredRecords
                && (index, class) == (1, TrafficClass::Replication)
            {
                bytes = altered(&bytes).into();
            }
            self.trace.packet(self.now, index, class, &bytes);
            let is_part = class == TrafficClass::Snapshot && !Packet::tests_link(class, &bytes);
            let is_lost = self.canary == Canary::UnfitLeaders && Packet::tests_link(class, &bytes);
            if let Some(member) = self.hosts[index].member_mut().filter(|_| !is_lost) {
                member.on_packet(local, bytes);
            }
            if is_part && self.cluster.plan.interrupts_transfer() {
                self.interrupt_transfer(index)?;
            }
        }
        Ok(count)
    }

    pub(super) fn send_packets(
        &mut self,
        index: usize,
        group: GroupId,
    ) -> Result<usize, Violation> {
        let mut packets = Vec::new();
        if let Some(member) = self.hosts[index].member_of_mut(group) {
            member.drain_packets(&mut packets);
            for notice in member.take_notices() {
                self.trace
                    .note(self.now, || format!("  h{index}.{group}: {notice}"));
            }
        }
        let count = packets.len();
        for mut it in packets {
            if let Some(member) = self.hosts[index].member() {
                it = RelayRoutes(member.view()).apply(it);
            }
            self.send_packet(index, it)?;
        }
        Ok(count)
    }

    pub(super) fn send_packet(&mut self, from: usize, it: Packet) -> Check {
        let to = host_of(&it.to).filter(|_| it.bytes.len() <= it.class.packet_bytes_max());
        let to = to.ok_or_else(|| {
            let (to, bytes) = (&it.to, it.bytes.len());
            recovers::stuck(&format!("no link takes {bytes} bytes to {to:?}"))
        })?;
        if self.hosts[to].process.is_some() {
            let now_ms = self.cluster.elapsed_ms(self.now);
            self.cluster
                .links
                .send(now_ms, (from, to), (it.class, it.bytes));
        }
        Ok(())
    }

    pub(super) fn handle_forwarded(&mut self, index: usize, group: GroupId, most: usize) -> usize {
        let is_leader = self.leader_of(group) == Some(index);
        let (host, mut count) = (&mut self.hosts[index], 0);
        while count < most
            && let Some(request) = host.next_forwarded(group)
        {
            count += 1;
            let (reply, checks) = (request.reply_to(), self.cluster.group(group));
            self.trace.note(self.now, || {
                format!("  h{index}.{group} handles {:.300}", format!("{request:?}"))
            });
            if is_leader {
                let since = checks.attachments.detached_since(&request);
                checks.attachments.on_request(self.now, &request);
                if let Some(node) = host.member_of(group).and_then(Member::node) {
                    self.cluster.moved_consumers.on_request(
                        self.now,
                        since,
                        &request,
                        node.engine(),
                    );
                }
                self.history.leaders.on_request(self.now, &request);
                if !self.is_healed {
                    self.history
                        .leaders
                        .throttles
                        .on_request(self.now, &request);
                }
            }
            self.history.on_forwarded(self.now, &request);
            host.handle_forwarded(group, self.now, request);
            let end = host.member_of_mut(group).map(|it| it.probe().last_index());
            if let (true, Some(reply), Some(end)) = (is_leader, reply, end) {
                self.cluster.group(group).commits.on_handled(reply, end);
            }
        }
        count
    }

    /// Compares the state of each member with what others had at its index.
    pub(super) fn compare_replicas(&mut self) -> Check {
        (0..self.hosts.len()).try_for_each(|index| self.compare_replica(index))
    }

    pub(super) fn compare_replica(&mut self, index: usize) -> Check {
        for group in self.hosts[index].groups() {
            if let Some(mut probe) = self.hosts[index].member_of_mut(group).map(Member::probe)
                && let (applied, Some(digest)) = (probe.applied_index(), probe.state_digest())
            {
                let digests = &mut self.cluster.group(group).digests;
                let is_known = digests.has(applied);
                digests.on_sample((index, group), applied, digest, |name| {
                    let queue = self.history.amqp.queues.get(name);
                    queue.is_some_and(|it| it.draw.overflow() == Some(Overflow::RejectDead))
                        || self.settings.dead_letters_refusals(name)
                })?;
                self.cluster.counts.comparisons += u64::from(is_known);
            }
        }
        Ok(())
    }

    /// Lets time pass while the members run and the clients do nothing.
    pub(super) fn run_members_for(&mut self, ms: u64) -> Check {
        let until_ms = self.cluster.elapsed_ms(self.now) + ms;
        while let left_ms @ 1.. = until_ms.saturating_sub(self.cluster.elapsed_ms(self.now)) {
            let slice_ms = if self.is_calm() {
                CALM_SLICE_MS
            } else {
                SLICE_MS
            };
            self.now = self.now.after_ms(left_ms.min(slice_ms));
            self.history.amqp.on_time(self.now);
            self.operate()?;
            let now_ms = self.cluster.elapsed_ms(self.now);
            for ((from, to), report) in self.cluster.links.take_reports(now_ms) {
                self.hosts[from].on_link_report(self.now, to, report);
            }
            for index in 0..self.hosts.len() {
                self.keep_process(index)?;
            }
            self.run_members()?;
        }
        Ok(())
    }

    /// Whether every member has the whole log of a leader.
    pub(super) fn is_replicated(&self) -> bool {
        let last = |host: &Host, group| Some(host.member_of(group)?.store()?.entries()?.last());
        self.hosts.iter().all(|host| {
            host.groups().into_iter().all(|group| {
                let leader = self
                    .leader_of(group)
                    .and_then(|it| last(&self.hosts[it], group));
                leader.is_some() && last(host, group) == leader
            })
        })
    }

    /// Whether all members serve requests, and no fault would stop that.
    fn is_calm(&self) -> bool {
        let serves = |host: &Host| {
            let view = host.member().map(|it| it.view());
            host.paused_until.is_none()
                && view.is_some_and(|it| {
                    it.own_state == OwnState::Current
                        && it.leader.is_some()
                        && it.groups.iter().all(GroupView::is_settled)
                })
        };
        self.is_replicated()
            && (self.cluster.links).is_healthy(self.cluster.elapsed_ms(self.now))
            && self.hosts.iter().all(serves)
    }

    /// Runs the members until they are idle. Returns 0 if they already were.
    pub(super) fn run_members(&mut self) -> Result<usize, Violation> {
        for turns in 0..TURNS_MAX {
            let mut moved = 0;
            for index in 0..self.hosts.len() {
                moved += self.turn(index, Effort::Full)?;
                if self.is_healed {
                    moved += self.finish_script(index);
                }
            }
            if moved == 0 {
                return Ok(turns);
            }
        }
        Err(recovers::stuck("the members do not become idle"))
    }
}

/// The `AlteredRecords` canary: replaces one fairness key with another.
pub(super) fn altered(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let at = bytes.windows(8).position(|it| it == b"tenant-1");
    if let Some(digit) = at.and_then(|at| bytes.get_mut(at + 7)) {
        *digit = b'9';
    }
    bytes
}
