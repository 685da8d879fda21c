//! Runs simulator seeds and reports those that fail.

#![expect(clippy::print_stdout, reason = "a program for the terminal")]

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use tanda_sim::pairs::{self, PairCounts};
use tanda_sim::shares::{self, ShareCounts};
use tanda_sim::{
    Canary, Coverage, Failure, Options, ageing, costs, differential, job_batches, reports,
    restores, run,
};

const USAGE: &str = "\
usage: tanda-sim [OPTIONS]

  --cluster      runs clusters instead of single nodes
  --liveness     runs clusters in which a minority keeps its faults, and the others must serve
  --differential compares a single node with groups, without faults
  --pairs        combines all settings, consumer modes and operator actions, with slow disks
  --shares       checks that every tenant gets its share of the deliveries, time or costs
  --costs        checks shared throttles, with costs, busy workers, pauses and crashes
  --ageing       compares a broker after months of use with a new one that holds the same
  --restores     restores one queue from a backup, beside failing jobs and with crashes
  --batches      closes and cancels job batches during crashes, leader changes and moves
  --reports      stores results, errors and links during crashes, moves, an erasure and a restore
  --shards N     data groups per node of a cluster (default: 1 or 2, by the seed)
  --seeds A..B   runs the seeds from A up to B, B left out (default 0..100); A.. has no end.
                 With faults, a range of 100 or more continues while a check has run too seldom
  --seed N       runs one seed
  --seconds N    starts no further seed after this time
  --steps N      steps of the phase with faults (default 6000; clusters 4000; liveness 1000)
  --plain        leaves out the settings workload, and has each protocol create its own queues
  --confirms     cuts a single node's power right after AMQP and FireMQ confirms
  --log          prints every event of a seed that fails; with --differential, shortens its script
  --canary NAME  builds one of these bugs in, to see it found:";

/// From this many successful seeds on, each check must have been performed often enough.
const COVERAGE_SEEDS_MIN: u64 = 100;
/// A few seeds have most of a check's opportunities, so a short range can miss a minimum by chance.
/// Such a range continues until it has this many seeds.
const COVERAGE_SEEDS_MAX: u64 = 2_000;

struct Arguments {
    from: u64,
    to: u64,
    duration: Duration,
    test: Test,
    options: Options,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Test {
    Faults,
    Differential,
    Pairs,
    Shares,
    Costs,
    Ageing,
    Restores,
    Batches,
    Reports,
}

#[derive(Default)]
struct Summary {
    passed: u64,
    failed: Vec<u64>,
    totals: BTreeMap<&'static str, u64>,
    coverage: Coverage,
    pairs: PairCounts,
    shares: ShareCounts,
}

#[expect(
    clippy::disallowed_methods,
    reason = "the program's arguments and its time limit; the library takes values"
)]
fn main() -> ExitCode {
    let Some(arguments) = parse(std::env::args().skip(1)) else {
        println!("{USAGE}");
        for canary in Canary::ALL {
            println!("{:19}{}", "", canary.name());
        }
        return ExitCode::from(2);
    };
    let (began, mut summary) = (Instant::now(), Summary::default());
    for seed in arguments.from..u64::MAX {
        if seed >= arguments.to && !summary.needs_more_seeds(&arguments) {
            break;
        }
        if seed == arguments.to {
            let shortfalls = summary.shortfalls(&arguments).join("; ");
            println!("running further seeds for {shortfalls}");
        }
        summary.run(seed, &arguments);
        if began.elapsed() >= arguments.duration {
            break;
        }
    }
    summary.print(&arguments)
}

impl Summary {
    fn run(&mut self, seed: u64, arguments: &Arguments) {
        let outcome = match arguments.test {
            Test::Pairs => pairs::run(seed, &arguments.options).map(|it| self.pairs.add(&it)),
            Test::Shares => shares::run(seed, &arguments.options).map(|it| self.shares.add(&it)),
            Test::Costs => costs::run(seed, &arguments.options),
            Test::Ageing => ageing::run(seed, &arguments.options),
            Test::Restores => restores::run(seed, &arguments.options),
            Test::Batches => job_batches::run(seed, &arguments.options),
            Test::Reports => reports::run(seed, &arguments.options),
            Test::Differential => self.compare(seed, &arguments.options),
            Test::Faults => self.simulate(seed, arguments),
        };
        match outcome {
            Ok(()) => self.passed += 1,
            Err(failure) => {
                self.failed.push(seed);
                for line in &failure.log {
                    println!("{line}");
                }
                println!("{failure}");
            }
        }
        if self.done().is_multiple_of(500) {
            println!("{} seeds done, {} failed", self.done(), self.failed.len());
        }
    }

    fn simulate(&mut self, seed: u64, arguments: &Arguments) -> Result<(), Box<Failure>> {
        let report = run(seed, &arguments.options)?;
        if arguments.to - arguments.from == 1 {
            println!("{report:#?}");
        }
        self.coverage.add(&report.coverage);
        for (name, count) in report.cluster_totals() {
            *self.totals.entry(name).or_insert(0) += count;
        }
        Ok(())
    }

