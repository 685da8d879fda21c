//! Brings a cluster back to health after its faults, and checks a planned change of leader.

use tanda_model::ClusterChange;

use super::World;
use crate::Canary;
use crate::clients::{Client, Role};
use crate::cluster::Operator;
use crate::failure::{Check, ensure};
use crate::host::Host;
use crate::invariants::recovers;

/// Simulated time limit for a cluster without faults to become complete.
const CONVERGE_MS_MAX: u64 = 60_000;
/// The time after which no packet is delayed, and the leader has given up on lost connections.
const GRACE_MS: u64 = 8_000;
/// The steps that the clients run before a drain, and again after it.
const HANDOVER_STEPS: u64 = 200;

impl World {
    pub(super) fn heal_cluster(&mut self) -> Check {
        self.recover_cluster()?;
        self.hand_over()
    }

    /// Ends the faults, and waits until nothing that they caused is left.
    pub(super) fn recover_cluster(&mut self) -> Check {
        self.cluster.plan.end();
        self.cluster.links.heal();
        for index in 0..self.hosts.len() {
            // Damage that no read has found yet would disturb the checks that follow.
            if self.hosts[index].is_damaged {
                let now_ms = self.cluster.elapsed_ms(self.now);
                self.cluster.operator.replace(index, now_ms);
            }
            self.revive(index)?;
        }
        self.is_healed = true;
        loop {
            self.converge()?;
            // A new leader of any group starts its graces again.
            let leaders = self.cluster.counts.leaders;
            self.run_members_for(GRACE_MS)?;
            if self.cluster.counts.leaders == leaders && self.has_converged() {
                break;
            }
            self.step += 1;
            ensure(self.cluster.counts.leaders < 1_000, recovers::NAME, || {
                "the leader changes without a fault".to_owned()
            })?;
        }
        self.compare_members()
    }

    /// Continues or starts the process of a host whose disks are mended.
    pub(super) fn revive(&mut self, index: usize) -> Check {
        self.hosts[index].paused_until = None;
        // A restart cancels planned faults that have not triggered yet.
        if self.plan.has_disk_faults() || self.hosts[index].process.is_none() {
            let death = self.draw_death();
            self.die(index, death)?;
            self.start(index, true)?;
        }
        Ok(())
    }

    /// Waits for the replies to changes of keys and quotas, which need a status from every member,
    /// and for any member that the clients' last requests have left behind.
    pub(super) fn quiet_cluster(&mut self) -> Check {
        let is_waiting = |it: &Client| matches!(&it.role, Role::Admin(it) if !it.is_idle());
        for _ in 0..CONVERGE_MS_MAX / 200 {
            if !self.clients.iter().any(is_waiting) && !self.hosts.operated().awaits_http_response()
            {
                return self.converge();
            }
            self.run_members_for(200)?;
            self.run_until_idle()?;
        }
        Err(recovers::stuck(
            "an administrative request gets no response",
        ))
    }

    /// Stops all members at once, and starts them again.
    pub(super) fn restart_cluster(&mut self) -> Check {
        for index in 0..self.hosts.len() {
            let death = self.draw_death();
            self.die(index, death)?;
        }
        (0..self.hosts.len()).try_for_each(|index| self.start(index, true))?;
        self.converge()?;
        self.compare_members()
    }

    /// Waits until every host serves requests, and no node is drained.
    pub(super) fn converge(&mut self) -> Check {
        // A leader sends no snapshot during a backup.
        self.drop_backup();
        for _ in 0..CONVERGE_MS_MAX / 200 {
            self.run_members_for(200)?;
            if self.has_converged() {
                return Ok(());
            }
            let leader = self.leading_host().and_then(|it| self.hosts[it].member());
            let nodes = leader.into_iter().flat_map(|it| &it.view().nodes);
            let drained = nodes.filter(|it| it.is_draining).map(|it| it.id).next();
            if let Some(id) = drained.filter(|_| self.cluster.drained.is_none()) {
                let change = ClusterChange::CancelDrain(id);
                self.cluster.operator.change(&mut self.hosts, change);
            }
        }
        let members = self.hosts.iter().map(Host::member);
        let states = members.map(|it| it.map(|it| it.view()));
        let states: Vec<_> = states.collect();
        Err(recovers::stuck(&format!(
            "the cluster does not converge: {states:?}"
        )))
    }

    fn has_converged(&self) -> bool {
        let Some(leader) = self.leading_host().and_then(|it| self.hosts[it].member()) else {
            return false;
        };
        let (view, cluster) = (leader.view(), &self.cluster);
        let is_settled = if cluster.drained.is_some() {
            let is_drained = |id| view.node(id).is_some_and(|it| it.is_draining);
            cluster.leader() != cluster.drained
                && !view.groups.iter().any(|it| is_drained(it.planned_leader))
        } else {
            !view.nodes.iter().any(|it| it.is_draining)
        };
        let mut members = self.hosts.iter().filter_map(Host::member);
        is_settled
            && self.is_replicated()
            && !self.hosts.iter().any(|it| it.awaits_policy_lease(self.now))
            && cluster.operator.is_idle()
            && cluster.operator.has_root_key
            && Operator::is_complete(&self.hosts)
            && members.all(|it| it.view().leader == view.own_id)
    }

    /// Compares the replicas with each other, and their API keys with the confirmed ones.
    pub(super) fn compare_members(&mut self) -> Check {
        self.compare_replicas()?;
        (0..self.hosts.len()).try_for_each(|index| self.compare_keys(index))
    }

    /// Drains the leader while the clients work.
    fn hand_over(&mut self) -> Check {
        self.run_steps(HANDOVER_STEPS)?;
        let leader = self.leading_host();
        let id = leader.and_then(|it| self.hosts[it].member()?.view().own_id);
        let (Some(leader), Some(id)) = (leader, id) else {
            return Err(recovers::stuck(
                "the leader has stepped down without a fault",
            ));
        };
        self.trace.event(self.now, "drain", leader as u64, &[]);
        self.cluster.drained = self.cluster.leader();
        let mut may_refuse = self.remembers_faults(leader);
        if self.canary == Canary::AbruptDrain {
            let host = &mut self.hosts[leader];
            host.paused_until = Some(host.clock.local(self.now).after_ms(3_000));
        } else {
            (self.cluster.operator).change(&mut self.hosts, ClusterChange::Drain(id));
        }
        self.run_steps(HANDOVER_STEPS)?;
        // A leader refuses the drain while it grades all other voters as worse than slow.
        while may_refuse && self.cluster.leader() == self.cluster.drained {
            may_refuse = self.remembers_faults(leader);
            (self.cluster.operator).change(&mut self.hosts, ClusterChange::Drain(id));
            self.run_members_for(1_000)?;
        }
        self.converge()?;
        self.run_steps(HANDOVER_STEPS)
    }

    fn remembers_faults(&self, host: usize) -> bool {
        let view = self.hosts[host].member().map(|it| it.view());
        view.is_some_and(|it| !it.faulty_links.is_empty() || !it.unfit.is_empty())
    }
}
