//! The shard thread: owns the node, feeds it requests and releases its events.
//!
//! Each round drains the inbox; records a finished flush and starts the next, so that the disk is
//! never idle while there is data to write; handles a bounded slice of requests and one turn of
//! deferred ones; runs one pass of the node; starts a flush if none is in progress; and releases
//! what is durable. Requests accumulate during a flush, so a commit carries many under load, while
//! a single request is committed immediately. Small flushes may run on this thread (`pace`),
//! and those that no output waits for may begin later (`flush_delay`).

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tanda_model::{ConnId, Event, Millis, ScriptRun};
use tanda_node::{BackgroundJob, Node};
use tanda_wal::{Disk, FlushJob};

use super::{
    BackupReply, Control, ShardInbox, ShardStatus, ShardTaken,
    dead_letter_log::DeadLetterLog,
    deferred::Deferred,
    dispatch::{Dispatch, handle_slice},
    flush_delay::{self, FlushDelay},
    inbox::{Wait, Want},
    memory_report::MemoryReport,
    outboxes::Outboxes,
    pace::{self, FlushPace, Round},
    readers::Readers,
    store_report::StoreReport,
    sync::{Finished, Worker},
    watches::Watches,
};
use crate::{clock::Clock, shard::script::ScriptHost};

/// The shard's worker threads. They exit when this is dropped.
pub(super) struct Helpers<D: Disk> {
    /// Syncs the log.
    pub(super) flusher: Worker<FlushJob<D>>,
    /// Runs low-priority disk work.
    pub(super) background: Worker<BackgroundJob<D>>,
    pub(super) readers: Readers<D>,
    pub(super) scripts: ScriptHost,
}

pub(super) struct Driver<D: Disk> {
    node: Node<D>,
    watches: Watches,
    clock: Clock,
    inbox: Arc<ShardInbox<D>>,
    helpers: Helpers<D>,
    /// Reused buffer for jobs to submit to the script host.
    script_jobs: Vec<ScriptRun>,
    taken: ShardTaken<D>,
    deferred: Deferred,
    outboxes: Outboxes,
    released: Vec<(ConnId, Event)>,
    /// No requests are taken while more than this many bytes await a flush.
    backlog_bytes_max: usize,
    flushing: bool,
    pace: FlushPace,
    pub(super) flush_delay: FlushDelay,
    /// The requester of the backup in progress.
    backup: Option<BackupReply<D>>,
    /// The node has more work to do immediately.
    busy: bool,
    /// The last round committed its requests on this thread, so the next round only finishes them.
    follows_up: bool,
    store_report: StoreReport,
    memory_report: MemoryReport,
    dead_letter_log: DeadLetterLog,
}

impl<D: Disk> Driver<D> {
    pub(super) fn new(
        node: Node<D>,
        watches: Watches,
        clock: Clock,
        inbox: Arc<ShardInbox<D>>,
        helpers: Helpers<D>,
        backlog_bytes_max: usize,
    ) -> Self {
        Self {
            node,
            watches,
            clock,
            deferred: Deferred::new(inbox.paused_max()),
            inbox,
            helpers,
            script_jobs: Vec::new(),
            taken: ShardTaken::default(),
            outboxes: Outboxes::default(),
            released: Vec::new(),
            backlog_bytes_max,
            flushing: false,
            pace: FlushPace::new(),
            flush_delay: FlushDelay::new(flush_delay::INTERVAL),
            backup: None,
            busy: true,
            follows_up: false,
            store_report: StoreReport::default(),
            memory_report: MemoryReport::default(),
            dead_letter_log: DeadLetterLog::default(),
        }
    }

    /// Runs until stopped, and until every request taken before is finished and durable.
    pub(super) fn run(mut self) {
        while !self.is_finished() {
            self.collect();
            let began = Instant::now();
            let now = self.clock.at(began);
            self.node.set_wall_offset(self.clock.wall_offset());
            self.take_finished(now);
            if !self.is_stalled() {
                self.work(now, began);
            }
            self.begin_background();
            self.helpers.readers.stop_idle(began);
            self.answer();
            self.hand_over_backup();
        }
    }

