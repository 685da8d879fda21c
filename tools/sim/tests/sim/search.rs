//! Runs seeds until they have shown what a test needs, because any change of a workload gives each
//! seed other events.

#![expect(
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test may panic and print"
)]

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, OnceLock};

use tanda_sim::{Coverage, Options, Report, run};

/// Runs a seed once, however many tests need it.
pub(crate) fn passes(seed: u64, options: &Options) -> Report {
    static RUNS: Mutex<BTreeMap<String, Arc<OnceLock<Report>>>> = Mutex::new(BTreeMap::new());
    let key = format!("{seed} {options:?}");
    let report = Arc::clone(RUNS.lock().unwrap().entry(key).or_default());
    report.get_or_init(|| passes_again(seed, options)).clone()
}

pub(crate) fn passes_again(seed: u64, options: &Options) -> Report {
    run(seed, options).unwrap_or_else(|failure| panic!("{failure}"))
}

/// Runs the seeds from 0 until `shortfalls` reports none. `counts` limits their number.
pub(crate) fn run_until_covered(
    counts: RangeInclusive<u64>,
    options: &Options,
    shortfalls: impl Fn(&[Report]) -> Vec<String>,
) {
    let mut reports: Vec<_> = (0..*counts.start()).map(|it| passes(it, options)).collect();
    while let missing @ [_, ..] = &shortfalls(&reports)[..] {
        let seed = reports.len() as u64;
        assert!(
            seed < *counts.end(),
            "{seed} seeds exercise too little; extend the workloads: {missing:#?}"
        );
        println!("running seed {seed} for {missing:?}");
        reports.push(passes(seed, options));
    }
}

/// Tries `hint`, and then the seeds below `count`, until one shows `subject`.
pub(crate) fn find_seed(subject: &str, hint: u64, count: u64, shows: impl Fn(u64) -> bool) {
    if shows(hint) {
        return;
    }
    match (0..count).find(|seed| *seed != hint && shows(*seed)) {
        Some(seed) => println!("{subject} now needs seed {seed}; update its hint to save time"),
        None => panic!("no seed below {count} shows {subject}; extend the workloads or the checks"),
    }
}

/// The checks that these runs have performed too seldom.
pub(crate) fn rare_checks(reports: &[Report]) -> Vec<String> {
    let mut coverage = Coverage::default();
    reports.iter().for_each(|it| coverage.add(&it.coverage));
    coverage.shortfalls()
}
