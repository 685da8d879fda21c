//! The script scheduler: pending jobs, and which runs next on each thread.
//!
//! Jobs are grouped by script version, which in practice means by queue. A version with jobs is
//! either in one ring or running, never both, so its jobs run sequentially.

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use tanda_model::ScriptRun;

use super::{
    pace::{Paces, Spent},
    work::Work,
};

/// Which thread runs a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ScriptThread {
    /// Scripts that take microseconds.
    Quick,
    /// Slow scripts, and checks of new ones.
    Slow,
}

/// A quick thread whose turn lasts this long is stuck: a script cannot be interrupted within one
/// statement.
const STUCK: Duration = Duration::from_millis(100);
/// Maximum number of quick threads. All but one exit once they are no longer stuck.
const QUICK_MAX: u32 = 4;

/// What a thread does next.
#[derive(Debug)]
pub(super) enum Next {
    /// Run one turn of this job.
    Work(Work),
    /// Start another quick thread: the existing ones are stuck and work is waiting.
    Help,
    End,
}

#[derive(Debug, Default)]
pub(super) struct Scheduler {
    state: Mutex<State>,
    quick: Condvar,
    slow: Condvar,
    /// Total memory of all script states.
    bytes: AtomicUsize,
}

#[derive(Debug, Default)]
struct State {
    jobs: HashMap<u64, Jobs>,
    quick: VecDeque<u64>,
    slow: VecDeque<u64>,
    paces: Paces,
    stop: bool,
    /// The versions running on quick threads, with their start times.
    running: HashMap<u64, Instant>,
    /// Number of extra quick threads.
    helpers: u32,
    /// The slow thread is periodically checking for stuck quick threads.
    watching: bool,
}

#[derive(Debug, Default)]
struct Jobs {
    waiting: VecDeque<Work>,
    running: bool,
}

impl Scheduler {
    pub(super) fn add(&self, jobs: impl Iterator<Item = ScriptRun>) {
        let mut state = self.lock();
        for job in jobs {
            let work = Work::new(job);
            let version = work.version();
            let jobs = state.jobs.entry(version).or_default();
            let is_scheduled = jobs.running || !jobs.waiting.is_empty();
            jobs.waiting.push_back(work);
            if !is_scheduled {
                let thread = state.queue_up(version);
                self.condvar(thread).notify_one();
                if thread == ScriptThread::Quick && state.all_quick_run() && !state.watching {
                    state.watching = true;
                    self.slow.notify_one();
                }
            }
        }
    }

    /// Waits for the thread's next job, and at least until `rest_until`.
    pub(super) fn take(&self, thread: ScriptThread, rest_until: Option<Instant>) -> Next {
        let mut state = self.lock();
        loop {
            if state.stop {
                return Next::End;
            }
            let now = Instant::now();
            let rest = rest_until.map(|until| until.saturating_duration_since(now));
            let mut rest = rest.filter(|rest| !rest.is_zero());
            if rest.is_none()
                && let Some(work) = state.take(thread)
            {
                if thread == ScriptThread::Quick {
                    state.running.insert(work.version(), now);
                    // Jobs that arrived before this turn began did not wake the slow thread.
                    if !state.quick.is_empty() && !state.watching {
                        state.watching = true;
                        self.slow.notify_one();
                    }
                }
                return Next::Work(work);
            }
            if thread == ScriptThread::Slow {
                if state.wants_help(now) {
                    state.helpers += 1;
                    return Next::Help;
                }
                state.watching = !state.quick.is_empty();
                if state.watching {
                    rest = Some(rest.map_or(STUCK, |rest| rest.min(STUCK)));
                }
            }
            let condvar = self.condvar(thread);
            state = match rest {
                Some(rest) => {
                    let woken = condvar.wait_timeout(state, rest);
                    woken.unwrap_or_else(PoisonError::into_inner).0
                }
                None => condvar.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
        }
    }

    /// Ends a turn and requeues any `unfinished` work. Returns true if the thread must exit because
    /// another has replaced it.
    pub(super) fn finish_turn(&self, version: u64, unfinished: Option<Work>, spent: Spent) -> bool {
        let mut state = self.lock();
        state.paces.note(version, spent);
        let since = state.running.remove(&version);
        let was_stuck = since.is_some_and(|since| since.elapsed() > STUCK);
        let ends = was_stuck && state.helpers > 0;
        state.helpers -= u32::from(ends);
        let Some(jobs) = state.jobs.get_mut(&version) else {
            return ends;
        };
        jobs.running = false;
        if let Some(work) = unfinished {
            jobs.waiting.push_front(work);
        }
        if jobs.waiting.is_empty() {
            state.jobs.remove(&version);
            return ends;
        }
        let thread = state.queue_up(version);
        self.condvar(thread).notify_one();
        ends
    }

    /// Records that an extra thread failed to start.
    pub(super) fn lost_helper(&self) {
        let mut state = self.lock();
        state.helpers = state.helpers.saturating_sub(1);
    }

    /// Updates the total after a thread's script memory changed from `before` to `now`.
    pub(super) fn note_memory(&self, before: usize, now: usize) {
        self.bytes.fetch_add(now, Ordering::Relaxed);
        self.bytes.fetch_sub(before, Ordering::Relaxed);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Stops the threads after their current call.
    pub(super) fn stop(&self) {
        self.lock().stop = true;
        self.quick.notify_all();
        self.slow.notify_all();
    }

    const fn condvar(&self, thread: ScriptThread) -> &Condvar {
        match thread {
            ScriptThread::Quick => &self.quick,
            ScriptThread::Slow => &self.slow,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Appends a version to the ring for its current speed.
    fn queue_up(&mut self, version: u64) -> ScriptThread {
        let jobs = self.jobs.get(&version);
        let is_check = jobs.is_some_and(|jobs| jobs.waiting.front().is_some_and(Work::is_check));
        if is_check || self.paces.is_slow(version) {
            self.slow.push_back(version);
            ScriptThread::Slow
        } else {
            self.quick.push_back(version);
            ScriptThread::Quick
        }
    }

    /// Whether every quick thread is running a turn.
    fn all_quick_run(&self) -> bool {
        self.running.len() > self.helpers as usize
    }

    /// Whether quick work is waiting while all quick threads are stuck.
    fn wants_help(&self, now: Instant) -> bool {
        let is_stuck = |since: &Instant| now.saturating_duration_since(*since) > STUCK;
        !self.quick.is_empty()
            && self.helpers + 1 < QUICK_MAX
            && self.all_quick_run()
            && self.running.values().all(is_stuck)
    }

    fn take(&mut self, thread: ScriptThread) -> Option<Work> {
        let ring = match thread {
            ScriptThread::Quick => &mut self.quick,
            ScriptThread::Slow => &mut self.slow,
        };
        let jobs = self.jobs.get_mut(&ring.pop_front()?)?;
        jobs.running = true;
        jobs.waiting.pop_front()
    }
}
