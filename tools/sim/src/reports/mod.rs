//! The report test: a queue keeps exactly the states, results and errors of its tracked jobs,
//! through crashes, leader changes, moves and a restore
//! (`docs/development/internals/simulator.md`).

mod application;
mod model;
mod storage;
mod worker;

use self::application::Application;
use crate::failure::run_steps;
use crate::faultless::{Broker, Client};
use crate::job_batches::{SOURCE, TARGET, layout};
use crate::random::Random;
use crate::{Failure, Options};

/// The queue of the parents, and that of their parts.
const QUEUES: [&str; 2] = [SOURCE, TARGET];
const TENANTS: [&str; 2] = ["acme", "initech"];
/// The job that follows a dead letter.
const NOTICE: &str = "notify";
const STEPS: u64 = 36;
const ERASURE_STEP: u64 = 20;
const RESTORE_STEP: u64 = 30;

/// Runs one seed.
///
/// # Errors
/// A violated invariant or a panic.
pub fn run(seed: u64, options: &Options) -> Result<(), Box<Failure>> {
    run_steps(seed, options, |step, trace| {
        let client = Client::connect(Broker::start(seed, layout(seed), options.canary)?, trace)?;
        let mut application = Application::create(client, Random::stream(seed, "reports"))?;
        while *step <= STEPS {
            match *step {
                ERASURE_STEP | STEPS => application.erase_tenant()?,
                RESTORE_STEP => application.restore()?,
                _ => application.act()?,
            }
            application.check()?;
            *step += 1;
        }
        Ok(())
    })
}
