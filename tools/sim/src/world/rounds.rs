//! Runs a world without faults: every component in turn, and time only when all are idle.

use super::{CHECK_EVERY, World};
use crate::failure::{Check, Violation, ensure};
use crate::host::DiskStage;
use crate::host::Process;
use crate::invariants::recovers;

/// Limit on rounds until the system is idle.
const ROUNDS_MAX: usize = 20_000;
/// A cluster skips deadlines that are closer together, because each takes a commit.
const CLUSTER_WAIT_MS_MIN: u64 = 200;
/// Limit on consecutive passes of the node.
const PASSES_MAX: usize = 10_000;

impl World {
    /// Advances time to the next deadline.
    pub(super) fn wait(&mut self) -> Check {
        let next = self.hosts.next_deadline();
        if self.history.leaders.exist {
            let ms = next.map_or(u64::MAX, |at| self.now.until(at));
            return self.run_members_for(ms.clamp(CLUSTER_WAIT_MS_MIN, 1_000));
        }
        let is_ahead = next.is_none_or(|at| at > self.now);
        ensure(is_ahead, recovers::NAME, || {
            format!("idle at {:?}, but work is due at {next:?}", self.now)
        })?;
        self.now = next.unwrap_or_else(|| self.now.after_ms(1_000));
        self.history.amqp.on_time(self.now);
        self.trace.event(self.now, "wait", 0, &[]);
        Ok(())
    }

    /// Advances time, whatever the deadlines are, and runs what has become due.
    pub(super) fn pass(&mut self, ms: u64) -> Check {
        if self.history.leaders.exist {
            self.run_members_for(ms)?;
        } else {
            self.now = self.now.after_ms(ms);
            self.trace.event(self.now, "wait", ms, &[]);
        }
        self.run_until_idle()
    }

    /// Advances time between two queries. A cluster commits each query, so it waits longer.
    pub(super) fn wait_between_queries(&mut self) -> Check {
        let until = self.now.after_ms(1_000);
        self.wait()?;
        while self.history.leaders.exist && self.now < until {
            self.run_until_idle()?;
            self.wait()?;
        }
        Ok(())
    }

    /// Runs all components until they are idle, without advancing time.
    pub(super) fn run_until_idle(&mut self) -> Check {
        for _ in 0..ROUNDS_MAX {
            self.step += 1;
            if !self.round()? {
                return Ok(());
            }
        }
        Err(recovers::stuck("the broker does not become idle"))
    }

    /// Runs every component once. Returns `true` on progress.
    fn round(&mut self) -> Result<bool, Violation> {
        let now = self.now;
        self.history.amqp.on_time(now);
        let mut moved = 0;
        for host in self.hosts.iter_mut() {
            moved += host.session_timers(now);
        }
        for index in 0..self.clients.len() {
            let client = self.clients.get(index);
            // The administrator and the draining clients reconnect.
            if client.is_some_and(|c| index == 0 || !c.is_resting || !c.is_away()) {
                self.act_as(index)?;
            }
        }
        for host in self.hosts.iter_mut() {
            moved += host.wake_for_keys(usize::MAX, now);
            host.widen();
        }
        let numbers = self.hosts.conn_numbers();
        for number in &numbers {
            moved += self
                .hosts
                .of_conn(*number)
                .receive(*number, usize::MAX, now);
        }
        if self.history.leaders.exist {
            moved += self.run_members()?;
        } else {
            moved += self.run_single_node()?;
        }
        for number in numbers {
            moved += self.serve(number)?;
        }
        for host in self.hosts.iter_mut() {
            if !self.history.leaders.exist || self.step.is_multiple_of(CHECK_EVERY) {
                host.assert_nodes();
                host.assert_sessions();
            }
            let failed = host.process.as_ref().and_then(Process::has_failed);
            ensure(failed.is_none(), recovers::NAME, || {
                format!("the node failed without a fault: {failed:?}")
            })?;
        }
        let mut conns = self.hosts.conns();
        let on_the_way = conns.any(|(_, it)| !it.to_broker.is_empty() && it.session.wants_read());
        Ok(moved > 0 || on_the_way)
    }

    /// Runs the node and its threads once. Returns 0 if they were idle.
    fn run_single_node(&mut self) -> Result<usize, Violation> {
        let (now, host) = (self.now, &mut self.hosts[0]);
        let mut moved = host.handle(usize::MAX, now);
        let passes = (0..PASSES_MAX).find(|_| !host.run_node(now));
        moved += passes.ok_or_else(|| recovers::stuck("the node's passes do not end"))?;
        moved += self.finish_script(0);
        let host = &mut self.hosts[0];
        for stage in DiskStage::ALL {
            moved += usize::from(host.run_disk(stage, now));
        }
        Ok(moved + self.release_of_single_node())
    }

    pub(super) fn release_of_single_node(&mut self) -> usize {
        let host = &mut self.hosts[0];
        for (conn, event) in host.take_released(|_| ()) {
            self.history.amqp.on_reply(conn.0, event);
        }
        host.pass_released(self.now, &mut self.trace)
    }

    /// Passes a connection's events to its session, and its output to its client.
    pub(super) fn serve(&mut self, number: u64) -> Result<usize, Violation> {
        let host = self.hosts.of_conn(number);
        let mut moved = host.deliver_mail(number, usize::MAX, self.now);
        moved += host.transmit(number, usize::MAX, self.now);
        let conn = host.conns.get(&number).filter(|conn| conn.is_read());
        moved += conn.map_or(0, |conn| conn.to_client.len());
        self.arrive(number, usize::MAX)?;
        let was_open = self.hosts.conn(number).is_some();
        self.look_at(number)?;
        Ok(moved + usize::from(was_open && self.hosts.conn(number).is_none()))
    }
}
