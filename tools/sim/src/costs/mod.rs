//! The cost test: jobs of different costs compete for throttles, while an operator holds some back,
//! changes limits and declarations, and restarts nodes (`docs/development/internals/simulator.md`).

mod buckets;
pub(crate) mod meter;
mod operator;
mod phase;
mod scenario;
pub(crate) mod stream;
pub(crate) mod throttle;
mod worker_time;
mod workers;
mod workload;

use self::scenario::Scenario;
use self::workload::Workload;
use crate::failure::run_steps;
use crate::faultless::{Broker, Client};
use crate::random::Random;
use crate::{Failure, Options};

pub(crate) const COST_HEADER: &str = "cost";

/// Runs one seed.
///
/// # Errors
/// A violated invariant or a panic. The failure's step is the number of its phase.
pub fn run(seed: u64, options: &Options) -> Result<(), Box<Failure>> {
    let mut random = Random::stream(seed, "costs");
    let scenario = Scenario::draw(seed, &mut random);
    let outcome = run_steps(seed, options, |phase, trace| {
        let broker = Broker::start(seed, scenario.layout, options.canary)?;
        let mut client = Client::connect(broker, trace)?;
        client.note(|| format!("{scenario:?}"));
        let mut workload = Workload::create(&scenario, client, random, options.canary)?;
        // An idle cluster needs CPU time too.
        let phases = if scenario.layout.nodes > 1 { 4 } else { 8 };
        while *phase < phases {
            workload.run_phase()?;
            *phase += 1;
        }
        Ok(())
    });
    outcome.map_err(|mut it| {
        it.detail = format!("{} ({scenario})", it.detail);
        it
    })
}