    fn compare(&mut self, seed: u64, options: &Options) -> Result<(), Box<Failure>> {
        for (reason, count) in differential::run(seed, options)?.departures() {
            *self.totals.entry(reason.name()).or_insert(0) += count;
        }
        Ok(())
    }

    const fn done(&self) -> u64 {
        self.passed + self.failed.len() as u64
    }

    fn needs_more_seeds(&self, arguments: &Arguments) -> bool {
        arguments.test == Test::Faults
            && self.failed.is_empty()
            && self.passed < COVERAGE_SEEDS_MAX
            && !self.shortfalls(arguments).is_empty()
    }

    fn shortfalls(&self, arguments: &Arguments) -> Vec<String> {
        let options = arguments.options;
        // The minimums assume the default workload.
        let usual = if options.is_cluster {
            Options::for_cluster()
        } else {
            Options::default()
        };
        let is_usual =
            options.steps >= usual.steps && options.shards != Some(0) && options.draws_settings;
        match arguments.test {
            _ if self.passed < COVERAGE_SEEDS_MIN => Vec::new(),
            Test::Faults if is_usual => self.coverage.shortfalls(),
            Test::Pairs => self.pairs.shortfalls(),
            Test::Shares => self.shares.shortfalls(),
            Test::Faults
            | Test::Differential
            | Test::Costs
            | Test::Ageing
            | Test::Restores
            | Test::Batches
            | Test::Reports => Vec::new(),
        }
    }

    fn print(&self, arguments: &Arguments) -> ExitCode {
        let (from, options) = (arguments.from, arguments.options);
        let has_coverage = arguments.test == Test::Faults;
        if self.passed > 1 && (options.is_cluster || arguments.test == Test::Differential) {
            for (name, count) in &self.totals {
                println!("{name:<44}{count:>10}");
            }
        }
        if self.passed > 1 && has_coverage {
            println!("\n{}", self.coverage);
        }
        if arguments.test == Test::Pairs {
            println!("{}", self.pairs);
        }
        if self.passed > 0 && arguments.test == Test::Shares {
            println!("{}", self.shares);
        }
        let shortfalls = self.shortfalls(arguments);
        for line in &shortfalls {
            println!("{line}");
        }
        let (to, failed) = (from + self.done(), &self.failed);
        println!("seeds {from}..{to}: {} failed", failed.len());
        if !failed.is_empty() {
            println!("failed seeds: {failed:?}");
        }
        ExitCode::from(u8::from(!failed.is_empty() || !shortfalls.is_empty()))
    }
}

fn parse(mut arguments: impl Iterator<Item = String>) -> Option<Arguments> {
    let mut parsed = Arguments {
        from: 0,
        to: 100,
        duration: Duration::MAX,
        test: Test::Faults,
        options: Options::default(),
    };
    let mut steps = None;
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--seeds" => {
                let range = arguments.next()?;
                let (from, to) = range.split_once("..")?;
                parsed.from = from.parse().ok()?;
                parsed.to = if to.is_empty() {
                    u64::MAX
                } else {
                    to.parse().ok()?
                };
            }
            "--seed" => {
                parsed.from = arguments.next()?.parse().ok()?;
                parsed.to = parsed.from.checked_add(1)?;
            }
            "--steps" => steps = Some(arguments.next()?.parse().ok()?),
            "--cluster" => parsed.options.is_cluster = true,
            "--liveness" => {
                parsed.options.is_cluster = true;
                parsed.options.checks_liveness = true;
                steps.get_or_insert_with(|| Options::for_liveness().steps);
            }
            "--differential" => parsed.test = Test::Differential,
            "--pairs" => parsed.test = Test::Pairs,
            "--shares" => parsed.test = Test::Shares,
            "--costs" => parsed.test = Test::Costs,
            "--ageing" => parsed.test = Test::Ageing,
            "--restores" => parsed.test = Test::Restores,
            "--batches" => parsed.test = Test::Batches,
            "--reports" => parsed.test = Test::Reports,
            "--shards" => parsed.options.shards = Some(arguments.next()?.parse().ok()?),
            "--plain" => parsed.options.draws_settings = false,
            "--confirms" => parsed.options.crashes_after_confirms = true,
            "--log" => parsed.options.keeps_log = true,
            "--canary" => {
                let name = arguments.next()?;
                parsed.options.canary = *Canary::ALL.iter().find(|it| it.name() == name)?;
            }
            "--seconds" => parsed.duration = Duration::from_secs(arguments.next()?.parse().ok()?),
            _ => return None,
        }
    }
    let cluster_steps = (parsed.options.is_cluster).then(|| Options::for_cluster().steps);
    parsed.options.steps = steps.or(cluster_steps).unwrap_or(parsed.options.steps);
    (parsed.from < parsed.to).then_some(parsed)
}
