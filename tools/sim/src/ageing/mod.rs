//! The ageing test: after months of use, each member must need about as much as that of a new
//! broker with the same live state (`docs/development/internals/simulator.md`).

mod application;
mod batches;
mod footprint;
mod live;
mod queue;
mod topics;

use tanda_node::NodeConfig;
use tanda_wal::mem_disk::MemDisk;

use self::application::Application;
use self::footprint::Footprints;
use crate::failure::{Check, Violation, ensure, run_steps};
use crate::faultless::{Broker, Client, Layout};
use crate::random::Random;
use crate::trace::Trace;
use crate::{Canary, Failure, Options};

const NAME: &str = "resources follow the live state";
const DAY_MS: u64 = 86_400_000;
/// The comparison takes place after each of these periods.
const PERIODS: u64 = 3;
const PERIOD_DAYS: u64 = 122;
/// The time that a broker gets to free its memory and files.
const SETTLE_MS: u64 = 15_000;

/// Runs one seed, on three nodes if it is odd.
///
/// # Errors
/// A violated invariant or a panic. The failure's step is its day.
pub fn run(seed: u64, options: &Options) -> Result<(), Box<Failure>> {
    run_steps(seed, options, |day, trace| {
        let mut random = Random::stream(seed, "year");
        let mut aged = start(seed, options.canary, trace)?;
        aged.add_old_dead_letters()?;
        for period in 1..=PERIODS {
            run_period(&mut aged, day, period * PERIOD_DAYS, &mut random)?;
            compare(seed, &mut aged)?;
        }
        Ok(())
    })
}

fn start(seed: u64, canary: Canary, trace: &mut Trace) -> Result<Application<'_>, Violation> {
    let layout = match seed % 2 {
        0 => Layout::new(1, 0),
        _ => Layout::new(3, 1),
    };
    let broker = Broker::start(
        seed,
        Layout {
            configure,
            ..layout
        },
        canary,
    )?;
    let mut application = Application::create(seed, canary, Client::connect(broker, trace)?)?;
    batches::create_queue(&mut application.client, canary)?;
    Ok(application)
}

/// Scales the defaults down like the segments, so that a burst is paged and fills many files.
const fn configure(config: &mut NodeConfig) {
    config.memory_limit_bytes = 64 << 20;
    config.snapshot_bytes = 4 * config.log.segment_bytes;
    config.reclaim_bytes_per_second = 4 << 20;
    config.engine.lane_hot = 1_024;
    config.engine.queue_hot = 2_048;
    config.engine.pageable_hot = 4_096;
    config.engine.limits.exchanges_max = 1_000;
}

/// A restart frees memory, so the burst comes after the crashes, except for one in its backlog.
fn run_period(aged: &mut Application<'_>, day: &mut u64, end: u64, random: &mut Random) -> Check {
    let mut burst_day = Some(end - random.between(10, 25));
    while *day < end {
        *day = end.min(*day + random.between(1, 9));
        aged.begin_day(*day)?;
        let is_burst = burst_day.take_if(|it| *it <= *day).is_some();
        if is_burst {
            aged.add_burst()?;
        }
        aged.add_daily_work()?;
        batches::use_new_names(&mut aged.client, *day)?;
        if random.one_in(5) {
            aged.change_policies()?;
        }
        if is_burst && random.one_in(3) || burst_day.is_some() && random.one_in(15) {
            let node = random.index(aged.client.broker.nodes());
            aged.client.broker.crash(node, MemDisk::crash);
            aged.client.broker.restart()?;
            aged.client.reconnect()?;
        }
        aged.finish_due_jobs()?;
        topics::use_new_keys(&mut aged.client, *day)?;
    }
    Ok(())
}

fn compare(seed: u64, aged: &mut Application<'_>) -> Check {
    let mut trace = Trace::new(false);
    let mut new = start(seed, Canary::None, &mut trace)?;
    new.adopt(&aged.live, aged.client.broker.now)?;
    aged.client.pass(SETTLE_MS)?;
    new.client.pass(SETTLE_MS)?;
    let contents = [aged.describe()?, new.describe()?];
    ensure(contents[0] == contents[1], NAME, || {
        format!("the aged and the new broker have different queues: {contents:?}")
    })?;
    let of_aged = Footprints::take(&mut aged.client.broker)?;
    let of_new = Footprints::take(&mut new.client.broker)?;
    aged.client
        .note(|| format!("aged: {of_aged:?}\nnew: {of_new:?}"));
    of_aged.check(&of_new)
}
