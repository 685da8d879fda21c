//! Counts the performed and the skipped checks, so that no exemption disables one unnoticed.

use core::cell::RefCell;
use core::fmt;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::Situation;

/// The share of a check that has had fewer opportunities is not judged.
const SAMPLE_MIN: u64 = 100;
/// Chance can explain a missed minimum below this, so rare checks are judged only in long ranges.
const COUNT_MIN: u64 = 5;

/// A check that can be skipped, and how much of it a set of runs must perform.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Skippable {
    pub(crate) name: &'static str,
    single: Minimum,
    cluster: Minimum,
}

/// The performed checks in 100 runs, and their percentage of all opportunities.
type Minimum = (u64, u64);

macro_rules! skippable {
    ($($id:ident $name:literal $single:tt $cluster:tt;)*) => {
        impl Skippable {
            $(pub(crate) const $id: Self = Self {
                name: $name,
                single: $single,
                cluster: $cluster,
            };)*
            const ALL: &[Self] = &[$(Self::$id),*];
        }
    };
}

// The minimums for single nodes and for clusters. Seeds differ widely, so the counts are about a
// fifth of the usual ones.
skippable! {
    ACKED_STAYS_GONE "acked_stays_gone" (1300, 25) (3000, 45);
    ATTEMPTS "attempts" (1300, 25) (3000, 45);
    BATCH_CANCELLATIONS "batches: cancellations before a new leader" (14, 0) (40, 0);
    BATCH_CLOSES "batches: final jobs of an earlier leader's close" (20, 0) (60, 0);
    BINDINGS_APPLY "bindings_apply" (0, 0) (500, 60);
    BINDINGS_APPLY_LOCALLY "bindings_apply: runs with local routes" (0, 0) (10, 60);
    COST_WINDOWS "costs: windows with a new leader" (20, 0) (90, 0);
    DAMAGE_IS_TOLD "damage_is_told" (60, 45) (0, 0);
    DEDUP "dedup" (700, 30) (1800, 45);
    DEDUP_WINDOW "dedup: end of the window" (0, 0) (1, 30);
    DISCARDS "discards" (1000, 35) (1000, 35);
    DISCARDS_REPLACED "discards: replaced messages" (1, 100) (1, 100);
    DEMAND_RECOUNT "demand: recount" (50, 30) (20, 8);
    DEMAND_SERVED "demand: stopped clock" (15, 50) (12, 30);
    FAIR_IN_WINDOWS "fair_in_windows" (9, 15) (10, 15);
    GROUP_ORDER "one_per_group: order" (3000, 10) (5000, 10);
    HANDOVER "handover" (0, 0) (2000, 15);
    LIVENESS "liveness" (0, 0) (1000, 50);
    LOG_SHRINKS "log_shrinks" (100, 100) (2, 5);
    NOTHING_LOST "nothing_lost" (1300, 35) (2300, 35);
    ONE_MOMENT "one_moment" (35, 35) (30, 25);
    CHAINS "one_moment: chains" (0, 0) (5, 50);
    REPLAY_SAME "replay_same" (50, 15) (0, 0);
    SETTINGS_ACCEPTED "settings_last: accepted changes" (100, 60) (100, 60);
    SETTINGS_LAST "settings_last" (1000, 60) (1000, 50);
    STATISTICS "statistics" (50, 45) (45, 45);
    JOBS_CANCELLATIONS "jobs/cancellations" (20000, 90) (20000, 90);
    JOBS_FREE_SLOTS "jobs/free_slots" (300, 15) (60, 10);
    JOBS_LIMITS "jobs/limits" (400, 8) (400, 8);
    JOBS_OUTCOMES "jobs/outcomes" (50, 100) (50, 100);
    JOBS_PAUSES "jobs/pauses" (1500, 60) (1500, 50);
    JOBS_RELEASES "jobs/releases" (80, 25) (20, 5);
    JOBS_REMOVALS "jobs/removals" (200, 100) (200, 100);
    TIMING_BURSTS "timing/debounce: bursts" (3, 3) (3, 3);
    TIMING_COOLDOWNS "timing/cooldowns: requested" (100, 100) (70, 100);
    TIMING_DUE_TIMES "timing/due_times" (50, 30) (30, 10);
    TIMING_LATEST "timing/schedules: latest occurrence" (2, 20) (3, 20);
    TIMING_OCCURRENCES "timing/schedules" (35, 80) (80, 60);
    TIMING_POSTPONEMENTS "timing/postponements" (30, 25) (40, 20);
    TIMING_REPLACEMENTS "timing/debounce" (800, 100) (1000, 100);
    TIMING_STALE "timing/cooldowns: stale settlements" (50, 100) (60, 100);
    TIMING_TRIALS "timing/cooldowns: trials" (20, 100) (5, 100);
    WORKERS_REPEATS "workers/named_deliveries: repeats" (80, 100) (80, 100);
    WORKERS_UNANSWERED "workers/sends: unanswered at Disconnect" (10, 100) (4, 100);
    WORKERS_UNRECEIVED "workers/unreceived: dropped deliveries" (80, 60) (60, 50);
    AMQP_ALL_OR_NOTHING "amqp/all_or_nothing" (1, 100) (1, 10);
    AMQP_COUNTS "amqp/counts" (9, 15) (4, 4);
    AMQP_COUNTS_AT_ONCE "amqp/counts: without a grace period" (10, 100) (10, 50);
    AMQP_DELIVERY "amqp: the checks of a delivery" (250, 85) (1500, 85);
    AMQP_IN_ORDER "amqp/in_order" (8, 30) (15, 30);
    AMQP_NOTHING_LOST "amqp/nothing_lost" (80, 30) (350, 25);
    AMQP_ONE_PLACE "amqp/one_place" (250, 85) (1500, 70);
    AMQP_ORPHANS "amqp/nothing_lost: ephemeral sources" (0, 0) (2, 5);
    AMQP_REDELIVERED "amqp/redelivered" (35, 85) (300, 60);
    AMQP_REFUSED "amqp/refused" (1, 4) (1, 3);
}

