//! Founds a cluster, and injects the faults and operations that only a cluster has.

use tanda_model::{ClusterChange, GroupId};

use super::World;
use super::examine::segments;
use crate::Canary;
use crate::clients::Role;
use crate::cluster::ClusterFault;
use crate::failure::{Check, ensure};
use crate::history::{batches, timing, workers};
use crate::host::{Death, MemberSettings};
use crate::invariants::recovers;
use crate::job_batches::TARGET;
use tanda_model::NodeId;

impl World {
    /// Makes every later start that of a member. A single node that runs is stopped first.
    pub(super) fn found_cluster(&mut self) -> Check {
        let has_data = self.starts > 0;
        if has_data {
            let death = self.draw_death();
            self.die(0, death)?;
            // The founder's engine restarts the expiry timers, no earlier than now.
            self.history.amqp.on_up(self.now);
        }
        self.trace
            .note(self.now, || format!("  {:?}", self.cluster.settings));
        self.cluster.counts.conversions += u64::from(has_data);
        self.cluster.operator.has_root_key = has_data || !self.history.keys.are_required;
        self.history.keys.lack_root = !self.cluster.operator.has_root_key;
        self.history.leaders.exist = true;
        self.history.leaders.has_groups = self.cluster.settings.shards > 0;
        self.history.amqp.is_replicated = true;
        self.history.amqp.has_groups = self.history.leaders.has_groups;
        for facts in self.history.queues.values_mut() {
            facts.is_replicated = !has_data;
        }
        self.weights = super::step::Weights::for_cluster(&mut self.schedule);
        for (index, host) in self.hosts.iter_mut().enumerate() {
            let mut settings: MemberSettings = self.cluster.settings;
            settings.is_founder = index == 0;
            host.member_settings = Some(settings);
        }
        Ok(())
    }

    /// Usually lets little time pass, but more while the cluster has no leader.
    pub(super) fn pass_cluster_time(&mut self) -> Check {
        let is_serving = self.leading_host().is_some() && !self.history.keys.lack_root;
        if self.clock.one_in(if is_serving { 20 } else { 2 }) {
            let ms = self.clock.below(1_500);
            return self.run_members_for(ms);
        }
        self.now = self.now.after_ms(self.clock.length(16) as u64 - 1);
        let group = GroupId(self.history.leaders.has_groups.into());
        if self.canary == Canary::FastClock
            && let Some(leader) = self.leader_of(group)
        {
            let host = &mut self.hosts[leader];
            let replica = host.replicas.get_mut(&group);
            replica.map_or(&mut host.clock, |it| &mut it.clock).ahead_ms += 10;
        }
        Ok(())
    }