    fn work(&mut self, now: Millis, began: Instant) {
        super::watches::note_memory(
            &mut self.node,
            &self.helpers.scripts,
            &self.watches.connection_bytes,
        );
        self.node
            .note_disk_low(self.watches.alarms.borrow().disk_low);
        let is_completion = pace::is_completion(&self.taken.requests);
        let handled = self.handle_slice(now, began);
        if self.taken.stop {
            self.node.flush_ledgers();
        }
        let has_more = self.node.run(now);
        self.deferred.resume(|conn| self.node.is_blocked(conn));
        self.busy = has_more || !self.deferred.is_empty();
        self.node.take_script_jobs(&mut self.script_jobs);
        self.helpers.scripts.submit(&mut self.script_jobs);
        if self
            .dead_letter_log_at()
            .is_some_and(|at| at <= now || self.taken.stop)
        {
            let reports = self.node.take_dead_letter_reports();
            self.dead_letter_log.write(now, &reports);
        }
        self.report_changes();
        let is_written = self.flush(if self.busy || self.flushing {
            Round::Unfinished
        } else if !self.node.has_waiting_outputs() {
            Round::Answered
        } else if (handled == 1 || is_completion) && self.inbox.is_empty() {
            Round::Single
        } else {
            Round::Took(began.elapsed())
        });
        self.follows_up = handled > 0 && is_written;
        self.release();
    }

    fn take_finished(&mut self, now: Millis) {
        for finished in std::mem::take(&mut self.taken.finished) {
            match finished {
                Finished::Flush(outcome, took) => {
                    self.pace.note(took);
                    self.flushing = false;
                    self.node.on_flushed(now, outcome);
                    // A small backlog waits for the end of this round, which may flush it inline.
                    if !self.pace.is_quick_for(self.node.backlog_bytes()) {
                        self.flush(Round::Unfinished);
                    }
                    self.release();
                }
                Finished::Background(outcome) => {
                    self.node.on_background(now, outcome);
                    // Run another pass to write any records that the outcome produced.
                    self.busy = true;
                }
                Finished::Fetch(completion) => {
                    let outcome = self.helpers.readers.finish(completion);
                    self.node.on_fetched(now, outcome);
                    self.release();
                }
                // Only a cluster's node has links and groups.
                Finished::Packet(..)
                | Finished::PeerClosed(_)
                | Finished::LinkReports(_)
                | Finished::Handoffs(_)
                | Finished::ReplicaFailed(..) => {}
            }
            self.report_changes();
        }
    }

    fn begin_background(&mut self) {
        if let Some(job) = self.node.take_background() {
            self.helpers.background.begin(job);
        }
    }

    fn is_finished(&self) -> bool {
        let handled = self.taken.requests.is_empty() && self.deferred.is_empty();
        self.taken.stop && handled && !self.busy && !self.flushing && self.helpers.readers.is_idle()
    }

    /// Whether the write backlog is too large to take requests before the current flush ends.
    fn is_stalled(&self) -> bool {
        self.flushing
            && (self.node.backlog_bytes() > self.backlog_bytes_max || self.node.is_log_behind())
    }

    fn collect(&mut self) {
        let stalled = self.is_stalled();
        let finished = self.taken.requests.is_empty();
        // Requests that arrived during the commit wait for the follow-ups of the clients just
        // answered.
        let gathers = std::mem::take(&mut self.follows_up) && self.inbox.gathered() > 0;
        let want = if stalled || !finished || gathers {
            Want::NoRequests
        } else {
            Want::All
        };
        let wait = if stalled {
            Wait::Until(None)
        } else if self.busy || !finished {
            Wait::No
        } else {
            Wait::Until(self.next_instant())
        };
        self.inbox
            .take_with_deferred(&mut self.taken, &self.deferred, want, wait);
        for (conn, mailbox) in self.taken.opened.drain(..) {
            self.outboxes.open(conn, mailbox);
        }
    }

    fn next_instant(&self) -> Option<Instant> {
        let deadlines = [self.node.next_deadline(), self.dead_letter_log_at()];
        let deadline = deadlines.into_iter().flatten().min();
        // A change of the wall clock moves the deadlines of schedules, and wakes no shard.
        let latest = || Instant::now() + Duration::from_secs(1);
        let deadline = deadline.map(|at| self.clock.instant_of(at).min(latest()));
        deadline
            .into_iter()
            .chain(self.flush_delay.deadline())
            .min()
    }

