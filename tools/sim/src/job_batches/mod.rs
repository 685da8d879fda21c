//! The batch test: job batches keep exact counts and store each final job once, through crashes,
//! snapshots, leader changes and moves (`docs/development/internals/simulator.md`).

mod application;
pub(crate) mod disruption;
mod model;
mod observation;
pub(crate) mod requests;

use tanda_node::NodeConfig;

use self::application::Application;
use crate::failure::run_steps;
use crate::faultless::{Broker, Client, Layout};
use crate::random::Random;
use crate::{Failure, Options};

pub(crate) use self::model::{Fate, Model};
pub(crate) use self::observation::Observation;

/// The queue with the batches.
pub(crate) const SOURCE: &str = "jobs";
/// The queue of the final jobs.
pub(crate) const TARGET: &str = "done";
/// The `batch-header` of all tests.
pub(crate) const HEADER: &str = "upload";
const STEPS: u64 = 40;

/// Runs one seed.
///
/// # Errors
/// A violated invariant or a panic.
pub fn run(seed: u64, options: &Options) -> Result<(), Box<Failure>> {
    run_steps(seed, options, |step, trace| {
        let client = Client::connect(Broker::start(seed, layout(seed), options.canary)?, trace)?;
        let random = Random::stream(seed, "batches");
        let mut application = Application::create(client, random, options.canary)?;
        while *step < STEPS {
            application.step()?;
            *step += 1;
        }
        application.finish()
    })
}

pub(crate) const fn layout(seed: u64) -> Layout {
    let mut layout = match seed % 3 {
        0 => Layout::new(1, 0),
        1 => Layout::new(1, 2),
        _ => Layout::new(3, 1),
    };
    layout.configure = configure;
    layout
}

/// Pages most jobs, takes a snapshot every few steps, and cancels in small slices.
const fn configure(config: &mut NodeConfig) {
    config.log.segment_bytes = 32 << 10;
    // More than a block, or the log record of each snapshot would start the next one.
    config.snapshot_bytes = 16 << 10;
    config.engine.slice_messages = 4;
    config.engine.page_messages = 4;
    config.engine.lane_hot = 4;
    config.engine.queue_hot = 8;
    config.engine.pageable_hot = 8;
}
