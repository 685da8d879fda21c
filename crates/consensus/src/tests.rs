use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use super::*;

const BASE: Position = Position { term: 1, index: 1 };
const ENTRY: EntryHead = EntryHead {
    term: 0,
    len: 10,
    changes_members: false,
};
/// An entry that fills a message.
const LARGE_ENTRY: EntryHead = EntryHead {
    len: 16 << 20,
    ..ENTRY
};

/// Three members. Those in `slow` never sync, and those in `cut` get no messages.
struct Net {
    groups: Vec<Group>,
    slow: Vec<u64>,
    cut: Vec<u64>,
    steps: Vec<Step>,
}

impl Net {
    fn new(seed: u64) -> Self {
        let groups = (1..=3).map(|id| Group::new(id, seed * 3 + id, recovered_at(BASE)).unwrap());
        let mut net = Self {
            groups: groups.collect(),
            slow: vec![],
            cut: vec![],
            steps: vec![],
        };
        net.groups
            .iter_mut()
            .for_each(|it| it.set_may_campaign(true));
        net.settle();
        net
    }

    fn at(&mut self, id: u64) -> &mut Group {
        &mut self.groups[usize::try_from(id).unwrap() - 1]
    }

    fn sync(&mut self, id: u64) {
        if let Some(writes) = self
            .at(id)
            .take_writes()
            .filter(|_| !self.slow.contains(&id))
        {
            self.at(id).on_synced(writes.number);
        }
    }

    fn settle(&mut self) {
        (1..=3).for_each(|id| self.sync(id));
        while let Some((from, (to, message))) =
            (1..=3).find_map(|id| Some((id, self.at(id).take_message()?)))
        {
            if !self.cut.contains(&to) {
                let step = self.at(to).step(from, &message);
                self.steps.push(step);
                self.sync(to);
            }
        }
    }

    fn tick(&mut self, ticks: u32) {
        for id in (0..ticks).flat_map(|_| 1..=3) {
            self.at(id).tick();
            self.settle();
        }
    }

    /// Returns the leader, the followers, and the ticks that the election took.
    fn elect(&mut self) -> (u64, Vec<u64>, u32) {
        let ticks = (1..100).find(|_| {
            self.tick(1);
            self.groups.iter().any(Group::is_leader)
        });
        let leader = self.groups[0].leader().unwrap();
        (
            leader,
            (1..=3).filter(|id| *id != leader).collect(),
            ticks.unwrap(),
        )
    }

    fn propose(&mut self, leader: u64) {
        assert_eq!(self.at(leader).propose([ENTRY].into_iter()), 1);
        self.settle();
    }

    /// Takes the messages of `from`, and returns the last one for `to`.
    fn intercept(&mut self, from: u64, to: u64) -> Message {
        self.sync(from);
        let sent = std::iter::from_fn(|| self.at(from).take_message());
        let wanted = sent.filter_map(|(recipient, message)| (recipient == to).then_some(message));
        wanted.last().unwrap()
    }

    /// Delivers a message, and returns the response without delivering it.
    fn respond(&mut self, from: u64, to: u64, message: &Message) -> Message {
        self.at(to).step(from, message);
        self.intercept(to, from)
    }
}

fn recovered_at(base: Position) -> Recovered {
    Recovered {
        base,
        applied: base.index,
        members: Members {
            voters: [1, 2, 3].into(),
            ..Members::default()
        },
        ..Recovered::default()
    }
}

#[test]
fn a_seed_determines_the_election() {
    let outcomes: Vec<_> = (0..20).map(|seed| Net::new(seed).elect()).collect();
    assert!(
        (0..20)
            .map(|seed| Net::new(seed).elect())
            .eq(outcomes.iter().cloned())
    );
    assert!(outcomes.iter().any(|it| it.0 != outcomes[0].0));
}

#[test]
fn an_entry_commits_only_once_a_majority_has_synced_it() {
    let mut net = Net::new(1);
    let (leader, followers, _) = net.elect();
    net.slow = vec![followers[0]];
    net.propose(leader);
    assert_eq!(net.at(leader).commit(), 3);
    net.slow = followers;
    net.propose(leader);
    net.tick(30);
    assert_eq!(net.at(leader).commit(), 3);
    assert!(
        net.at(leader).is_leader(),
        "slow followers still answer heartbeats"
    );
}

