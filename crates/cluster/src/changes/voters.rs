//! Chooses the members that vote.
//!
//! Raft changes one member at a time, so replacing a voter takes two steps: a learner is promoted,
//! and then the least useful voter is demoted.

use tanda_model::NodeId;

/// A member as the leader sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberSummary<'a> {
    pub(crate) id: NodeId,
    pub(crate) zone: &'a str,
    pub(crate) is_voter: bool,
    pub(crate) is_draining: bool,
    pub(crate) health: Health,
}

/// A member's health. The voter with the lowest is demoted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Health {
    /// Silent for longer than `cluster.replace_after`.
    Lost,
    /// Unreachable, far behind, damaged, short of disk space or stopping.
    Down,
    Up,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoterChange {
    Promote(NodeId),
    Demote(NodeId),
}

pub(crate) struct VoterSelection<'a> {
    pub(crate) members: Vec<MemberSummary<'a>>,
    pub(crate) leader: NodeId,
    /// The target number of voters.
    pub(crate) replication: usize,
    /// Whether voters may be replaced while their number matches the target.
    pub(crate) is_rebalancing: bool,
}

impl VoterSelection<'_> {
    pub(crate) fn next(&self) -> Option<VoterChange> {
        let count = self.voters().count();
        if count > self.replication {
            return self.least_useful().map(VoterChange::Demote);
        }
        let learners = self.members.iter().filter(|it| !it.is_voter);
        let best = learners
            .filter(|it| it.health == Health::Up)
            .min_by_key(|it| (self.votes_in(it.zone), it.is_draining, it.id))?;
        let is_due = count < self.replication || self.is_rebalancing && self.gains_from(best);
        is_due.then_some(VoterChange::Promote(best.id))
    }

    /// Whether a learner should replace a voter.
    fn gains_from(&self, learner: &MemberSummary<'_>) -> bool {
        let is_crowded =
            |it: &MemberSummary<'_>| self.votes_in(it.zone) > self.votes_in(learner.zone) + 1;
        // Balance zones only while all voters are up, or a voter that is merely restarting would be
        // demoted.
        self.voters().any(|it| it.health == Health::Lost)
            || self.voters().all(|it| it.health == Health::Up) && self.voters().any(is_crowded)
    }

    /// The voter to demote, unless the others would have no majority that is up.
    fn least_useful(&self) -> Option<NodeId> {
        let worst = self
            .voters()
            .filter(|it| it.id != self.leader)
            .min_by_key(|it| {
                let surplus = (self.votes_in(it.zone), it.is_draining, it.id);
                (it.health, core::cmp::Reverse(surplus))
            })?;
        let others = || self.voters().filter(|it| it.id != worst.id);
        let up = others().filter(|it| it.health == Health::Up).count();
        (2 * up > others().count()).then_some(worst.id)
    }

    /// The number of voters in a zone, excluding lost ones.
    fn votes_in(&self, zone: &str) -> usize {
        let kept = self.voters().filter(|it| it.health != Health::Lost);
        kept.filter(|it| it.zone == zone).count()
    }

    fn voters(&self) -> impl Iterator<Item = &MemberSummary<'_>> {
        self.members.iter().filter(|it| it.is_voter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a node: its zone, in upper case for a voter, then `?` if it is down or `!` if
    /// it is lost. The first leads.
    fn settle(nodes: &str, replication: usize, is_rebalancing: bool) -> String {
        let zones = nodes.to_lowercase();
        let words = nodes.split(' ').zip(zones.split(' '));
        let members = (1..).zip(words).map(|(id, (word, zone))| MemberSummary {
            id: NodeId(id),
            zone: &zone[..1],
            is_voter: word != zone,
            is_draining: false,
            health: match &word[1..] {
                "!" => Health::Lost,
                "?" => Health::Down,
                _ => Health::Up,
            },
        });
        let mut selection = VoterSelection {
            members: members.collect(),
            leader: NodeId(1),
            replication,
            is_rebalancing,
        };
        for moves in 0.. {
            let Some(step @ (VoterChange::Promote(id) | VoterChange::Demote(id))) =
                selection.next()
            else {
                break;
            };
            assert!(moves < 10, "{nodes} does not settle");
            let member = selection.members.iter_mut().find(|it| it.id == id).unwrap();
            member.is_voter = step == VoterChange::Promote(id);
        }
        let words = selection.members.iter().zip(zones.split(' '));
        let words = words.map(|(it, word)| {
            if it.is_voter {
                word.to_uppercase()
            } else {
                word.to_owned()
            }
        });
        words.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn votes_move_to_nodes_that_are_up_and_to_other_zones() {
        for (before, replication, after) in [
            ("A a a a", 3, "A A A a"),
            ("A a b b c", 3, "A a B b C"),
            ("A A A b c", 3, "A a a B C"),
            ("A A B b", 3, "A A B b"),
            ("A A A b?", 3, "A A A b?"),
            ("A A A? b", 3, "A A A? b"),
            ("A B C! a c", 3, "A B c! a C"),
            ("A B C! a", 3, "A B c! A"),
            ("A B C!", 3, "A B C!"),
            ("A A B B C", 3, "A a B b C"),
            ("A B? C A B", 3, "A b? C a B"),
            ("A B? C?", 1, "A B? C?"),
            ("A B C a b c a b c", 5, "A B C A B c a b c"),
        ] {
            assert_eq!(settle(before, replication, true), after, "{before}");
        }
    }

    #[test]
    fn without_rebalancing_only_the_number_of_voters_changes() {
        assert_eq!(settle("A A A! b c", 3, false), "A A A! b c");
        assert_eq!(settle("A A a b", 3, false), "A A a B");
        assert_eq!(settle("A A A B", 3, false), "A A a B");
    }

    /// Every state of five nodes settles without losing a voter that is up.
    #[test]
    fn no_state_moves_votes_forever_or_weakens_the_quorum() {
        let kinds = ["A", "a", "B", "b", "C", "c", "B?", "C!", "a!"];
        let up = |text: &str| {
            text.split(' ')
                .filter(|it| ["A", "B", "C"].contains(it))
                .count()
        };
        for number in 0..kinds.len().pow(4) {
            let others = (0..4).map(|at| kinds[number / kinds.len().pow(at) % kinds.len()]);
            let before = format!("A {}", others.collect::<Vec<_>>().join(" "));
            let after = settle(&before, 3, true);
            assert!(up(&after) >= up(&before).min(3), "{before} -> {after}");
        }
    }
}