    /// Injects the fault of this step, if any. Half of the faults hit the leader.
    pub(super) fn strike_cluster(&mut self) -> Check {
        let has_slow_disk = (self.hosts.iter().filter_map(|it| it.member()))
            .any(|it| it.view().slow_disks().next().is_some());
        self.cluster.counts.slow_disk_steps += u64::from(has_slow_disk);
        let Some(fault) = self.cluster.plan.next() else {
            return Ok(());
        };
        let leader = self.leading_host().filter(|_| self.placement.one_in(2));
        let target = leader.unwrap_or_else(|| self.draw_host());
        let (cluster, count) = (&mut self.cluster, self.hosts.len());
        let (now_ms, ms) = (cluster.elapsed_ms(self.now), cluster.plan.duration_ms());
        self.trace
            .event(self.now, "cluster fault", fault as u64, &[]);
        self.trace
            .note(self.now, || format!("  {fault:?} on h{target}, {ms} ms"));
        // A firewall that rejects connections makes a leader that still runs look dead.
        if matches!(fault, ClusterFault::Pause | ClusterFault::Isolation) && ms % 2 == 0 {
            self.hosts
                .iter_mut()
                .for_each(|it| it.on_peer_closed(self.now, target));
        }
        // A cluster survives the loss of one disk at a time. Rot can cost it any disk.
        let is_damaged = |it| self.hosts[it].is_damaged;
        let is_whole = cluster.operator.has_all_disks && !cluster.operator.is_wiping();
        let may_remove = is_whole && !(0..count).any(is_damaged);
        let may_wipe = is_whole
            && !self.plan.has_rot()
            && (0..count).all(|it| it == target || !is_damaged(it));
        let host = &mut self.hosts[target];
        let (local, is_up) = (host.clock.local(self.now), host.process.is_some());
        let id = host.member().and_then(|it| it.view().own_id);
        let mut change = |change| cluster.operator.change(&mut self.hosts, change);
        match (fault, id) {
            (ClusterFault::Drain, Some(id)) => change(ClusterChange::Drain(id)),
            (ClusterFault::CancelDrain, Some(id)) => change(ClusterChange::CancelDrain(id)),
            (ClusterFault::MoveLeader, Some(id)) => change(ClusterChange::MoveLeader(id)),
            (ClusterFault::MoveQueue, Some(id)) => self.move_queue(id),
            (ClusterFault::Remove, Some(id)) if may_remove => {
                cluster.counts.removals += 1;
                cluster.operator.remove(target, id);
            }
            (ClusterFault::Wipe, _) if may_wipe => cluster.operator.stop(target, now_ms, 0, true),
            (ClusterFault::Damage, _) if may_wipe => self.damage(target),
            (ClusterFault::Resize, _) if count >= 5 => self.resize(),
            (ClusterFault::Leave, _) if is_up => {
                self.hosts[target].begin_leaving(self.now);
                cluster.operator.stop(target, now_ms, ms, false);
            }
            (ClusterFault::Pause, Some(_)) => {
                self.hosts[target].paused_until = Some(local.after_ms(ms))
            }
            (ClusterFault::SlowDisk, _) => {
                let pace = &mut self.hosts[target].pace;
                pace.lasting_flush_ms = u64::from(pace.lasting_flush_ms == 0) * (100 + ms % 600);
            }
            (ClusterFault::Crash, _) => {
                let death = self.draw_death();
                self.die(target, death)?;
            }
            (ClusterFault::Blackout, _) => {
                (0..count).try_for_each(|it| self.die(it, Death::PowerLoss))?
            }
            (
                ClusterFault::Isolation
                | ClusterFault::Split
                | ClusterFault::BrokenLink
                | ClusterFault::Noise,
                _,
            ) => (cluster.plan).disturb(fault, &mut cluster.links, (target, count), now_ms + ms),
            _ => {}
        }
        Ok(())
    }

    fn move_queue(&mut self, to: NodeId) {
        let names = self
            .history
            .queues
            .keys()
            .chain(self.history.amqp.queues.keys())
            .chain(self.settings.queues())
            .chain(self.binder.iter().map(|it| &it.queue));
        // The one queue of the timing workload moves as often as three others.
        let timed = self.timing.as_ref().map(|_| timing::QUEUE.to_owned());
        let batched = batches::QUEUES.into_iter().chain([TARGET]);
        let batched = batched.filter(|_| self.batches.is_some());
        let batched = Vec::from_iter(batched.map(str::to_owned));
        let names = names.chain(timed.iter().cycle().take(3));
        let resumed = self.workers.as_ref().map(|_| workers::QUEUE.to_owned());
        let names = names.chain(resumed.iter().cycle().take(3));
        let names: Vec<_> = names.chain(&batched).collect();
        self.cluster
            .operator
            .move_queue(&mut self.hosts, &names, to);
    }

