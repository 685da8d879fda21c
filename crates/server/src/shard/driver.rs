//! The shard's thread: owns the node, and turns what comes in into what goes out.
//!
//! One round: take what waits; note a finished flush and begin the next, so that the disk is never
//! idle while there is something to write; handle a bounded slice of requests, and one turn of
//! those that were deferred; one pass of the node; begin a flush if none is under way; release what
//! is durable. While a flush runs, requests gather for the next: under load a commit carries many,
//! alone it carries one at once. Small flushes may be made on this thread (`pace`).

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tanda_engine::{ConnId, Event, Millis, ScriptJob};
use tanda_node::{BackgroundJob, Node};
use tanda_wal::{Disk, DiskError, FlushJob};
use tokio::sync::watch;

use super::{
    BackupReply, Question, ShardInbox, ShardTaken, Snapshot,
    dead_letter_log::DeadLetterLog,
    deferred::{Deferred, Handler},
    dispatch::Dispatch,
    inbox::{Wait, Want},
    outboxes::Outboxes,
    pace::{Pace, Round},
    sync::{Finished, Worker},
};
use crate::{alarms::Alarms, clock::Clock, script::ScriptHost, users::Principals};

/// Requests handled in one round at most: about a millisecond of small ones.
const SLICE_REQUESTS: usize = 1024;
/// Bytes of requests handled in one round, after which it ends.
const SLICE_BYTES: usize = 4 << 20;
/// The clock is read after each so many requests.
const CLOCK_EVERY: usize = 8;

/// Threads that work for the shard. They end when these are dropped.
pub(super) struct Helpers<D: Disk> {
    /// Syncs the log.
    pub(super) flusher: Worker<FlushJob<D>>,
    /// What can wait.
    pub(super) background: Worker<BackgroundJob<D>>,
    /// Runs scripts.
    pub(super) scripts: ScriptHost,
}

/// What everybody may read at any time.
#[derive(Debug)]
pub(super) struct Boards {
    /// The API keys and users that are on disk.
    pub(super) principals: watch::Sender<Principals>,
    /// What runs short.
    pub(super) alarms: watch::Sender<Alarms>,
}

pub(super) struct Driver<D: Disk> {
    node: Node<D>,
    boards: Boards,
    clock: Clock,
    inbox: Arc<ShardInbox<D>>,
    helpers: Helpers<D>,
    /// Jobs on their way to the host of scripts.
    script_jobs: Vec<ScriptJob>,
    taken: ShardTaken<D>,
    deferred: Deferred,
    outboxes: Outboxes,
    released: Vec<(ConnId, Event)>,
    /// No requests are taken above this many bytes that wait for the disk.
    backlog_bytes_max: usize,
    flushing: bool,
    pace: Pace,
    /// Who waits for the backup under way.
    backup: Option<BackupReply<D>>,
    /// The node could go on at once.
    busy: bool,
    /// The last round's requests were committed on this thread: the next one only follows that up.
    follows_up: bool,
    told: Told,
    dead_letter_log: DeadLetterLog,
}

/// What the operator has been told, so that it is said once.
#[derive(Debug, Default)]
struct Told {
    failed: bool,
    /// Set while the log cannot create a file; true when it lacks file descriptors.
    storage_full: Option<bool>,
    memory_full: bool,
    memory_short: bool,
    /// Failed snapshots.
    snapshot_failures: u64,
    /// Read errors, and when they were last told of.
    read_errors: u64,
    read_errors_at: Option<Instant>,
}

/// Unreadable messages are tried again and again; their errors are told of this often.
const READ_ERRORS_EVERY: Duration = Duration::from_secs(10);

impl<D: Disk> Driver<D> {
    pub(super) fn new(
        node: Node<D>,
        boards: Boards,
        clock: Clock,
        inbox: Arc<ShardInbox<D>>,
        helpers: Helpers<D>,
        backlog_bytes_max: usize,
    ) -> Self {
        Self {
            node,
            boards,
            clock,
            inbox,
            helpers,
            script_jobs: Vec::new(),
            taken: ShardTaken::default(),
            deferred: Deferred::default(),
            outboxes: Outboxes::default(),
            released: Vec::new(),
            backlog_bytes_max,
            flushing: false,
            pace: Pace::new(),
            backup: None,
            busy: true,
            follows_up: false,
            told: Told::default(),
            dead_letter_log: DeadLetterLog::default(),
        }
    }

