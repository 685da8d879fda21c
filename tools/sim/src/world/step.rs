//! The kinds of step and their weights.

use crate::host::DiskStage;
use crate::random::Random;

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Act,
    ToBroker,
    Transmit,
    ToClient,
    Handle,
    Run,
    Disk(DiskStage),
    Release,
    Mail,
    Timers,
    Clock,
    Http,
    Backup,
    Script,
    Keys,
    /// One iteration of a member's threads, in place of the steps from `Handle` to `Release`.
    Turn,
    /// All members run until they are idle, so that requests complete in a few steps.
    Replicate,
    Compare,
}

impl Step {
    /// The other steps change only clients, sessions, the network or the time.
    pub(super) const fn reaches_node(self) -> bool {
        !matches!(
            self,
            Self::Act
                | Self::ToBroker
                | Self::Transmit
                | Self::ToClient
                | Self::Mail
                | Self::Timers
                | Self::Clock
                | Self::Keys
        )
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Act => "act",
            Self::ToBroker => "to broker",
            Self::Transmit => "transmit",
            Self::ToClient => "to client",
            Self::Handle => "handle",
            Self::Run => "run",
            Self::Disk(DiskStage::TakeFlush) => "take flush",
            Self::Disk(DiskStage::RunFlush) => "run flush",
            Self::Disk(DiskStage::FinishFlush) => "finish flush",
            Self::Disk(DiskStage::TakeBackground) => "take background",
            Self::Disk(DiskStage::RunBackground) => "run background",
            Self::Disk(DiskStage::FinishBackground) => "finish background",
            Self::Disk(DiskStage::TakeReads) => "take reads",
            Self::Disk(DiskStage::RunReads) => "run reads",
            Self::Disk(DiskStage::FinishReads) => "finish reads",
            Self::Release => "release",
            Self::Mail => "mail",
            Self::Timers => "timers",
            Self::Clock => "clock",
            Self::Http => "http",
            Self::Backup => "back up",
            Self::Script => "script",
            Self::Keys => "keys",
            Self::Turn => "turn",
            Self::Replicate => "replicate",
            Self::Compare => "compare",
        }
    }
}

/// Attempts per step to pick one that has work.
pub(super) const DRAWS_MAX: usize = 5;

/// How often each kind of step is drawn.
pub(super) struct Weights {
    weights: Vec<(Step, u64)>,
    sum: u64,
}

impl Weights {
    pub(super) fn for_single_node(random: &mut Random) -> Self {
        // Some seeds starve a part of the broker.
        Self::vary(STEPS, 1, random)
    }

    pub(super) fn for_cluster(random: &mut Random) -> Self {
        Self::vary(CLUSTER_STEPS, 2, random)
    }

    fn vary(steps: &[(Step, u64)], factor_min: u64, random: &mut Random) -> Self {
        let weights = (steps.iter()).map(|(step, it)| (*step, it * random.between(factor_min, 6)));
        let weights: Vec<_> = weights.collect();
        let sum = weights.iter().map(|(_, weight)| weight).sum();
        Self { weights, sum }
    }

    pub(super) fn draw(&self, random: &mut Random) -> Step {
        let mut draw = random.below(self.sum);
        for (step, weight) in &self.weights {
            if draw < *weight {
                return *step;
            }
            draw -= weight;
        }
        Step::Clock
    }
}

const CLUSTER_STEPS: &[(Step, u64)] = &[
    (Step::Act, 24),
    (Step::ToBroker, 24),
    (Step::Transmit, 16),
    (Step::ToClient, 24),
    (Step::Turn, 30),
    (Step::Replicate, 10),
    (Step::Mail, 20),
    (Step::Timers, 4),
    (Step::Clock, 8),
    (Step::Http, 4),
    (Step::Backup, 4),
    (Step::Script, 12),
    (Step::Keys, 8),
    (Step::Compare, 1),
];

const STEPS: &[(Step, u64)] = &[
    (Step::Act, 6),
    (Step::ToBroker, 6),
    (Step::Transmit, 4),
    (Step::ToClient, 6),
    (Step::Handle, 4),
    (Step::Run, 4),
    (Step::Disk(DiskStage::TakeFlush), 3),
    (Step::Disk(DiskStage::RunFlush), 3),
    (Step::Disk(DiskStage::FinishFlush), 3),
    (Step::Disk(DiskStage::TakeBackground), 2),
    (Step::Disk(DiskStage::RunBackground), 2),
    (Step::Disk(DiskStage::FinishBackground), 2),
    (Step::Disk(DiskStage::TakeReads), 2),
    (Step::Disk(DiskStage::RunReads), 2),
    (Step::Disk(DiskStage::FinishReads), 2),
    (Step::Release, 3),
    (Step::Mail, 5),
    (Step::Timers, 1),
    (Step::Clock, 3),
    (Step::Http, 1),
    (Step::Backup, 1),
    (Step::Script, 3),
    (Step::Keys, 1),
];
