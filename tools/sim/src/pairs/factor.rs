//! Lists the pairs of settings, consumer modes and operator actions, and counts the reached ones.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use tanda_model::settings::Setting;

/// The pairs that no run can reach, each with its reason.
#[rustfmt::skip]
const UNREACHABLE: &[([Factor; 2], &str)] = &[
    ([DEAD_LETTER_QUEUE, Factor::Setting(Setting::DeadLetterExchange)], ONE_TARGET),
    ([DEAD_LETTER_QUEUE, Factor::Setting(Setting::DeadLetterRoutingKey)], ONE_TARGET),
    ([Factor::Setting(Setting::Durable), Factor::Action(Action::RunSchedule)], TEMPORARY),
    ([Factor::Setting(Setting::AutoDelete), Factor::Action(Action::RunSchedule)], TEMPORARY),
];
const DEAD_LETTER_QUEUE: Factor = Factor::Setting(Setting::DeadLetterQueue);
const ONE_TARGET: &str = "dead letters go to a queue or to an exchange, but not to both";
const TEMPORARY: &str = "a non-durable or auto-delete queue refuses schedules";

/// Something that affects the messages of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Factor {
    Setting(Setting),
    Mode(Mode),
    Action(Action),
    Batch(BatchAction),
    /// The action `throttle limit`, which has its own random stream.
    BucketLimit,
}

macro_rules! listed {
    ($(#[$doc:meta])* $name:ident: $($variant:ident)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) enum $name {
            $($variant),*
        }

        impl $name {
            pub(super) const ALL: &[Self] = &[$(Self::$variant),*];
        }
    };
}

listed! {
    /// How a consumer receives messages. The last two modify a subscription.
    Mode: TimedLease ManualAck AutoAck GetTimedLease GetManualAck GetAutoAck Prefetch OwnThrottle
}

listed! {
    /// What an operator does to a queue.
    Action: Update Policy Pause Limit Weight Cancel Release Remove Purge Redrive Move RunSchedule
}

listed! {
    /// What an application does to a job batch.
    BatchAction: Close Cancel
}

/// The pairs that have acted on one queue.
#[derive(Default)]
pub(super) struct Reached {
    /// The modes and actions so far. Their effects last, whereas a setting counts only while set.
    used: BTreeSet<Factor>,
    pairs: BTreeSet<[Factor; 2]>,
}

impl Reached {
    /// Records that a mode or an action has affected messages under these settings.
    pub(super) fn add(&mut self, factor: Factor, settings: &[Setting]) {
        let settings = || settings.iter().copied().map(Factor::Setting);
        self.used.insert(factor);
        let others = settings().chain(self.used.iter().copied());
        self.pairs
            .extend(others.map(|it| [it.min(factor), it.max(factor)]));
        if let Factor::Mode(_) = factor {
            self.pairs.extend(pairs_of(settings()));
        }
    }
}

/// On how many queues each pair has acted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PairCounts(BTreeMap<[Factor; 2], u64>);

impl PairCounts {
    /// Adds other runs.
    pub fn add(&mut self, other: &Self) {
        for (pair, count) in &other.0 {
            *self.0.entry(*pair).or_default() += count;
        }
    }

    /// Describes each pair that is neither reached nor listed as unreachable, or that is both.
    #[must_use]
    pub fn shortfalls(&self) -> Vec<String> {
        let describe = |pair| match (self.0.contains_key(&pair), reason_for(pair)) {
            (false, None) => Some(format!(
                "{pair:?} never acted on one queue; extend the pair test, or add a reason to \
                 UNREACHABLE"
            )),
            (true, Some(reason)) => Some(format!(
                "{pair:?} acted on one queue; remove the reason {reason:?} from UNREACHABLE"
            )),
            (true, None) | (false, Some(_)) => None,
        };
        all_pairs().filter_map(describe).collect()
    }
}

impl From<Reached> for PairCounts {
    fn from(reached: Reached) -> Self {
        Self(reached.pairs.into_iter().map(|it| (it, 1)).collect())
    }
}

impl fmt::Display for PairCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |pair| self.0.get(&pair).copied().unwrap_or(0);
        let reached = all_pairs().filter(|it| count(*it) > 0).count();
        writeln!(f, "{reached} of {} pairs were reached", all_pairs().count())?;
        let required = all_pairs().filter(|it| reason_for(*it).is_none());
        let by_count: BTreeSet<_> = required.map(|it| (count(it), it)).collect();
        for (count, pair) in by_count.iter().take(5) {
            writeln!(f, "rarest: {pair:?} on {count} queues")?;
        }
        for (pair, reason) in UNREACHABLE {
            writeln!(f, "unreachable: {pair:?}, because {reason}")?;
        }
        Ok(())
    }
}

fn reason_for([a, b]: [Factor; 2]) -> Option<&'static str> {
    let mut listed = UNREACHABLE.iter();
    Some(listed.find(|it| it.0 == [a, b] || it.0 == [b, a])?.1)
}

fn all_pairs() -> impl Iterator<Item = [Factor; 2]> {
    let settings = Setting::ALL.iter().copied().map(Factor::Setting);
    let modes = Mode::ALL.iter().copied().map(Factor::Mode);
    let actions = Action::ALL.iter().copied().map(Factor::Action);
    let of_batches = BatchAction::ALL.iter().copied().map(Factor::Batch);
    pairs_of(
        settings
            .chain(modes)
            .chain(actions)
            .chain(of_batches)
            .chain([Factor::BucketLimit]),
    )
}

fn pairs_of(all: impl Iterator<Item = Factor> + Clone) -> impl Iterator<Item = [Factor; 2]> {
    all.clone()
        .flat_map(move |a| all.clone().filter(move |b| a < *b).map(move |b| [a, b]))
}
