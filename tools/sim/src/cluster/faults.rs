//! The faults and operations that only a cluster has, and their rates.

use tanda_cluster::TrafficClass;

use super::links::{Cut, Links, Noise};
use crate::random::Random;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterFault {
    /// One node sends nothing, receives nothing, or both.
    Isolation,
    /// Two groups of nodes cannot reach each other.
    Split,
    /// One direction of one link fails, possibly on a single traffic class.
    BrokenLink,
    /// All links lose, repeat and delay packets.
    Noise,
    /// A process stops for a while, as with SIGSTOP.
    Pause,
    /// A process is killed or loses power.
    Crash,
    /// All machines lose power.
    Blackout,
    /// A node gets SIGTERM.
    Leave,
    Drain,
    CancelDrain,
    MoveLeader,
    /// A node is removed, wiped and joins again.
    Remove,
    /// A node's disk is wiped, and the node replaces its former self.
    Wipe,
    /// Bits of a node's files flip for good.
    Damage,
    /// The operator changes the number of voters, and restarts all nodes in turn.
    Resize,
    /// The operator has another node lead a queue.
    MoveQueue,
    /// One disk syncs slowly until this fault hits its node again.
    SlowDisk,
}

/// Each fault with the range of steps between two of its kind.
const RATES: &[(ClusterFault, u64, u64)] = &[
    (ClusterFault::Isolation, 600, 4_000),
    (ClusterFault::Split, 1_000, 6_000),
    (ClusterFault::BrokenLink, 500, 4_000),
    (ClusterFault::Noise, 500, 3_000),
    (ClusterFault::Pause, 800, 4_000),
    (ClusterFault::Crash, 800, 4_000),
    (ClusterFault::Blackout, 2_000, 8_000),
    (ClusterFault::Leave, 1_500, 6_000),
    (ClusterFault::Drain, 1_000, 5_000),
    (ClusterFault::CancelDrain, 500, 3_000),
    (ClusterFault::MoveLeader, 600, 4_000),
    (ClusterFault::Remove, 1_500, 6_000),
    (ClusterFault::Wipe, 800, 4_000),
    (ClusterFault::Damage, 200, 1_500),
    (ClusterFault::Resize, 1_000, 4_000),
    (ClusterFault::SlowDisk, 1_000, 4_000),
];

/// The largest error of a clock.
const SKEW_MS_MAX: u64 = 3 * 3_600_000;

pub(crate) struct ClusterPlan {
    rates: Vec<(ClusterFault, u64)>,
    /// A node crashes once per this many packets of snapshots.
    transfer_crash_rate: Option<u64>,
    skew_ms_max: u64,
    pub(crate) random: Random,
}

impl ClusterPlan {
    /// Picks a random subset of the faults.
    pub(crate) fn draw(seed: u64, has_groups: bool) -> Self {
        let mut random = Random::stream(seed, "cluster faults");
        let share = random.between(1, 9);
        let mut rates = Vec::new();
        for (fault, low, high) in RATES {
            if random.below(10) < share {
                rates.push((*fault, random.between(*low, *high)));
            }
        }
        if has_groups && !random.one_in(4) {
            rates.push((ClusterFault::MoveQueue, random.between(10, 200)));
        }
        // The other groups notice when one engine's clock makes the time of the run jump.
        let skews: &[u64] = if has_groups {
            &[0, 500]
        } else {
            &[0, 500, 20_000, SKEW_MS_MAX]
        };
        Self {
            rates,
            transfer_crash_rate: random.one_in(2).then(|| random.between(4, 40)),
            skew_ms_max: *random.pick(skews).unwrap_or(&0),
            random,
        }
    }

    pub(crate) fn end(&mut self) {
        self.rates.clear();
        self.transfer_crash_rate = None;
    }

    /// The fault of this step, if any.
    pub(crate) fn next(&mut self) -> Option<ClusterFault> {
        let mut rates = self.rates.iter();
        let due = rates.find(|(_, rate)| self.random.one_in(*rate));
        due.map(|(fault, _)| *fault)
    }

    /// Whether a packet of a snapshot is followed by a crash.
    pub(crate) fn interrupts_transfer(&mut self) -> bool {
        (self.transfer_crash_rate).is_some_and(|rate| self.random.one_in(rate))
    }

    /// How far a starting machine's clock is ahead.
    pub(crate) fn skew_ms(&mut self) -> i64 {
        self.random.between(0, 2 * self.skew_ms_max).cast_signed() - self.skew_ms_max.cast_signed()
    }

    /// A duration below or above the timeouts of elections, leases and lost connections.
    pub(crate) fn duration_ms(&mut self) -> u64 {
        let most = *self.random.pick(&[800, 4_000, 4_000, 15_000]).unwrap_or(&1);
        self.random.below(most)
    }

    /// Injects a fault of the network around the host `target`, one of `count`.
    pub(crate) fn disturb(
        &mut self,
        fault: ClusterFault,
        links: &mut Links,
        (target, count): (usize, usize),
        until_ms: u64,
    ) {
        let random = &mut self.random;
        if fault == ClusterFault::Noise {
            return links.disturb(Noise {
                lost_percent: random.below(2) * random.below(40),
                repeated_percent: random.below(2) * random.below(30),
                delayed_percent: random.below(101),
                delay_ms_max: *random.pick(&[5, 50, 500, 5_000]).unwrap_or(&1),
                until_ms,
            });
        }
        let other = (target + 1 + random.index(count - 1)) % count;
        let is_link = fault == ClusterFault::BrokenLink;
        let class = random.pick(&TrafficClass::ALL).copied();
        let class = class.filter(|_| is_link && random.one_in(2));
        let inside = |it: usize| it == target || fault == ClusterFault::Split && it == other;
        let (outward, inward) = match random.below(if is_link { 2 } else { 4 }) {
            0 => (true, false),
            1 => (false, true),
            _ => (true, true),
        };
        for near in (0..count).filter(|it| inside(*it)) {
            for far in (0..count).filter(|it| !inside(*it) && (!is_link || *it == other)) {
                for (is_cut, from, to) in [(outward, near, far), (inward, far, near)] {
                    if is_cut {
                        links.cut(Cut {
                            from,
                            to,
                            class,
                            until_ms,
                        });
                    }
                }
            }
        }
    }
}
