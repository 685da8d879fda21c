//! The CPU time limit of a hook call. Once exceeded, it stays exceeded until the next call.
//!
//! Luau interrupts at every call, return, loop iteration and pattern step, so the check must be
//! nearly free: the first few only increment a counter, later ones read the clock, and thread CPU
//! time is read only when the clock says the limit may be reached. Luau does not interrupt within a
//! statement, so the clock is also read after each call. The limit is on CPU time because scripts
//! cannot block, and a thread that was descheduled for 10 ms must not fail its message.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use rustix::time::{ClockId, clock_gettime};

/// Interrupts before the clock is first read.
const FREE_TICKS: u32 = 16;
/// CPU time is first read after `limit / EARLY_SHARE` of wall time.
const EARLY_SHARE: u32 = 10;

/// Tracks the time of one hook call; reused for all calls of a Lua state.
#[derive(Debug)]
pub(crate) struct Deadline {
    limit: Duration,
    ticks: Cell<u32>,
    /// When to check CPU time next; `None` until the clock is first read.
    check_at: Cell<Option<Instant>>,
    /// The thread's CPU time at this call's first CPU check.
    cpu_mark: Cell<Option<Duration>>,
    expired: Cell<bool>,
    /// Wall time and thread CPU time at the start of the turn.
    turn: Cell<(Instant, Duration)>,
    /// When the previous call ended, or the turn began.
    mark: Cell<Instant>,
}

impl Deadline {
    pub(crate) fn new(limit: Duration) -> Self {
        Self {
            limit,
            ticks: Cell::new(0),
            check_at: Cell::new(None),
            cpu_mark: Cell::new(None),
            expired: Cell::new(false),
            turn: Cell::new((Instant::now(), thread_cpu_time())),
            mark: Cell::new(Instant::now()),
        }
    }

    /// Starts a turn: a run of consecutive calls on this thread.
    pub(crate) fn start_turn(&self) {
        let now = Instant::now();
        self.turn.set((now, thread_cpu_time()));
        self.mark.set(now);
    }

    /// Ends a call and detects overruns between interrupts. Returns the current time.
    pub(crate) fn end(&self) -> Instant {
        let now = Instant::now();
        let began = self.mark.replace(now);
        if now.saturating_duration_since(began) >= self.limit {
            self.check_overrun(began);
        }
        now
    }

    /// Checks a call whose wall time reached the limit. The wall time of the turn's earlier calls
    /// bounds their CPU time.
    #[cold]
    fn check_overrun(&self, began: Instant) {
        let (turn, cpu) = self.turn.get();
        let others = began.saturating_duration_since(turn);
        let used = thread_cpu_time().saturating_sub(cpu).saturating_sub(others);
        if used >= self.limit {
            self.expired.set(true);
        }
    }

    pub(crate) fn ended_at(&self) -> Instant {
        self.mark.get()
    }

    /// Starts timing a call.
    pub(crate) fn start(&self) {
        self.ticks.set(0);
        self.check_at.set(None);
        self.cpu_mark.set(None);
        self.expired.set(false);
    }

    /// Whether the call may continue. Once false, it stays false until the next `start`.
    #[inline]
    pub(crate) fn may_continue(&self) -> bool {
        let ticks = self.ticks.get();
        if ticks < FREE_TICKS {
            self.ticks.set(ticks + 1);
            return true;
        }
        !self.expired.get() && self.has_time_at(Instant::now())
    }

    #[inline]
    fn has_time_at(&self, now: Instant) -> bool {
        match self.check_at.get() {
            None => {
                self.check_at.set(Some(now + self.limit / EARLY_SHARE));
                true
            }
            Some(check_at) => now < check_at || self.check_cpu_time(now),
        }
    }

    /// Whether the last call timed out, even if the script caught the error.
    pub(crate) fn has_expired(&self) -> bool {
        self.expired.get()
    }

    #[cold]
    fn check_cpu_time(&self, now: Instant) -> bool {
        let used = thread_cpu_time();
        let mark = self.cpu_mark.get().unwrap_or(used);
        self.cpu_mark.set(Some(mark));
        let allowed = self.limit - self.limit / EARLY_SHARE;
        let left = allowed.saturating_sub(used.saturating_sub(mark));
        self.expired.set(left.is_zero());
        // CPU time cannot advance faster than wall time.
        self.check_at.set(Some(now + left));
        !left.is_zero()
    }
}

/// CPU time that the calling thread has used so far.
#[must_use]
pub fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    let seconds = u64::try_from(time.tv_sec).unwrap_or_default();
    let nanos = u64::try_from(time.tv_nsec).unwrap_or_default();
    Duration::from_secs(seconds) + Duration::from_nanos(nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run_out(deadline: &Deadline) {
        while deadline.may_continue() {
            std::hint::spin_loop();
        }
    }

    #[test]
    fn a_deadline_stays_expired_until_the_next_call() {
        let deadline = Deadline::new(Duration::from_millis(2));
        deadline.start();
        assert!(deadline.may_continue());
        run_out(&deadline);
        assert!(deadline.has_expired());
        assert!(!deadline.may_continue());
        deadline.start();
        assert!(!deadline.has_expired() && deadline.may_continue());
    }

    #[test]
    fn a_call_without_interrupts_times_out_when_it_ends() {
        let deadline = Deadline::new(Duration::from_millis(2));
        deadline.start_turn();
        deadline.start();
        let cpu = thread_cpu_time();
        while thread_cpu_time() - cpu < Duration::from_millis(5) {
            std::hint::spin_loop();
        }
        deadline.end();
        assert!(deadline.has_expired());
        deadline.start();
        deadline.end();
        assert!(!deadline.has_expired(), "the next one has its own time");
    }

    #[test]
    fn time_in_which_the_thread_does_not_run_does_not_count() {
        let deadline = Deadline::new(Duration::from_millis(50));
        deadline.start();
        std::thread::sleep(Duration::from_millis(60));
        for _ in 0..100 {
            assert!(deadline.may_continue());
        }
        deadline.end();
        assert!(!deadline.has_expired());
    }
}