/// The checks of some runs, all of single nodes or all of clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    runs: u64,
    is_cluster: bool,
    tallies: BTreeMap<&'static str, Tally>,
    situations: BTreeSet<Situation>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Tally {
    performed: u64,
    skipped: u64,
}

impl Coverage {
    /// Adds other runs.
    pub fn add(&mut self, other: &Self) {
        self.runs += other.runs;
        self.is_cluster |= other.is_cluster;
        self.situations.extend(&other.situations);
        for (check, tally) in &other.tallies {
            let sum = self.tallies.entry(check).or_default();
            sum.performed += tally.performed;
            sum.skipped += tally.skipped;
        }
    }

    /// Whether any of the runs had this situation.
    #[must_use]
    pub fn has_reached(&self, situation: Situation) -> bool {
        self.situations.contains(&situation)
    }

    /// Describes each check that was performed too seldom.
    #[must_use]
    pub fn shortfalls(&self) -> Vec<String> {
        let describe = |check: &Skippable| {
            let Tally { performed, skipped } =
                self.tallies.get(check.name).copied().unwrap_or_default();
            let (rate, percent) = if self.is_cluster {
                check.cluster
            } else {
                check.single
            };
            let all = performed + skipped;
            let share = if all < SAMPLE_MIN { 0 } else { all * percent };
            let (name, min) = (check.name, share.max(rate * self.runs) / 100);
            (performed < min && min >= COUNT_MIN)
                .then(|| format!("{name}: {performed} of {all} checks were performed, below {min}"))
        };
        Skippable::ALL.iter().filter_map(describe).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<44}{:>10}{:>10}", "check", "performed", "skipped")?;
        for (check, Tally { performed, skipped }) in &self.tallies {
            writeln!(f, "{check:<44}{performed:>10}{skipped:>10}")?;
        }
        writeln!(f, "situations: {:?}", self.situations)
    }
}

/// Counts the checks of one run. Its clones share the counts, because checks only read a history.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckCounter(Rc<RefCell<Coverage>>);

impl CheckCounter {
    /// Counts an opportunity for a check, and returns `is_skipped`.
    pub(crate) fn skips(&self, check: Skippable, is_skipped: bool) -> bool {
        let mut coverage = self.0.borrow_mut();
        let tally = coverage.tallies.entry(check.name).or_default();
        tally.performed += u64::from(!is_skipped);
        tally.skipped += u64::from(is_skipped);
        is_skipped
    }

    pub(crate) fn note(&self, situation: Situation, is_reached: bool) {
        if is_reached {
            self.0.borrow_mut().situations.insert(situation);
        }
    }

    pub(crate) fn finish(&self, is_cluster: bool) -> Coverage {
        Coverage {
            runs: 1,
            is_cluster,
            ..self.0.take()
        }
    }
}