    /// Runs until it is told to stop and everything taken before is finished and durable.
    pub(super) fn run(mut self) {
        while !self.is_finished() {
            self.collect();
            let began = Instant::now();
            let now = self.clock.at(began);
            self.take_finished(now);
            if !self.is_stalled() {
                self.work(now, began);
            }
            self.begin_background();
            self.answer();
            self.hand_over_backup();
        }
    }

    fn work(&mut self, now: Millis, began: Instant) {
        let scripts = self.helpers.scripts.memory_bytes();
        self.node.note_script_memory(scripts as u64);
        self.node
            .note_disk_low(self.boards.alarms.borrow().disk_low);
        let handled = self.handle_slice(now, began);
        self.busy = self.node.run(now) || !self.deferred.is_empty();
        self.node.take_script_jobs(&mut self.script_jobs);
        self.helpers.scripts.submit(&mut self.script_jobs);
        if self.dead_letter_log_at().is_some_and(|at| at <= now) {
            let reports = self.node.take_dead_letter_reports();
            self.dead_letter_log.write(now, &reports);
        }
        self.tell();
        let is_written = self.flush(if self.busy || self.flushing {
            Round::Unfinished
        } else if handled == 1 && self.inbox.is_empty() {
            Round::Lonely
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
                    // A little waits for the end of this round, which may write it itself.
                    if !self.pace.is_quick_for(self.node.backlog_bytes()) {
                        self.flush(Round::Unfinished);
                    }
                    self.release();
                }
                Finished::Background(outcome) => {
                    self.node.on_background(now, outcome);
                    // What it leaves to write is written now.
                    self.busy = true;
                }
            }
            self.tell();
        }
    }

    fn begin_background(&mut self) {
        if let Some(job) = self.node.take_background() {
            self.helpers.background.begin(job);
        }
    }

    fn is_finished(&self) -> bool {
        let handled = self.taken.requests.is_empty() && self.deferred.is_empty();
        self.taken.stop && handled && !self.busy && !self.flushing
    }

    /// Too much waits for the disk: nothing more is taken before the flush under way is done.
    fn is_stalled(&self) -> bool {
        self.flushing
            && (self.node.backlog_bytes() > self.backlog_bytes_max || self.node.is_log_behind())
    }

    fn collect(&mut self) {
        let stalled = self.is_stalled();
        let finished = self.taken.requests.is_empty();
        // What came during the commit waits for those who have just been answered.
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
            .take_beside(&mut self.taken, &self.deferred, want, wait);
        for (conn, mailbox) in self.taken.opened.drain(..) {
            self.outboxes.open(conn, mailbox);
        }
    }

    fn next_instant(&self) -> Option<Instant> {
        let deadlines = [self.node.next_deadline(), self.dead_letter_log_at()];
        let deadline = deadlines.into_iter().flatten().min()?;
        Some(self.clock.instant_of(deadline))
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
            now,
            began,
        };
        let (mut handled, mut bytes) = (0, 0);
        while let Some(request) = self.taken.requests.pop_front() {
            handled += 1;
            bytes += request.weight_bytes();
            self.deferred.handle_or_defer(request, &mut node);
            let is_late = handled % CLOCK_EVERY == 0 && node.is_late();
            if handled == SLICE_REQUESTS || bytes >= SLICE_BYTES || is_late {
                break;
            }
        }
        if !self.deferred.is_empty() {
            node.began = Instant::now();
            self.deferred.run_turn(&mut node);
        }
        handled
    }

    /// Writes what there is to write, or has it written, unless a flush is under way. True when
    /// this thread wrote it.
    fn flush(&mut self, round: Round) -> bool {
        if self.flushing {
            return false;
        }
        let Some(job) = self.node.take_flush() else {
            return false;
        };
        if !self.pace.flushes_here(round, job.bytes()) {
            self.flushing = true;
            self.helpers.flusher.begin(job);
            return false;
        }
        // What does not wait for the disk goes first.
        self.release();
        let began = Instant::now();
        let outcome = job.run();
        self.pace.note(began.elapsed());
        self.node.on_flushed(self.clock.now(), outcome);
        // What its outcome leaves to do is done at once, as after one of the sync thread.
        self.busy = true;
        self.tell();
        true
    }

    fn release(&mut self) {
        self.publish_principals();
        self.node.drain_released(&mut self.released);
        self.deferred.join(&mut self.released);
        if self.node.read_errors() != self.told.read_errors {
            self.tell_of_read_errors();
        }
        if !self.released.is_empty() {
            self.outboxes.deliver(&mut self.released);
        }
    }

    /// Before what was released goes out: who hears that a key was revoked finds it so.
    fn publish_principals(&self) {
        let board = &self.boards.principals;
        let (keys, users) = (self.node.keys(), self.node.users());
        let is_known = {
            let known = board.borrow();
            Arc::ptr_eq(&known.keys, keys) && Arc::ptr_eq(&known.users, users)
        };
        if !is_known {
            board.send_replace(Principals {
                keys: Arc::clone(keys),
                users: Arc::clone(users),
            });
        }
    }

    /// Tells the operator, once, what the disk has come to.
    fn tell(&mut self) {
        if let Some(cause) = self.node.failed().filter(|_| !self.told.failed) {
            self.told.failed = true;
            tracing::error!(
                %cause,
                "the log failed: nothing more is confirmed; what was confirmed is safe; free or \
                 repair the disk, then restart"
            );
        }
        self.tell_of_storage();
        self.tell_of_memory();
        self.tell_of_snapshots();
    }

    fn tell_of_storage(&mut self) {
        let error = self.node.storage_error();
        let is_descriptors = error.map(DiskError::is_out_of_descriptors);
        if is_descriptors == self.told.storage_full {
            return;
        }
        self.told.storage_full = is_descriptors;
        self.boards.alarms.send_modify(|alarms| {
            alarms.disk_full = is_descriptors == Some(false);
            alarms.descriptors = is_descriptors == Some(true);
        });
        match self.node.storage_problem() {
            Some(problem) => {
                tracing::warn!("{problem}; new messages are refused, settling goes on")
            }
            None => tracing::info!("the log has room again: new messages are taken"),
        }
    }

    fn tell_of_memory(&mut self) {
        let short = self.node.memory_short();
        if short != self.told.memory_short {
            self.told.memory_short = short;
            self.boards
                .alarms
                .send_modify(|alarms| alarms.memory = short);
            if short {
                tracing::warn!(
                    "memory.limit is near: publishers of AMQP and FireMQ are asked to wait, \
                     consumers go on"
                );
            } else {
                tracing::info!("memory is well below memory.limit again");
            }
        }
        let full = self.node.memory_full();
        if full == self.told.memory_full {
            return;
        }
        self.told.memory_full = full;
        if full {
            tracing::warn!(
                "memory.limit is reached: new messages are refused, settling goes on; messages \
                 that are delayed, leased, ordered or remembered for deduplication stay in memory"
            );
        } else {
            tracing::info!("memory is below memory.limit again: new messages are taken");
        }
    }

    fn tell_of_snapshots(&mut self) {
        let (failures, cause) = self.node.snapshot_failures();
        if failures != self.told.snapshot_failures {
            self.told.snapshot_failures = failures;
            tracing::error!(
                cause,
                "a snapshot could not be written: the log grows until one can; nothing is lost"
            );
        }
    }

    #[cold]
    fn tell_of_read_errors(&mut self) {
        let recent = |at: Instant| at.elapsed() < READ_ERRORS_EVERY;
        if self.told.read_errors_at.is_some_and(recent) {
            return;
        }
        let errors = self.node.read_errors();
        tracing::error!(
            errors = errors - self.told.read_errors,
            cause = self.node.last_read_error(),
            "messages cannot be read back from the log and are not delivered; check the disk"
        );
        self.told.read_errors = errors;
        self.told.read_errors_at = Some(Instant::now());
    }

    fn answer(&mut self) {
        for question in std::mem::take(&mut self.taken.questions) {
            match question {
                Question::Snapshot(reply) => {
                    let snapshot = Snapshot {
                        node: self.node.stats(),
                        failed: self.node.failed().map(str::to_owned),
                        alarms: *self.boards.alarms.borrow(),
                    };
                    // Whoever asked may have gone meanwhile.
                    drop(reply.send(snapshot));
                }
                Question::Backup(reply) => self.begin_backup(reply),
                Question::Serving => self.node.on_serving(self.clock.now()),
            }
        }
    }

    fn begin_backup(&mut self, reply: BackupReply<D>) {
        match self.node.begin_backup() {
            Ok(()) => {
                self.backup = Some(reply);
                // The snapshot it needs begins with the next pass.
                self.busy = true;
            }
            Err(refused) => drop(reply.send(Err(refused))),
        }
    }

    fn hand_over_backup(&mut self) {
        if self.backup.is_some()
            && let Some(backup) = self.node.take_backup()
            && let Some(reply) = self.backup.take()
        {
            // When nobody waits any more, dropping it ends the backup.
            drop(reply.send(backup));
        }
    }
}
