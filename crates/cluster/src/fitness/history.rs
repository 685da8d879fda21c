//! A node's recent faults, and how long it waits after each before it leads again.

use std::collections::BTreeMap;

use tanda_model::{Millis, NodeFault, Unfitness};

use super::Grade;

/// A fault within this time of a recovery doubles the next wait, at most `DOUBLINGS_MAX` times.
const RELAPSE_MS: u64 = 600_000;
const DOUBLINGS_MAX: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct FaultHistory(BTreeMap<NodeFault, Occurrence>);

#[derive(Debug)]
struct Occurrence {
    ends_at: Millis,
    recovers_at: Millis,
    doublings: u32,
}

impl FaultHistory {
    /// Call it whenever the fault is observed. Returns whether the fault is new.
    pub(super) fn on_fault(&mut self, now: Millis, fault: NodeFault) -> bool {
        let is_new = !self.is_present(now, fault);
        let last = self.0.get(&fault);
        let doublings = last
            .filter(|it| it.recovers_at.until(now) < RELAPSE_MS)
            .map_or(0, |it| it.doublings + u32::from(it.recovers_at <= now))
            .min(DOUBLINGS_MAX);
        // For how long the fault counts as present, and the whole wait.
        let (present_ms, wait_ms) = match fault {
            // Longer than a stall, so that a disk that stays slow does not recover between two.
            NodeFault::StalledDisk => (6_000, 6_000 << doublings),
            NodeFault::SlowDisk | NodeFault::LargePackets | NodeFault::Loss => {
                (2_000, 30_000 << doublings)
            }
            NodeFault::Flapping | NodeFault::CannotCommit | NodeFault::NoPolicyLease => {
                (20_000, 20_000 + (30_000 << doublings))
            }
        };
        let occurrence = Occurrence {
            ends_at: now.after_ms(present_ms),
            recovers_at: now.after_ms(wait_ms),
            doublings,
        };
        self.0.insert(fault, occurrence);
        is_new
    }

    pub(super) fn is_present(&self, now: Millis, fault: NodeFault) -> bool {
        self.0.get(&fault).is_some_and(|it| now < it.ends_at)
    }

    /// Whether the fault is present, or the node is recovering from it.
    pub(super) fn is_recent(&self, now: Millis, fault: NodeFault) -> bool {
        self.0.get(&fault).is_some_and(|it| now < it.recovers_at)
    }

    pub(super) fn grade(&self, now: Millis) -> Grade {
        // Only another leadership can show whether a stuck node has recovered.
        let grade = |it: Unfitness| match Grade::of(it.fault) {
            grade if it.is_recovering && grade != Grade::Stuck => Grade::Recovering,
            grade => grade,
        };
        self.recent(now).map(grade).max().unwrap_or_default()
    }

    pub(super) fn worst(&self, now: Millis) -> Option<Unfitness> {
        (self.recent(now)).max_by_key(|it| (!it.is_recovering, Grade::of(it.fault)))
    }

    fn recent(&self, now: Millis) -> impl Iterator<Item = Unfitness> {
        let recent = self.0.iter().filter(move |it| now < it.1.recovers_at);
        recent.map(move |(fault, it)| Unfitness {
            fault: *fault,
            is_recovering: it.ends_at <= now,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_relapse_doubles_the_wait_until_the_node_has_been_healthy_for_long() {
        for (fault, expected) in [
            (NodeFault::StalledDisk, [6, 12, 24, 48, 96, 192, 192, 6]),
            (NodeFault::SlowDisk, [30, 60, 120, 240, 480, 960, 960, 30]),
            (NodeFault::Loss, [30, 60, 120, 240, 480, 960, 960, 30]),
            (NodeFault::Flapping, [50, 80, 140, 260, 500, 980, 980, 50]),
        ] {
            let mut history = FaultHistory::default();
            let mut now = Millis(0);
            let seconds = [0, 0, 0, 0, 0, 0, 0, RELAPSE_MS].map(|healthy_ms| {
                let began = now.after_ms(healthy_ms);
                assert!(history.on_fault(began, fault) && !history.on_fault(began, fault));
                now = began;
                while history.grade(now) != Grade::Fit {
                    now = now.after_ms(1_000);
                }
                began.until(now) / 1_000
            });
            assert_eq!(seconds, expected, "{fault:?}");
        }
    }
}