    fn dead_letter_log_at(&self) -> Option<Millis> {
        let has_reports = self.node.has_dead_letter_reports();
        has_reports.then(|| self.dead_letter_log.next_at())
    }

    /// Returns how many requests it handled.
    fn handle_slice(&mut self, now: Millis, began: Instant) -> usize {
        let mut node = Dispatch {
            node: &mut self.node,
            outboxes: &mut self.outboxes,
            flush_delay: &mut self.flush_delay,
            now,
            began,
        };
        let requests = &mut self.taken.requests;
        handle_slice(&mut node, &mut self.deferred, |_| requests.pop_front())
    }

    /// Flushes inline or on the sync thread, unless a flush is in progress or may wait. Returns
    /// true if it flushed inline.
    fn flush(&mut self, round: Round) -> bool {
        if self.flushing {
            return false;
        }
        if self.node.has_waiting_outputs() || self.taken.stop {
            self.flush_delay.cancel();
        }
        let now = Instant::now();
        if self.flush_delay.delays(now, self.node.backlog_bytes()) {
            return false;
        }
        let Some(job) = self.node.take_flush() else {
            return false;
        };
        self.flush_delay.on_flush_begun(now);
        if !self.pace.flushes_inline(round, job.bytes()) {
            self.flushing = true;
            self.helpers.flusher.begin(job);
            return false;
        }
        // First release the events that do not depend on this flush.
        self.release();
        let began = Instant::now();
        let outcome = job.run();
        self.pace.note(began.elapsed());
        self.node.on_flushed(self.clock.now(), outcome);
        // Process the outcome immediately, as for a flush on the sync thread.
        self.busy = true;
        self.report_changes();
        true
    }

    /// Sends the released events, and starts the reads that others wait for.
    fn release(&mut self) {
        self.helpers.readers.begin(self.node.store_mut());
        self.watches.publish(self.node.tables());
        self.node.drain_released(&mut self.released);
        self.deferred.join(&mut self.released);
        self.store_report.follow_reads(&self.node);
        if !self.released.is_empty() {
            self.outboxes.deliver(&mut self.released);
        }
    }

    fn report_changes(&mut self) {
        self.store_report
            .follow(self.node.store(), &self.watches.alarms);
        self.memory_report
            .follow(&self.node, false, &self.watches.alarms);
    }

    fn answer(&mut self) {
        for control in std::mem::take(&mut self.taken.controls) {
            match control {
                Control::Status(reply) => {
                    let alarms = *self.watches.alarms.borrow();
                    let snapshot = ShardStatus {
                        node: self.node.stats(),
                        failed: self.node.failed().map(str::to_owned),
                        alarms,
                        local_alarms: alarms,
                        commits: self.pace.histogram.clone(),
                    };
                    // The caller may have timed out.
                    drop(reply.send(snapshot));
                }
                Control::Backup(.., reply) => self.begin_backup(reply),
                Control::Serving => self.node.on_serving(self.clock.now()),
                Control::FindVhost(name, reply) => {
                    reply
                        .send(self.node.engine().status().find_vhost(&name))
                        .ok();
                }
                Control::Compact => self.node.store_mut().compactor().begin(),
                Control::Compaction(reply) => {
                    drop(reply.send(self.node.store_mut().compactor().status()));
                }
                Control::Leave => {}
            }
        }
    }

    fn begin_backup(&mut self, reply: BackupReply<D>) {
        match self.node.store_mut().begin_backup() {
            Ok(()) => {
                self.backup = Some(reply);
                // The next pass starts the backup's snapshot.
                self.busy = true;
            }
            Err(refused) => drop(reply.send(Err(refused))),
        }
    }

    fn hand_over_backup(&mut self) {
        if self.backup.is_some()
            && let Some(backup) = self.node.store_mut().take_backup()
            && let Some(reply) = self.backup.take()
        {
            // If the requester is gone, dropping the backup cancels it.
            drop(reply.send(backup.map(Some)));
        }
    }
}
