//! Runs the liveness phase between the faults and their end.

use tanda_model::{AdminRequest, DeclareQueue, Millis, VhostId};

use super::World;
use crate::failure::Check;
use crate::liveness::{DURATION_MS, Liveness, Minority};

const STEP_MS: u64 = 100;
const CHECK_MS: u64 = 1_000;

impl World {
    /// Call it before any other queue exists, so that each group gets one.
    pub(super) fn create_liveness_queues(&mut self) -> Check {
        for name in self.history.liveness_queues.clone() {
            let spec = DeclareQueue {
                name,
                durable: true,
                ..DeclareQueue::default()
            };
            self.slow_admin_request(AdminRequest::DeclareQueue(Box::new(spec)))?;
        }
        Ok(())
    }

    pub(super) fn delete_liveness_queues(&mut self) -> Check {
        let vhost = VhostId::DEFAULT;
        for name in core::mem::take(&mut self.history.liveness_queues) {
            self.slow_admin_request(AdminRequest::DeleteQueue { vhost, name })?;
        }
        Ok(())
    }

    pub(super) fn check_liveness(&mut self, mut liveness: Liveness) -> Check {
        self.restore_lost_disks()?;
        let minority = Minority::draw(&mut liveness.random, self.hosts.len(), self.leading_host());
        self.trace.event(self.now, "liveness", 0, &[]);
        self.trace.note(self.now, || format!("  {minority:?}"));
        for index in minority.healthy() {
            self.hosts[index].mend();
            self.revive(index)?;
        }
        let now_ms = self.cluster.elapsed_ms(self.now);
        minority.apply(&mut self.hosts, &mut self.cluster.links, now_ms);
        liveness.connect(&mut self.hosts, &minority);
        for time in (0..DURATION_MS / STEP_MS).map(|it| Millis(it * STEP_MS)) {
            self.step += 1;
            liveness.step(&mut self.hosts, time);
            self.run_members_for(STEP_MS)?;
            if time.0.is_multiple_of(CHECK_MS) {
                let groups = self.history.placements.unchanged_since(Millis::NEVER);
                let checks = &self.history.checks;
                liveness.check(&mut self.hosts, &minority, &groups, time, checks)?;
            }
        }
        liveness.disconnect(&mut self.hosts);
        Ok(())
    }

    /// Stops drawing faults. If a node may lose its data or is about to be stopped, all faults end
    /// first, because no majority would be certain to be healthy.
    fn restore_lost_disks(&mut self) -> Check {
        self.cluster.plan.end();
        self.drop_backup();
        let operator = &self.cluster.operator;
        let is_damaged = self.plan.has_rot() || self.hosts.iter().any(|it| it.is_damaged);
        if is_damaged || !operator.has_all_disks || !operator.is_idle() {
            self.hosts.iter_mut().for_each(|it| it.mend());
            self.recover_cluster()?;
            self.is_healed = false;
        }
        Ok(())
    }
}
