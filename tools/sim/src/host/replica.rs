//! A host's replica of one data group: its disk, and the threads that run its member.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use tanda_cluster::{Handoff, Member, MemberConfig, OpenError};
use tanda_model::{ConnId, Decision, Event, FailureCall, Millis, Request};
use tanda_wal::mem_disk::MemDisk;

use super::shard::{is_backlogged, plan_routes};
use super::{Backup, Clock, Death, DiskStage, DiskWork, Pace, Process, Scripts, canary};
use crate::Canary;
use crate::disk::SimDisk;
use crate::random::Random;

/// What waits in the channel of a replica's thread.
pub(crate) enum Input {
    Packet(Bytes),
    PeerClosed(String),
    Handoff(Handoff),
    Script(Request),
}

pub(crate) struct Replica {
    pub(crate) disk: MemDisk,
    /// The host's clock at the start. The run then shifts it to keep all engines at one time.
    pub(crate) clock: Clock,
    /// The newest term in which this process has followed a leader or led.
    pub(super) served_term: u64,
    log_id: u128,
    canary: Canary,
    /// The replies of the `UncommittedConfirms` canary.
    pub(crate) early_confirms: Vec<(ConnId, Event)>,
    pub(super) backup: Backup,
    process: Option<Process>,
    inputs: VecDeque<Input>,
    work: DiskWork,
    scripts: Scripts,
    /// When the thread runs without input, or continues after its reads. Both are by its clock.
    wakes_at: Millis,
    blocked_until: Millis,
}

impl Replica {
    pub(super) fn new(canary: Canary, scripts: Scripts, random: &mut Random) -> Self {
        Self {
            disk: MemDisk::new(random.draw()),
            clock: Clock::default(),
            served_term: 0,
            log_id: u128::from(random.draw()),
            canary,
            early_confirms: Vec::new(),
            backup: Backup::None,
            process: None,
            inputs: VecDeque::new(),
            work: DiskWork::default(),
            scripts,
            wakes_at: Millis(0),
            blocked_until: Millis(0),
        }
    }

    pub(super) fn open(
        &mut self,
        mut config: MemberConfig,
        now: Millis,
        random: &mut Random,
    ) -> Result<(), OpenError> {
        config.node.log.log_id = self.log_id;
        config.node.engine.seed = [random.draw(), random.draw(), random.draw(), random.draw()];
        config.seed = random.draw();
        let disk = Arc::new(SimDisk::new(self.disk.clone(), self.canary));
        let member = Member::open(disk, config, self.clock.local(now), &mut |_| ())?;
        self.process = Some(Process::Member(Box::new(member)));
        Ok(())
    }

    pub(super) fn die(&mut self, death: Death) {
        self.process = None;
        (self.wakes_at, self.blocked_until, self.served_term) = (Millis(0), Millis(0), 0);
        self.inputs.clear();
        self.backup = Backup::None;
        self.work = DiskWork::default();
        self.scripts.lose();
        self.disk = death.of(&self.disk);
    }

    pub(crate) fn member(&self) -> Option<&Member<SimDisk>> {
        self.process.as_ref()?.member()
    }

    pub(crate) fn member_mut(&mut self) -> Option<&mut Member<SimDisk>> {
        self.process.as_mut()?.member_mut()
    }

    /// Queues an input, if the member runs.
    pub(crate) fn send(&mut self, input: Input) {
        if self.process.is_some() {
            self.inputs.push_back(input);
        }
    }

    pub(super) const fn wake(&mut self) {
        self.wakes_at = Millis(0);
    }

    pub(crate) fn is_awake(&self, now: Millis) -> bool {
        let now = self.clock.local(now);
        let has_work = self.wakes_at <= now || !self.inputs.is_empty() || !self.work.is_idle();
        has_work && self.process.is_some() && self.blocked_until <= now
    }

    /// Passes up to `most` inputs to the member.
    pub(crate) fn receive(&mut self, most: usize, now: Millis) -> usize {
        let (now, count) = (self.clock.local(now), most.min(self.inputs.len()));
        let Some(member) = self.process.as_mut().and_then(Process::member_mut) else {
            return 0;
        };
        for input in self.inputs.drain(..count) {
            match input {
                Input::Packet(bytes) => member.on_packet(now, bytes),
                Input::PeerClosed(address) => member.on_peer_closed(now, &address),
                Input::Handoff(handoff) => member.on_handoff(now, handoff),
                Input::Script(result) => member.handle(now, result),
            }
        }
        count
    }

    pub(super) fn next_forwarded(&mut self) -> Option<Request> {
        let process = self
            .process
            .as_mut()
            .filter(|it| !is_backlogged(it, &self.work))?;
        process.member_mut()?.next_request()
    }

    pub(super) fn handle_forwarded(&mut self, now: Millis, mut request: Request) {
        let (now, canary) = (self.clock.local(now), self.canary);
        self.early_confirms
            .extend(canary::confirm_early(canary, &request));
        if let Some(member) = self.member_mut() {
            if let Some(node) = member.node_mut() {
                canary::before_request(canary, node, &mut request);
                plan_routes(node, &request);
            }
            member.handle(now, request);
        }
    }

    /// Runs one pass of the member, and these stages. Returns whether there is more work.
    pub(crate) fn run(
        &mut self,
        now: Millis,
        stages: impl Iterator<Item = DiskStage>,
        pace: Pace,
    ) -> bool {
        let (now, Some(process)) = (self.clock.local(now), &mut self.process) else {
            return false;
        };
        let mut is_busy = process.run(now);
        self.scripts
            .follow_engine(process.member().map_or(0, Member::engine_epoch));
        self.scripts.take_jobs(process, now);
        for stage in stages {
            is_busy |= self.work.run(stage, process, now, pace);
        }
        self.backup.poll(process);
        self.blocked_until = now.after_ms(self.work.reads_took_ms(&self.disk, pace));
        is_busy
    }

    /// See [`super::Host::sleep_unless`].
    pub(crate) fn sleep_unless(&mut self, is_busy: bool) {
        let member = self.member().filter(|it| !is_busy && !it.has_requests());
        self.wakes_at = member.map_or(Millis(0), |it| it.next_deadline().unwrap_or(Millis::NEVER));
    }

    pub(super) fn finish_script(&mut self, now: Millis) -> Option<Vec<(FailureCall, Decision)>> {
        let result = self.scripts.finish(self.canary, self.clock.local(now))?;
        self.send(Input::Script(result));
        Some(core::mem::take(&mut self.scripts.decided))
    }

    /// The next deadline of the engine, in the time of the run.
    pub(super) fn next_deadline(&self) -> Option<Millis> {
        Some(self.clock.global(self.member()?.node()?.next_deadline()?))
    }

    /// Removes disk latency and script faults.
    pub(super) fn hurry(&mut self) {
        self.scripts.disable_faults();
        self.work.hurry();
        self.blocked_until = Millis(0);
    }
}