    /// Flips bits on one disk. At the end of the log, that would look like a torn write.
    fn damage(&mut self, index: usize) {
        let now_ms = self.cluster.elapsed_ms(self.now);
        let (host, random) = (&mut self.hosts[index], &mut self.cluster.plan.random);
        let disk = host.draw_disk(random);
        let newest: Vec<_> = segments(disk).into_iter().rev().take(2).collect();
        for name in disk.names().iter().filter(|it| !newest.contains(it)) {
            let len = disk.content(name).map_or(0, |it| it.len());
            if random.one_in(2) {
                (0..random.length(32)).for_each(|_| disk.damage(name, random.index(len)));
                self.trace.note(self.now, || format!("  {name} is damaged"));
            }
        }
        host.is_damaged = true;
        self.history.amqp.has_failed_disk = true;
        // A follower reads little unless it restarts.
        if random.one_in(2) {
            self.cluster.operator.stop(index, now_ms, 5_000, false);
        }
    }

    /// Switches between three and five voters.
    fn resize(&mut self) {
        let (now_ms, cluster) = (self.cluster.elapsed_ms(self.now), &mut self.cluster);
        cluster.counts.resizes += 1;
        cluster.settings.replication = 8 - cluster.settings.replication;
        for (index, host) in self.hosts.iter_mut().enumerate() {
            if let Some(settings) = &mut host.member_settings {
                settings.replication = cluster.settings.replication;
            }
            cluster.operator.stop(index, now_ms, 10_000, false);
        }
    }

    /// Wipes a member that was removed or cannot use its damaged files, as the server or its
    /// operator does.
    pub(super) fn replace(&mut self, index: usize) -> Check {
        let may_be_damaged = self.hosts[index].is_damaged || self.plan.has_rot();
        ensure(
            may_be_damaged || self.cluster.operator.replaces(index),
            recovers::NAME,
            || format!("h{index} was removed without a cause"),
        )?;
        let now_ms = self.cluster.elapsed_ms(self.now);
        self.cluster.counts.rebuilds += u64::from(self.cluster.operator.replace(index, now_ms));
        Ok(())
    }

    /// Crashes the host that has just received a packet of a snapshot, now or in its next disk
    /// operations.
    pub(super) fn interrupt_transfer(&mut self, index: usize) -> Check {
        // The requests that create the queues before the faults expect a reply.
        if self.is_healed {
            return Ok(());
        }
        self.cluster.counts.interrupted_transfers += 1;
        if self.plan.has_disk_faults() && self.process.one_in(2) {
            self.hosts[index].disk.crash_after(self.process.below(40));
            return Ok(());
        }
        let death = self.draw_death();
        self.die(index, death)
    }

    /// Lets the operator continue with what it has begun.
    pub(super) fn operate(&mut self) -> Check {
        let now_ms = self.cluster.elapsed_ms(self.now);
        let stop = self.cluster.operator.run(&mut self.hosts, now_ms);
        self.history.keys.lack_root = !self.cluster.operator.has_root_key;
        let Some(stop) = stop else {
            return Ok(());
        };
        self.die(stop.host, Death::Kill)?;
        if stop.is_wiped {
            self.trace.event(self.now, "wipe", stop.host as u64, &[]);
            self.cluster.counts.wipes += 1;
            self.hosts[stop.host].wipe(&mut self.process);
        }
        Ok(())
    }

    /// The leader may have requeued the messages of a connection, and deleted its queues.
    pub(super) fn on_connection_expired(&mut self, number: u64) -> Check {
        let conn = self.hosts.conn(number).filter(|it| it.is_read());
        let client = conn.and_then(|it| self.clients.get(it.client));
        if !client.is_some_and(|it| matches!(it.role, Role::Amqp(_))) {
            return Ok(());
        }
        self.trace.event(self.now, "expired", number, &[]);
        self.cluster.counts.expired_connections += 1;
        self.history.amqp.disturbed.insert(number);
        self.history.amqp.expired_at.insert(number, self.now);
        // The model of ephemeral queues needs a client to know that it may have lost them.
        if self.history.amqp.has_ephemeral {
            return self.cut(number);
        }
        Ok(())
    }
}
