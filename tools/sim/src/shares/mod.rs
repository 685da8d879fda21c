//! The share test: workers run the jobs of many tenants, each of which must get its weighted
//! max-min share (`docs/development/internals/simulator.md`).

mod backlog;
mod batches;
mod cooldown;
mod costs;
mod counts;
mod levels;
mod queue;
mod scenario;
mod tenant;
mod throttle;
mod window;
mod worker;
mod workload;

use self::costs::CostSpec;
use self::queue::Queue;
use self::scenario::Scenario;
use self::workload::Workload;
use crate::failure::run_steps;
use crate::random::Random;
use crate::{Canary, Failure, Options};

pub use self::counts::ShareCounts;

const WINDOWS: u64 = 2;

/// Runs one seed.
///
/// # Errors
/// A violated invariant or a panic. The failure's step is the number of its window.
pub fn run(seed: u64, options: &Options) -> Result<ShareCounts, Box<Failure>> {
    let mut scenario = Scenario::draw(&mut Random::stream(seed, "scenario"));
    if matches!(seed % 8, 1 | 6) || options.canary == Canary::IgnoredCosts {
        CostSpec::add_to(&mut scenario, &mut Random::stream(seed, "costs"));
    }
    let outcome = run_steps(seed, options, |step, trace| {
        let queue = Queue::create(seed, &scenario, options.canary)?;
        let random = Random::stream(seed, "jobs");
        let mut workload = Workload::new(&scenario, queue, random, trace);
        while *step < WINDOWS {
            workload.run_window()?;
            *step += 1;
        }
        Ok(workload.counts)
    });
    outcome.map_err(|mut it| {
        it.detail = format!("{} ({})", it.detail, scenario.features().join(", "));
        it
    })
}
