//! Runs the replicas of data groups.

use tanda_cluster::{Member, OpenError, Packet, RelayRoutes, ReplicaCommand, TrafficClass};
use tanda_model::GroupId;

use super::World;
use super::members::{Effort, altered};
use crate::Canary;
use crate::failure::Violation;
use crate::host::{Death, Input, StartError};
use crate::invariants::recovers;

impl World {
    /// Moves the packets for a host's data groups to their channels.
    pub(super) fn dispatch_packets(&mut self, index: usize) -> Result<usize, Violation> {
        let (now_ms, mut count) = (self.cluster.elapsed_ms(self.now), 0);
        while let Some((class, mut bytes)) = self.cluster.links.receive_for_groups(now_ms, index) {
            count += 1;
            if self.canary == Canary::AlteredRecords
                && (index, class) == (1, TrafficClass::Replication)
            {
                bytes = altered(&bytes).into();
            }
            self.trace.packet(self.now, index, class, &bytes);
            let member = self.hosts[index].member();
            if let Some(packet) = member.and_then(|it| RelayRoutes(it.view()).relay(&bytes)) {
                self.cluster.counts.relayed_packets += 1;
                self.send_packet(index, packet)?;
            }
            if let Some(replica) = self.hosts[index]
                .replicas
                .get_mut(&Packet::group_of(&bytes))
            {
                replica.send(Input::Packet(bytes));
            }
            if class == TrafficClass::Snapshot && self.cluster.plan.interrupts_transfer() {
                self.interrupt_transfer(index)?;
            }
        }
        Ok(count)
    }

    /// Starts and discards replicas. A start may fail only because of a fault.
    pub(super) fn run_replica_commands(&mut self, index: usize) -> Result<usize, Violation> {
        let host = &mut self.hosts[index];
        let commands = host.member_mut().map(Member::take_replica_commands);
        let commands = commands.unwrap_or_default();
        for command in &commands {
            self.trace
                .note(self.now, || format!("  h{index}: {command:?}"));
            self.cluster.counts.discards +=
                u64::from(matches!(command, ReplicaCommand::Discard(_)));
            let Err(error) = host.run_replica_command(command, self.now, &mut self.process) else {
                continue;
            };
            let is_explained = match &error {
                OpenError::Node(it) => it.is_damage() && (host.is_damaged || self.plan.has_rot()),
                OpenError::Refused(_) => false,
                OpenError::Removed => true,
            };
            if !is_explained {
                let is_sound = self.is_healed || !self.plan.has_disk_faults();
                recovers::on_start_failed(&StartError::Member(error), is_sound, false)?;
            }
        }
        Ok(commands.len())
    }

    /// Runs one iteration of the threads of each replica. Returns 0 if they were idle.
    pub(super) fn turn_replicas(
        &mut self,
        index: usize,
        effort: Effort,
    ) -> Result<usize, Violation> {
        let mut moved = 0;
        for group in self.hosts[index].groups() {
            let replica = self.hosts[index].replicas.get(&group);
            if replica.is_some_and(|it| it.is_awake(self.now)) {
                moved += self.turn_replica(index, group, effort)?;
            }
        }
        Ok(moved)
    }

    fn turn_replica(
        &mut self,
        index: usize,
        group: GroupId,
        effort: Effort,
    ) -> Result<usize, Violation> {
        let (turn, pace) = (self.draw_turn(effort), self.hosts[index].pace);
        let replica = self.hosts[index].replicas.get_mut(&group);
        let mut moved = replica.map_or(0, |it| it.receive(turn.most, self.now));
        self.observe(index, group)?;
        if turn.has_requests() {
            moved += self.handle_forwarded(index, group, turn.most);
        }
        let replica = self.hosts[index].replicas.get_mut(&group);
        let has_work = replica.is_some_and(|it| it.run(self.now, turn.disk_stages(), pace));
        // Nothing that happened after a power loss may be observed.
        if self.hosts[index].has_lost_power() {
            return self.die(index, Death::PowerLoss).map(|()| 1);
        }
        self.observe(index, group)?;
        let mut checked = Ok(());
        let replica = self.hosts[index].replicas.get_mut(&group);
        let early = replica.map(|it| core::mem::take(&mut it.early_confirms));
        if let Some(member) = self.hosts[index].member_of_mut(group) {
            member.drain_released_with(&mut Vec::new(), |events| {
                events.extend(early.into_iter().flatten());
                self.history.amqp.on_committed(events);
                checked = self.cluster.on_committed(self.now, group, events);
            });
        }
        checked?;
        moved += self.send_packets(index, group)?;
        moved += self.hosts[index].pass_handoffs(group);
        let is_busy = has_work || turn.is_partial();
        if let Some(replica) = self.hosts[index].replicas.get_mut(&group) {
            replica.sleep_unless(is_busy);
        }
        Ok(moved + usize::from(is_busy))
    }
}
