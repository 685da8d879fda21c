//! Finds a host's member of each group, starts and discards replicas, and carries handoffs.

use tanda_cluster::{Member, OpenError, ReplicaCommand};
use tanda_model::{GroupId, LinkReport, Millis};
use tanda_wal::mem_disk::MemDisk;

use super::{Clock, Host, Input, Replica};
use crate::disk::SimDisk;
use crate::random::Random;

impl Host {
    /// The meta group, and the data groups that have a disk here.
    pub(crate) fn groups(&self) -> Vec<GroupId> {
        let stored = self.replicas.keys().copied();
        [GroupId::META].into_iter().chain(stored).collect()
    }

    pub(crate) fn disks(&self) -> impl Iterator<Item = &MemDisk> {
        let stored = self.replicas.values().map(|it| &it.disk);
        [&self.disk].into_iter().chain(stored)
    }

    /// Picks one of the disks.
    pub(crate) fn draw_disk(&self, random: &mut Random) -> &MemDisk {
        if self.replicas.is_empty() {
            return &self.disk;
        }
        let disk = self.disks().nth(random.index(self.replicas.len() + 1));
        disk.unwrap_or(&self.disk)
    }

    /// Tells each member that the host `peer` refuses connections.
    pub(crate) fn on_peer_closed(&mut self, now: Millis, peer: usize) {
        let (local, address) = (self.clock.local(now), super::member::address_of(peer));
        if self.paused_until.is_none()
            && let Some(member) = self.member_mut()
        {
            member.on_peer_closed(local, &address);
            self.sleep_unless(true);
            self.replicas
                .values_mut()
                .for_each(|it| it.send(Input::PeerClosed(address.clone())));
        }
    }

    pub(crate) fn on_link_report(&mut self, now: Millis, peer: usize, report: LinkReport) {
        let local = self.clock.local(now);
        if let Some(member) = self.member_mut() {
            member.on_link_report(local, &super::member::address_of(peer), report);
        }
    }

    /// Whether the node leads a data group that cannot serve yet.
    pub(crate) fn awaits_policy_lease(&self, now: Millis) -> bool {
        self.groups().into_iter().any(|group| {
            let node = self.member_of(group).and_then(Member::node);
            node.is_some_and(|it| it.engine().status().is_suspended(now))
        })
    }

    pub(crate) fn has_lost_power(&self) -> bool {
        self.disks().any(MemDisk::is_down)
    }

    pub(crate) fn member_of(&self, group: GroupId) -> Option<&Member<SimDisk>> {
        if group.is_meta() {
            return self.member();
        }
        self.replicas.get(&group)?.member()
    }

    pub(crate) fn member_of_mut(&mut self, group: GroupId) -> Option<&mut Member<SimDisk>> {
        if group.is_meta() {
            return self.member_mut();
        }
        self.replicas.get_mut(&group)?.member_mut()
    }

    pub(crate) fn clock_of(&self, group: GroupId) -> Clock {
        self.replicas.get(&group).map_or(self.clock, |it| it.clock)
    }

    /// The newest term in which this process has followed a group's leader or led.
    pub(crate) fn served_term(&mut self, group: GroupId) -> &mut u64 {
        let replica = self.replicas.get_mut(&group);
        replica.map_or(&mut self.served_term, |it| &mut it.served_term)
    }

    /// Sends SIGTERM.
    pub(crate) fn begin_leaving(&mut self, now: Millis) {
        for group in self.groups() {
            let now = self.clock_of(group).local(now);
            if let Some(member) = self.member_of_mut(group) {
                member.begin_leaving(now);
            }
        }
    }

    /// Does what the meta group's member asks. The error is that of a replica that did not start.
    pub(crate) fn run_replica_command(
        &mut self,
        command: &ReplicaCommand,
        now: Millis,
        random: &mut Random,
    ) -> Result<(), OpenError> {
        let (spec, settings) = match (command, self.member_settings) {
            (ReplicaCommand::Start(spec), Some(settings)) => (spec, settings),
            (ReplicaCommand::Start(_), None) => return Ok(()),
            (ReplicaCommand::Discard(group), _) => {
                self.replicas.remove(group);
                return Ok(());
            }
        };
        let config = spec.configure(&settings.config(self.index, self.config.clone(), 0));
        let new = || Replica::new(self.canary, self.scripts.fork(random.draw()), random);
        let replica = self.replicas.entry(spec.group).or_insert_with(new);
        replica.clock = self.clock;
        let opened = replica.open(config, now, random);
        if let (Err(error), Some(member)) = (&opened, self.member_mut()) {
            member.on_replica_failed(spec.group, error.to_string(), error.is_useless());
        }
        opened
    }

    /// Moves the handoffs of a member to the channels of their recipients.
    pub(crate) fn pass_handoffs(&mut self, from: GroupId) -> usize {
        let mut handoffs = Vec::new();
        if let Some(member) = self.member_of_mut(from) {
            member.drain_handoffs(&mut handoffs);
        }
        let count = handoffs.len();
        for it in handoffs {
            if it.to.is_meta() {
                self.handoffs.push_back(it);
            } else if let Some(replica) = self.replicas.get_mut(&it.to) {
                replica.send(Input::Handoff(it));
            }
        }
        count
    }

    /// Passes up to `most` handoffs to the meta group's member.
    pub(crate) fn receive_handoffs(&mut self, most: usize, now: Millis) -> usize {
        let (now, count) = (self.clock.local(now), most.min(self.handoffs.len()));
        if let Some(member) = self.process.as_mut().and_then(super::Process::member_mut) {
            self.handoffs
                .drain(..count)
                .for_each(|it| member.on_handoff(now, it));
        }
        count
    }
}
