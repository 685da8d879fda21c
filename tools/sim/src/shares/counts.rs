//! The coverage of the share test.

use std::collections::BTreeMap;
use std::fmt;

use super::scenario::{FEATURES, Scenario};

/// What some runs have drawn and checked.
#[derive(Clone, Debug, Default)]
pub struct ShareCounts {
    pub(super) deliveries: u64,
    pub(super) windows: u64,
    pub(super) skipped_windows: u64,
    /// The tenants that got their share of a window.
    pub(super) shares: u64,
    /// Those that passed only the weaker check.
    pub(super) capped_shares: u64,
    /// Those that passed only the check for hidden job times.
    pub(super) hidden_shares: u64,
    pub(super) credit_checks: u64,
    pub(super) trials: u64,
    /// The runs with each feature.
    pub(super) runs: BTreeMap<&'static str, u64>,
}

impl ShareCounts {
    pub(super) fn of_run(scenario: &Scenario) -> Self {
        Self {
            runs: scenario.features().into_iter().map(|it| (it, 1)).collect(),
            ..Self::default()
        }
    }

    /// Adds the counts of other runs.
    pub fn add(&mut self, other: &Self) {
        self.deliveries += other.deliveries;
        self.windows += other.windows;
        self.skipped_windows += other.skipped_windows;
        self.shares += other.shares;
        self.capped_shares += other.capped_shares;
        self.hidden_shares += other.hidden_shares;
        self.credit_checks += other.credit_checks;
        self.trials += other.trials;
        for (feature, count) in &other.runs {
            *self.runs.entry(feature).or_default() += count;
        }
    }

    /// Describes what the runs have done too seldom, or skipped too often.
    #[must_use]
    pub fn shortfalls(&self) -> Vec<String> {
        let rare = self.rows().filter(|(_, count, min)| count < min);
        rare.map(|(name, count, min)| format!("{name}: {count}, but the minimum is {min}"))
            .collect()
    }

    /// Each count with its name and its minimum.
    fn rows(&self) -> impl Iterator<Item = (String, u64, u64)> {
        let checks = [
            ("deliveries", self.deliveries, 0),
            ("checked windows", self.windows, 30 * self.skipped_windows),
            ("skipped windows", self.skipped_windows, 0),
            ("full shares", self.shares, 3 * self.capped_shares),
            ("shares with only the weaker check", self.capped_shares, 5),
            ("lower shares with hidden job times", self.hidden_shares, 0),
            ("checks of free credit", self.credit_checks, 1_000),
            ("trials", self.trials, 10),
        ];
        let runs = FEATURES.iter().map(|(name, _)| {
            (
                format!("runs with {name}"),
                self.runs.get(name).copied().unwrap_or(0),
                1,
            )
        });
        checks
            .map(|(name, count, min)| (name.to_owned(), count, min))
            .into_iter()
            .chain(runs)
    }
}

impl fmt::Display for ShareCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rows()
            .try_for_each(|(name, count, _)| writeln!(f, "{name:<44}{count:>10}"))
    }
}
