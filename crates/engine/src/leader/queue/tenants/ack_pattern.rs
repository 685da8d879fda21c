//! Recognizes a consumer that acknowledges finished jobs together, which hides their times.

use tanda_model::Millis;

use super::job_times::JobTime;

const WINDOW_JOBS: usize = 64;
/// A shorter pause between two requests can be the batching of a client library.
const PAUSE_MS_MIN: u64 = 20;
/// The scheduler's streaks can measure a worker that acknowledges up to this many jobs at once.
const MEASURABLE_JOBS_MAX: usize = 16;

/// The settlements of one consumer in the current window.
#[derive(Debug, Default)]
pub(super) struct AckPattern {
    last_at: Millis,
    jobs: usize,
    late: usize,
    in_large_groups: usize,
    first_account: u32,
    has_several_tenants: bool,
}

/// The verdict on a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Acks {
    Timely,
    /// Most jobs ended in small groups, as equally long jobs that start together also do.
    InGroups,
    InLargeGroups,
}

impl AckPattern {
    /// Call with the jobs of one request. A cumulative acknowledgement never lets a job overtake
    /// another, so a consumer whose jobs do is timely.
    pub(super) fn add(
        &mut self,
        now: Millis,
        ended: &[JobTime],
        is_in_order: bool,
    ) -> Option<Acks> {
        let pause_ms = core::mem::replace(&mut self.last_at, now).until(now);
        if self.jobs == 0 {
            self.first_account = ended.first()?.job.account;
        }
        self.has_several_tenants |= ended.iter().any(|it| it.job.account != self.first_account);
        self.jobs += ended.len();
        if is_in_order && ended.len() > 1 && pause_ms >= PAUSE_MS_MIN {
            self.late += ended.len();
            self.in_large_groups += usize::from(ended.len() > MEASURABLE_JOBS_MAX) * ended.len();
        }
        if self.jobs < WINDOW_JOBS {
            return None;
        }
        let window = core::mem::take(self);
        self.last_at = now;
        let is_most = |jobs: usize| 4 * jobs >= 3 * window.jobs;
        match (is_most(window.late), is_most(window.in_large_groups)) {
            (false, _) => Some(Acks::Timely),
            // The scheduler may have delivered one tenant's jobs in a row.
            _ if !window.has_several_tenants => None,
            (true, false) => Some(Acks::InGroups),
            (true, true) => Some(Acks::InLargeGroups),
        }
    }
}
