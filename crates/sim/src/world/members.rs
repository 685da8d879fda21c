//! Runs the members of a cluster, and checks them as they run.

use tanda_cluster::Lane;
use tanda_engine::{Event, Millis, OwnState};

use super::World;
use crate::Canary;
use crate::cluster::Leader;
use crate::failure::{Check, Violation, ensure};
use crate::host::{Death, Host, host_of};
use crate::invariants::commit_first::Indexes;
use crate::invariants::{engine_clock, handover, recovers};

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

impl World {
    /// Runs one iteration of a member's shard and disk threads. Returns 0 if they were idle.
    pub(super) fn turn(&mut self, index: usize, effort: Effort) -> Result<usize, Violation> {
        let host = &mut self.hosts[index];
        let local = host.clock.local(self.now);
        let has_resumed = host.paused_until.take_if(|until| *until <= local).is_some();
        if host.member().is_none() || host.paused_until.is_some() {
            return Ok(0);
        }
        let has_packet = (self.cluster.links).has_arrived(self.cluster.elapsed_ms(self.now), index);
        if !has_packet && !self.hosts[index].is_awake(self.now) {
            return Ok(0);
        }
        let skipped = match effort {
            Effort::Random if !has_resumed => self.schedule.draw() & self.schedule.draw(),
            Effort::Random | Effort::Full => 0,
        };
        let has = |stage: u32| skipped >> stage & 1 == 0;
        let most = if has(0) {
            usize::MAX
        } else {
            self.schedule.length(4)
        };
        let mut moved = self.receive_packets(index, most)?;
        self.observe(index)?;
        if has(1) {
            moved += self.hosts[index].handle(most, self.now);
            moved += self.handle_forwarded(index, most);
        }
        let (now, host) = (self.now, &mut self.hosts[index]);
        let mut is_busy = host.run_node(now) || skipped & 0xff != 0;
        is_busy |= has(2) && host.take_flush(now);
        is_busy |= has(3) && host.run_flush(now);
        is_busy |= has(4) && host.finish_flush(now);
        is_busy |= has(5) && host.take_background(now);
        is_busy |= has(6) && host.run_background(now);
        is_busy |= has(7) && host.finish_background(now);
        // Nothing that happened after a power loss may be observed.
        if host.disk.is_down() {
            return self.die(index, Death::PowerLoss).map(|()| 1);
        }
        self.observe(index)?;
        for (conn, event) in self.hosts[index].take_released() {
            self.cluster.commits.on_released(conn.0, event)?;
            // A member that needs a snapshot stops serving.
            if self.cluster.drained.is_some() && self.cluster.settings.keeps_whole_log() {
                handover::on_released(conn.0, event)?;
            }
            if matches!(event, Event::Unavailable { .. }) {
                self.history.amqp.disturbed.insert(conn.0);
            }
        }
        moved += self.hosts[index].pass_released(self.now, &mut self.trace);
        moved += self.send_packets(index)?;
        let host = &mut self.hosts[index];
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

    fn receive_packets(&mut self, index: usize, most: usize) -> Result<usize, Violation> {
        let now_ms = self.cluster.elapsed_ms(self.now);
        let local = self.hosts[index].clock.local(self.now);
        let mut count = 0;
        while count < most
            && let Some((lane, mut bytes)) = self.cluster.links.receive(now_ms, index)
        {
            count += 1;
            if self.canary == Canary::AlteredRecords && (index, lane) == (1, Lane::Replication) {
                bytes = altered(&bytes).into();
            }
            self.trace.packet(self.now, index, lane, &bytes);
            if let Some(member) = self.hosts[index].member_mut() {
                member.on_packet(local, bytes);
            }
            if lane == Lane::Snapshot && self.cluster.plan.interrupts_transfer() {
                self.interrupt_transfer(index)?;
            }
        }
        Ok(count)
    }

    fn send_packets(&mut self, index: usize) -> Result<usize, Violation> {
        let (mut packets, now_ms) = (Vec::new(), self.cluster.elapsed_ms(self.now));
        if let Some(member) = self.hosts[index].member_mut() {
            member.drain_packets(&mut packets);
            for notice in member.take_notices() {
                self.trace
                    .note(self.now, || format!("  h{index}: {notice}"));
            }
        }
        let count = packets.len();
        for it in packets {
            let to = host_of(&it.to).filter(|_| it.bytes.len() <= it.lane.packet_bytes_max());
            let to = to.ok_or_else(|| {
                let (to, bytes) = (&it.to, it.bytes.len());
                recovers::stuck(&format!("no link takes {bytes} bytes to {to:?}"))
            })?;
            if self.hosts[to].process.is_some() {
                self.cluster
                    .links
                    .send(now_ms, (index, to), (it.lane, it.bytes));
            }
        }
        Ok(count)
    }

    fn handle_forwarded(&mut self, index: usize, most: usize) -> usize {
        let is_leader = self.leading_host() == Some(index);
        let (host, mut count) = (&mut self.hosts[index], 0);
        while count < most
            && let Some(request) = host.next_forwarded()
        {
            count += 1;
            let reply = request.reply_to();
            self.trace.note(self.now, || {
                format!("  h{index} handles {:.300}", format!("{request:?}"))
            });
            if is_leader {
                self.cluster.attachments.on_request(self.now, &request);
            }
            host.handle_forwarded(self.now, request);
            let end = host.probe().map(|it| it.last_index());
            if let (true, Some(reply), Some(end)) = (is_leader, reply, end) {
                self.cluster.commits.on_handled(reply, end);
            }
        }
        count
    }

    /// The host of the newest leader, while its engine runs.
    pub(super) fn leading_host(&self) -> Option<usize> {
        let leader = self.cluster.leader?;
        let member = self.hosts[leader.host].member()?;
        (member.node().is_some() && member.view().term == leader.term).then_some(leader.host)
    }

    /// Checks a member's indexes, and follows its engine if it is the newest leader.
    fn observe(&mut self, index: usize) -> Check {
        let local = self.hosts[index].clock.local(self.now);
        let Some(member) = self.hosts[index]
            .member_mut()
            .filter(|it| it.failed().is_none())
        else {
            return Ok(());
        };
        let probe = member.probe();
        let (engine_time, end) = (probe.engine_time(local), probe.last_index());
        let voters = probe.voters().collect();
        let indexes = Indexes {
            durable: probe.durable_index(),
            commit: probe.commit_index(),
            is_flushed: member.store().is_some_and(|it| it.undurable_bytes() == 0),
        };
        self.trace.view(self.now, index, member.view());
        if let Some(id) = member.view().own_id {
            self.cluster.commits.on_report(id, indexes, voters)?;
        }
        let (term, has_leader) = (member.view().term, member.view().leader.is_some());
        let served_term = self.hosts[index].served_term;
        if has_leader {
            self.hosts[index].served_term = term;
        }
        let Some(engine_time) = engine_time else {
            return Ok(());
        };
        let (leader, known) = (Leader { host: index, term }, self.cluster.leader);
        if known.is_some_and(|it| it.term > term) {
            return Ok(());
        }
        if known.is_some_and(|it| it != leader && it.term == served_term) {
            engine_clock::on_new_leader(index, self.now.until(engine_time))?;
        }
        self.follow_clock(engine_time);
        if known != Some(leader) {
            ensure(
                known.is_none_or(|it| it.term < term),
                recovers::NAME,
                || format!("{known:?} and {leader:?} lead the same term"),
            )?;
            self.on_new_leader(leader);
        }
        self.history.amqp.on_time(self.now);
        self.history.amqp.detached_until = self.cluster.attachments.detached_until;
        self.cluster.commits.on_leading(self.now, end);
        while let Some(conn) = self.cluster.attachments.take_expired(self.now) {
            self.on_connection_expired(conn)?;
        }
        Ok(())
    }

    fn on_new_leader(&mut self, leader: Leader) {
        self.trace.event(
            self.now,
            "leader",
            leader.host as u64,
            &leader.term.to_be_bytes(),
        );
        let is_change = self.cluster.leader.replace(leader).is_some();
        self.cluster.counts.leader_changes += u64::from(is_change && !self.is_healed);
        self.cluster.counts.leaders += 1;
        self.cluster.attachments.on_new_leader(self.now);
        self.history.decided.clear();
    }

    /// Keeps the time of the run equal to the engine's, with which the checks compare it.
    ///
    /// If the engine is ahead, the run's time jumps and the machines notice nothing. If it is
    /// behind, all machines stand still for the difference.
    fn follow_clock(&mut self, engine_time: Millis) {
        let ahead_ms = engine_time.0.cast_signed() - self.now.0.cast_signed();
        if ahead_ms == 0 {
            return;
        }
        self.trace
            .note(self.now, || format!("  the engine is {ahead_ms} ms ahead"));
        if ahead_ms > 0 {
            self.history
                .leaders
                .jumps
                .push((self.now, ahead_ms.unsigned_abs()));
            self.now = engine_time;
        }
        self.cluster.ahead_ms += ahead_ms;
        for host in self.hosts.iter_mut() {
            host.clock.ahead_ms -= ahead_ms;
        }
    }

    /// Compares the state of each member with what others had at its index.
    pub(super) fn compare_replicas(&mut self) -> Check {
        (0..self.hosts.len()).try_for_each(|index| self.compare_replica(index))
    }

    pub(super) fn compare_replica(&mut self, index: usize) -> Check {
        let Some(mut probe) = self.hosts[index].probe() else {
            return Ok(());
        };
        let (applied, Some(digest)) = (probe.applied_index(), probe.state_digest()) else {
            return Ok(());
        };
        self.cluster.counts.comparisons += u64::from(self.cluster.digests.has(applied));
        self.cluster.digests.on_sample(index, applied, digest)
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
            for index in 0..self.hosts.len() {
                self.keep_process(index)?;
            }
            self.run_members()?;
        }
        Ok(())
    }

    /// Whether every member has the whole log of a leader.
    pub(super) fn is_replicated(&self) -> bool {
        let last = |host: &Host| Some(host.member()?.store()?.entries()?.last());
        let leader = self.leading_host().and_then(|it| last(&self.hosts[it]));
        leader.is_some() && self.hosts.iter().all(|it| last(it) == leader)
    }

    /// Whether all members serve requests, and no fault would stop that.
    fn is_calm(&self) -> bool {
        let serves = |host: &Host| {
            let view = host.member().map(|it| it.view());
            host.paused_until.is_none()
                && view.is_some_and(|it| it.own_state == OwnState::Current && it.leader.is_some())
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
fn altered(bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let at = bytes.windows(8).position(|it| it == b"tenant-1");
    if let Some(digit) = at.and_then(|at| bytes.get_mut(at + 7)) {
        *digit = b'9';
    }
    bytes
}
