//! The cost test: jobs of different costs compete for throttles, while an operator holds some back,
//! changes limits and declarations, and restarts nodes (`docs/development/internals/simulator.md`).

mod buckets;
mod credit;
mod draw;
pub(crate) mod meter;
mod operator;
mod phase;
mod scenario;
#[doc(hidden)]
pub mod self_tests;
pub(crate) mod stream;
pub(crate) mod throttle;
mod view;
mod wait;
mod workers;
mod workload;
pub mod written;

use self::scenario::Scenario;
use self::workload::Workload;
use crate::failure::{Check, run_steps};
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
    let scenario = draw::scenario(seed, &mut random);
    run_phases(seed, &scenario, random, options, |it| it.run_phase())
}

fn run_phases(
    seed: u64,
    scenario: &Scenario,
    random: Random,
    options: &Options,
    run_phase: impl Fn(&mut Workload<'_>) -> Check,
) -> Result<(), Box<Failure>> {
    let outcome = run_steps(seed, options, |phase, trace| {
        let broker = Broker::start(seed, scenario.layout, options.canary)?;
        let mut client = Client::connect(broker, trace)?;
        client.note(|| format!("{scenario:?}"));
        let mut workload = Workload::create(scenario, client, random, options.canary)?;
        while *phase < scenario.phases {
            run_phase(&mut workload)?;
            *phase += 1;
        }
        Ok(())
    });
    outcome.map_err(|mut it| {
        it.detail = format!("{} ({scenario})", it.detail);
        it
    })
}
