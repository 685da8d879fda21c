//! The script host: two threads that run the hooks of all queues.
//!
//! ```text
//!  shard thread ── ScriptRun ──► Scheduler ──► quick thread: bounded turns, queue after queue
//!        ▲                         ├─────────► slow thread: the same for slow scripts and checks;
//!        └──── ScriptDone ─────────┴────────── rests three times as long as it worked
//! ```
//!
//! The host decides which queue's calls run next and on which thread, so that a script that is
//! slow, or times out on every message, delays only its own queue and uses at most a quarter of a
//! core. If a script is stuck within one statement, where it cannot be interrupted, another quick
//! thread takes over the remaining work. `tanda-script` enforces the limits and the engine
//! interprets the results. The engine also bounds the backlog, with only a few jobs per queue
//! outstanding.

mod pace;
mod scheduler;
#[cfg(test)]
mod tests;
mod work;
mod worker;

use std::{io, sync::Arc, thread::JoinHandle};

use tanda_model::{ScriptOutcome, ScriptRun};
use tanda_script::Limits;

use self::scheduler::{Scheduler, ScriptThread};
pub use self::work::check;

/// Receives finished jobs. Must not block.
pub(crate) type JobCallback = Arc<dyn Fn(ScriptRun, ScriptOutcome) + Send + Sync>;

/// A handle to the script threads. Dropping it stops them and abandons unfinished jobs.
#[derive(Debug)]
pub(crate) struct ScriptHost {
    scheduler: Arc<Scheduler>,
}

impl ScriptHost {
    /// Starts both threads.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub(crate) fn start(
        limits: Limits,
        done: &JobCallback,
    ) -> io::Result<(Self, [JoinHandle<()>; 2])> {
        let scheduler = Arc::new(Scheduler::default());
        let host = Self {
            scheduler: Arc::clone(&scheduler),
        };
        let start =
            |thread| worker::start(Arc::clone(&scheduler), thread, limits, Arc::clone(done));
        Ok((
            host,
            [start(ScriptThread::Quick)?, start(ScriptThread::Slow)?],
        ))
    }

    /// Total memory of all script states.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.scheduler.memory_bytes()
    }

    /// Submits and drains `jobs`.
    pub(crate) fn submit(&self, jobs: &mut Vec<ScriptRun>) {
        if !jobs.is_empty() {
            self.scheduler.add(jobs.drain(..));
        }
    }
}

impl Drop for ScriptHost {
    fn drop(&mut self) {
        self.scheduler.stop();
    }
}
