//! The share test: workers run the jobs of many tenants, each of which must get its weighted
//! max-min share (`docs/internals/simulator.md`).

mod backlog;
mod cooldown;
mod counts;
mod levels;
mod queue;
mod scenario;
mod tenant;
mod throttle;
mod window;
mod worker;
mod workload;

use std::panic::{AssertUnwindSafe, catch_unwind};

use self::queue::Queue;
use self::scenario::Scenario;
use self::workload::Workload;
use crate::failure::Violation;
use crate::random::Random;
use crate::trace::Trace;
use crate::world::text_of;
use crate::{Failure, Options};

pub use self::counts::ShareCounts;

const WINDOWS: u64 = 2;

/// Runs one seed.
///
/// # Errors
/// A violated invariant or a panic. The failure's step is the number of its window.
pub fn run(seed: u64, options: &Options) -> Result<ShareCounts, Box<Failure>> {
    let scenario = Scenario::draw(&mut Random::stream(seed, "scenario"));
    let mut trace = Trace::new(options.keeps_log);
    let mut step = 0;
    let run = AssertUnwindSafe(|| {
        let queue = Queue::create(seed, &scenario, options.canary)?;
        let random = Random::stream(seed, "jobs");
        let mut workload = Workload::new(&scenario, queue, random, &mut trace);
        while step < WINDOWS {
            workload.run_window()?;
            step += 1;
        }
        Ok(workload.counts)
    });
    let outcome = catch_unwind(run).unwrap_or_else(|panic| {
        Err(Violation {
            invariant: "panic",
            detail: text_of(panic.as_ref()),
        })
    });
    outcome.map_err(|it| {
        Box::new(Failure {
            seed,
            step,
            invariant: it.invariant,
            detail: format!("{} ({})", it.detail, scenario.features().join(", ")),
            log: trace.into_lines(),
        })
    })
}
