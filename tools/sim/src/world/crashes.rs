//! Injects faults, and ends and restarts processes.

use tanda_cluster::OpenError;
use tanda_model::Millis;

use super::World;
use crate::Canary;
use crate::failure::{Check, ensure};
use crate::faults::FaultKind;
use crate::host::{Death, StartError};
use crate::invariants::recovers;
use tanda_wal::mem_disk::MemDisk;

impl World {
    pub(super) fn strike(&mut self, strike: FaultKind) -> Check {
        let host = self.draw_host();
        self.trace.event(self.now, "strike", strike as u64, &[]);
        self.trace
            .note(self.now, || format!("  {strike:?} on h{host}"));
        self.history.amqp.has_failed_disk |= matches!(
            strike,
            FaultKind::DiskError | FaultKind::Full | FaultKind::Rot
        );
        self.history.amqp.has_corrupt_disk |= matches!(strike, FaultKind::Rot);
        match strike {
            FaultKind::PowerLoss => self.die(host, Death::PowerLoss),
            FaultKind::Kill => self.die(host, Death::Kill),
            FaultKind::Cut => self.cut_one(),
            FaultKind::Vanish => self.lose_one_silently(),
            FaultKind::HalfClose => {
                self.half_close_one();
                Ok(())
            }
            FaultKind::Stall => {
                self.stall_one();
                Ok(())
            }
            FaultKind::PowerLossSoon
            | FaultKind::DiskError
            | FaultKind::ShortCall
            | FaultKind::Full
            | FaultKind::Slow
            | FaultKind::Rot => {
                self.plan.prepare(strike, &mut self.hosts[host]);
                Ok(())
            }
            FaultKind::Room | FaultKind::Quick | FaultKind::Mend => {
                for host in self.hosts.iter_mut() {
                    self.plan.prepare(strike, host);
                }
                Ok(())
            }
        }
    }

    /// Cuts the connection of a transaction that an engine has just handled, or crashes its host.
    /// Random faults almost never hit a commit.
    pub(super) fn interrupt_commit(&mut self) -> Check {
        let conn = self.hosts.iter_mut().find_map(|it| it.committing.take());
        let Some(conn) = conn.filter(|_| self.plan.has_disk_faults()) else {
            return Ok(());
        };
        let host = self
            .hosts
            .iter()
            .position(|it| it.conns.contains_key(&conn));
        match (host, self.process.below(4)) {
            (Some(host), 0) => self.die(host, Death::Kill),
            (Some(_), 1 | 2) => self.cut(conn),
            _ => Ok(()),
        }
    }

    /// Cuts the power once a client has the confirm of a persistent message. Syncs are slow, so
    /// that a confirm which does not wait for its sync arrives first.
    pub(super) fn interrupt_confirm(&mut self) -> Check {
        let amqp = &self.history.amqp;
        if !self.interrupts_confirms || amqp.sent.is_empty() {
            return Ok(());
        }
        let host = &mut self.hosts[0];
        host.pace.flush_ms = 200;
        let must_survive = |tag| {
            amqp.queues
                .keys()
                .any(|it| amqp.must_exist(tag, it) == Ok(true))
        };
        if host.process.is_some() && amqp.proven.is_some_and(must_survive) {
            self.die(0, Death::PowerLoss)?;
        }
        Ok(())
    }

    /// Ends the process if the disk is down, and restarts it as an operator would.
    pub(super) fn keep_process(&mut self, index: usize) -> Check {
        let host = &self.hosts[index];
        if host.has_lost_power() {
            return self.die(index, Death::PowerLoss);
        }
        let Some(process) = &host.process else {
            let is_due = host.clock.local(self.now) >= host.down_until;
            if self.is_healed || is_due && self.process.one_in(5) {
                return self.start(index, self.is_healed);
            }
            return Ok(());
        };
        let has_damage = host.member().is_some_and(|it| it.view().damage.is_some());
        let is_removed = host.member().is_some_and(|it| it.view().is_removed);
        if process.has_failed().is_some() && (is_removed || has_damage && host.is_damaged) {
            self.replace(index)?;
        } else if process.has_failed().is_some() && !self.is_healed && self.process.one_in(60) {
            let death = self.draw_death();
            return self.die(index, death);
        }
        Ok(())
    }

    pub(super) fn draw_death(&mut self) -> Death {
        if self.process.one_in(2) {
            Death::PowerLoss
        } else {
            Death::Kill
        }
    }