#[test]
fn a_member_behind_the_compacted_log_needs_a_snapshot() {
    let mut net = Net::new(2);
    let (leader, followers, _) = net.elect();
    net.cut = vec![followers[0]];
    net.propose(leader);
    net.propose(leader);
    net.at(leader).on_applied(4);
    net.at(leader).compact(4);
    assert!(!net.steps.contains(&Step::NeedsSnapshot));
    net.cut.clear();
    net.tick(6);
    assert!(net.steps.contains(&Step::NeedsSnapshot));
    assert_eq!(net.at(followers[0]).last().index, 2);
}

#[test]
fn a_late_rejection_of_a_confirmed_entry_does_not_pause_replication() {
    let mut net = Net::new(3);
    let (leader, followers, _) = net.elect();
    let follower = followers[0];
    let [third, fourth, fifth] = [(); 3].map(|()| {
        net.at(leader).propose([LARGE_ENTRY].into_iter());
        net.intercept(leader, follower)
    });
    let late_rejection = net.respond(leader, follower, &fourth);
    let confirmation = net.respond(leader, follower, &third);
    let rejection = net.respond(leader, follower, &fifth);
    net.at(leader).step(follower, &confirmation);
    assert_eq!(net.at(leader).matched(follower), 3);
    // The leader begins to probe, and its first probe is lost.
    net.respond(follower, leader, &rejection);

    net.at(leader).step(follower, &late_rejection);
    net.settle();
    assert_eq!(net.at(leader).matched(follower), 5);
}

#[test]
fn a_member_that_lost_confirmed_entries_gets_them_again() {
    let mut net = Net::new(4);
    let (leader, followers, _) = net.elect();
    let (follower, base) = (followers[0], net.at(leader).last());
    for _ in 0..5 {
        net.at(leader).propose([LARGE_ENTRY].into_iter());
        net.settle();
    }
    assert_eq!(net.at(leader).matched(follower), 7);
    *net.at(follower) = Group::new(follower, 0, recovered_at(base)).unwrap();

    net.propose(leader);
    net.propose(leader);
    assert_eq!(net.at(leader).matched(follower), 9);
}

#[test]
fn no_message_causes_a_panic() {
    for seed in 0..300 {
        let mut random = SplitMix64::seed_from_u64(seed);
        let mut net = Net::new(seed);
        let (leader, ..) = net.elect();
        net.propose(leader);
        let mut draw = |below: u32| random.next_u32() % below;
        for _ in 0..100 {
            let mut number = || [0, 1, 2, 3, 4, 5, u32::MAX][draw(7) as usize];
            let wide = |n: u32| if n == u32::MAX { u64::MAX } else { n.into() };
            let (term, index, commit) = (number(), wide(number()), wide(number()));
            let at = Position {
                term: number(),
                index: wide(number()),
            };
            let head = EntryHead {
                term: number(),
                len: number(),
                changes_members: draw(4) == 0,
            };
            let (flag, other) = (draw(2) == 0, draw(2) == 0);
            let body = match draw(10) {
                0 => Body::Append {
                    previous: at,
                    commit,
                    entries: vec![head; draw(3) as usize],
                },
                1 => Body::Appended {
                    index,
                    commit,
                    rejection: flag.then_some(at),
                },
                2 => Body::Compacted(at),
                3 => Body::Heartbeat {
                    commit,
                    read: flag.then_some(1),
                },
                4 => Body::HeartbeatResponse {
                    commit,
                    read: flag.then_some(1),
                },
                5 => Body::RequestVote {
                    is_pre_vote: flag,
                    is_transfer: other,
                    last: at,
                    commit: at,
                },
                6 => Body::Vote {
                    is_pre_vote: flag,
                    is_granted: other,
                    commit: at,
                },
                7 => Body::TimeoutNow,
                8 => Body::ReadIndex(index.into()),
                _ => Body::ReadIndexResponse(1, index),
            };
            let to = 1 + u64::from(draw(3));
            net.at(to).step(draw(5).into(), &Message { term, body });
            net.sync(to);
            while net.at(to).take_message().is_some() {}
            net.at(to).tick();
            net.sync(to);
        }
        assert!(net.groups.iter().all(|it| it.commit() <= it.last().index));
    }
}
