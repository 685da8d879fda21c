//! The pair test: combines every setting, consumer mode and operator action with every other, and
//! accounts for each message after each step (`docs/development/internals/simulator.md`).

mod batches;
mod config;
mod consumer;
mod costs;
mod factor;
mod keys;
mod losses;
mod message;
mod operator;
mod workload;

use tanda_node::NodeConfig;

use self::workload::Workload;
use crate::failure::{Violation, run_steps};
use crate::faultless::{Broker, Client, Layout};
use crate::random::Random;
use crate::trace::Trace;
use crate::{Canary, Failure, Options};

pub use self::factor::PairCounts;

/// The families of a run, each of which has its own broker.
const FAMILIES: u64 = 6;

/// Runs one seed.
///
/// # Errors
/// A violated invariant or a panic. The failure's step is the number of its family.
pub fn run(seed: u64, options: &Options) -> Result<PairCounts, Box<Failure>> {
    let mut counts = PairCounts::default();
    let mut seeds = Random::stream(seed, "pairs");
    for step in 0..FAMILIES {
        let random = Random::stream(seeds.draw(), "family");
        counts.add(&run_steps(seed, options, |failed_step, trace| {
            *failed_step = step;
            run_family(random, options.canary, trace)
        })?);
    }
    Ok(counts)
}

fn run_family(
    mut random: Random,
    canary: Canary,
    trace: &mut Trace,
) -> Result<PairCounts, Violation> {
    let mut layout = match random.below(3) {
        0 => Layout::new(1, 0),
        1 => Layout::new(1, 2),
        _ => Layout::new(3, 1),
    };
    layout.configure = configure;
    let broker = Broker::start(random.draw(), layout, canary)?;
    trace.note(broker.now, || format!("{layout:?}"));
    let workload = Workload::create(Client::connect(broker, trace)?, random, canary)?;
    Ok(workload.run()?.into())
}

/// Without caches, a short backlog is enough for deliveries to wait for reads.
const fn configure(config: &mut NodeConfig) {
    config.log.chunk_bytes = 4096;
    config.log.cache_bytes = 0;
    config.log.read_cache_bytes = 0;
    config.log.window_cache_bytes = 0;
    config.engine.has_script_host = true;
}