    pub(super) fn die(&mut self, index: usize, death: Death) -> Check {
        self.trace.event(self.now, "die", death as u64, &[]);
        self.history.amqp.on_time(self.now);
        self.lose_wires(index)?;
        self.trace.note(self.now, || format!("  h{index} ends"));
        let view = self.hosts[index].member().map(|it| it.view());
        self.cluster.counts.snapshots += view.map_or(0, |it| it.snapshots_received);
        self.cluster.links.drop_packets_for(index);
        self.change_wall_clock(index, death);
        let lost = self.hosts[index].die(death);
        if matches!(death, Death::Kill) {
            self.hosts
                .iter_mut()
                .for_each(|it| it.on_peer_closed(self.now, index));
        }
        let is_single = !self.history.leaders.exist;
        if is_single {
            self.history.on_crash(self.now, death);
        }
        for client in lost {
            self.lose(client)?;
        }
        let pause_ms = match self.clock.below(4) {
            0 => 0,
            1 => self.clock.below(20_000),
            _ => self.clock.below(200),
        };
        let host = &mut self.hosts[index];
        host.down_until = host.clock.local(self.now).after_ms(pause_ms);
        if is_single && self.process.one_in(2) {
            self.now = self.now.after_ms(pause_ms);
        }
        Ok(())
    }

    /// Starts the process. This may fail only while the disk has faults.
    pub(super) fn start(&mut self, index: usize, disk_is_sound: bool) -> Check {
        // Undo bit rot, which would require a manual repair.
        self.hosts[index].disks().for_each(MemDisk::mend);
        let is_single = !self.history.leaders.exist;
        if is_single {
            self.examine()?;
        } else {
            self.hosts[index].clock.ahead_ms = self.draw_clock(index);
        }
        // The wall clock may have been set back while the process was down, or the start is slow.
        let back_ms = if is_single && self.clock.one_in(4) {
            self.clock.below(10_000)
        } else {
            0
        };
        let start = self.resumed_time(index).filter(|_| is_single);
        let wall = Millis(start.unwrap_or(self.now).0 - back_ms);
        let opened = self.hosts[index].open(wall, &mut self.process);
        self.trace
            .event(self.now, "start", u64::from(opened.is_ok()), &[]);
        let Err(error) = opened else {
            self.starts += 1;
            self.hosts[index].report_wall_offset();
            self.trace.note(self.now, || format!("  h{index} starts"));
            return if is_single {
                self.on_node_started(index)
            } else {
                Ok(())
            };
        };
        self.trace.note(self.now, || format!("  {error}"));
        let is_lost = match &error {
            StartError::Member(OpenError::Refused(_)) => false,
            StartError::Member(OpenError::Removed) => true,
            StartError::Member(OpenError::Node(it)) => {
                it.is_damage() && self.hosts[index].is_damaged
            }
            StartError::Open(_) | StartError::Keys => false,
        };
        if is_lost {
            self.replace(index)?;
        } else {
            let counts = self.cluster.counts;
            let is_converting = index == 0 && counts.conversions > 0 && counts.leaders == 0;
            recovers::on_start_failed(&error, disk_is_sound, is_converting)?;
        }
        let death = self.draw_death();
        self.die(index, death)
    }

    /// Sets a host's wall clock just before and just after its process ends.
    fn change_wall_clock(&mut self, index: usize, death: Death) {
        let (host, Some(random)) = (&mut self.hosts[index], &mut self.wall_clocks) else {
            return;
        };
        if host.process.is_some() {
            let offset_ms = host.member().and_then(|it| it.engine_offset_ms());
            let engine = host
                .clock
                .local(self.now)
                .0
                .saturating_add_signed(offset_ms.unwrap_or(0));
            let real_ms = self.cluster.elapsed_ms(self.now);
            host.wall_clock
                .change_while_up(real_ms, Millis(engine), random);
        }
        host.wall_clock.change_while_down(death, random);
    }

    /// The time at which a host with an anchor starts.
    fn resumed_time(&self, index: usize) -> Option<Millis> {
        let (clock, real_ms) = (
            &self.hosts[index].wall_clock,
            self.cluster.elapsed_ms(self.now),
        );
        let resumed = clock.resume(real_ms)?;
        Some(if self.canary == Canary::IgnoredAnchor {
            clock.read(real_ms).wall
        } else {
            resumed
        })
    }

    /// How far the clock of a starting member is ahead of the run's time.
    fn draw_clock(&mut self, index: usize) -> i64 {
        if let Some(time) = self.resumed_time(index) {
            return time.0.cast_signed() - self.now.0.cast_signed();
        }
        // The first leader's clock becomes the run's.
        let is_first = index == 0 && self.cluster.leader().is_none();
        let skew_ms = if is_first {
            0
        } else {
            self.cluster.plan.skew_ms()
        };
        skew_ms - self.cluster.ahead_ms
    }

    fn on_node_started(&mut self, index: usize) -> Check {
        let Some(node) = self.hosts[index].node_mut() else {
            return Ok(());
        };
        let (floor, now) = (node.clock_floor(), self.now);
        ensure(floor <= now.after_ms(1), recovers::NAME, || {
            format!("the clock is to start at {floor:?}, and it is {now:?}")
        })?;
        self.now = now.max(floor);
        node.on_serving(self.now);
        self.history.amqp.on_up(self.now);
        self.compare_keys(index)
    }
}
