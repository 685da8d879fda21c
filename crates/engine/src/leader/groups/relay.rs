//! The meta group routes the messages that leave a queue, and passes them to their targets' groups.

use std::collections::BTreeMap;

use tanda_model::call::{Address, Arrival, CallKind, Fate, Letter, Return, ReturnKind};
use tanda_model::ids::QueueIndex;

use super::Purpose;
use super::departures::fates;
use crate::leader::context::Cx;
use crate::leader::engine::Engine;
use crate::{DeadLetterProblem, GroupId, GroupReply, ReplyTo};

#[derive(Debug, Default)]
pub(super) struct Relays {
    open: BTreeMap<u64, Relay>,
    next: u64,
}

impl Relays {
    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }
}

/// A batch of letters that waits for some groups.
#[derive(Debug)]
struct Relay {
    reply: ReplyTo,
    fates: Vec<Fate>,
    groups_left: usize,
}

/// For each data group, the indexes of its letters and their arrivals.
type ArrivalsByGroup = BTreeMap<GroupId, (Vec<usize>, Vec<Arrival>)>;

impl Engine {
    pub(super) fn relay(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, letters: Vec<Letter>) {
        // A backup reads one group after another, and would miss a message that passes between.
        if cx.now < self.groups.held_until {
            return self.answer(cx, reply, relayed(Vec::new()));
        }
        let (fates, by_group) = self.route_letters(cx, letters);
        if by_group.is_empty() {
            return self.answer(cx, reply, relayed(fates));
        }
        let (number, groups_left) = (self.groups.relays.next, by_group.len());
        self.groups.relays.next += 1;
        let relay = Relay {
            reply,
            fates,
            groups_left,
        };
        self.groups.relays.open.insert(number, relay);
        for (group, (letters, arrivals)) in by_group {
            // The targets need the policies under which the source gave up the messages.
            self.share_with(cx, group);
            self.call(
                cx,
                group,
                CallKind::Arrive(arrivals),
                Purpose::Arrive(number, letters),
            );
        }
    }

    /// Stores letters in this engine's queues. Returns their fates, and what other groups need.
    pub(super) fn route_letters(
        &mut self,
        cx: &mut Cx<'_>,
        letters: Vec<Letter>,
    ) -> (Vec<Fate>, ArrivalsByGroup) {
        let mut fates = Vec::with_capacity(letters.len());
        let mut by_group = ArrivalsByGroup::new();
        for (at, letter) in letters.into_iter().enumerate() {
            // The route may depend on an alternate exchange that a policy is about to set.
            let is_routed = matches!(letter.address, Address::Exchange { .. });
            if is_routed && self.policies.is_walking_exchanges(letter.vhost) {
                fates.push(Fate::Unknown);
                continue;
            }
            let (arrival, queues, mut fate) = self.address_letter(cx, letter);
            let mut arrivals = BTreeMap::<GroupId, Arrival>::new();
            for (index, is_return) in queues {
                let group = self.placement(index).group(GroupId::META);
                let it = arrivals.entry(group).or_insert_with(|| arrival.clone());
                it.queues
                    .push((self.state.queues.at(index).identity().id, is_return));
            }
            for (group, arrival) in arrivals {
                if group.is_meta() {
                    fate = fate.max(self.arrive(cx, &arrival));
                } else {
                    let (letters, arrivals) = by_group.entry(group).or_default();
                    letters.push(at);
                    arrivals.push(arrival);
                }
            }
            fates.push(fate);
        }
        (fates, by_group)
    }

    /// The message as its targets store it, the targets, and its fate if they all do.
    fn address_letter(
        &mut self,
        cx: &mut Cx<'_>,
        letter: Letter,
    ) -> (Arrival, Vec<(QueueIndex, bool)>, Fate) {
        let is_redrive = matches!(letter.address, Address::Queue { .. });
        let (message, queues, problem) = match &letter.address {
            Address::Exchange { .. } => self.route_letter(cx, letter),
            Address::Queue { name, is_dry_run } => {
                let found = self.state.queues.find_in(letter.vhost, name);
                let problem = match found {
                    None => Some(DeadLetterProblem::NoRoute),
                    Some(it) if self.state.queues.at(it).is_dead_letter() => {
                        Some(DeadLetterProblem::Cycle)
                    }
                    Some(_) => None,
                };
                let target = found.filter(|_| problem.is_none() && !is_dry_run);
                let queues = target.map(|it| (it, false)).into_iter().collect();
                (letter.message, queues, problem)
            }
        };
        let arrival = Arrival {
            message,
            queues: Vec::new(),
            is_redrive,
        };
        (arrival, queues, problem.map_or(Fate::Stored, Fate::Failed))
    }

    pub(super) fn on_arrived(
        &mut self,
        cx: &mut Cx<'_>,
        number: u64,
        letters: &[usize],
        result: Option<ReturnKind>,
    ) {
        let Some(mut relay) = self.groups.relays.open.remove(&number) else {
            return;
        };
        for (at, fate) in letters.iter().zip(fates(result)) {
            if let Some(known) = relay.fates.get_mut(*at) {
                *known = fate.max(*known);
            }
        }
        relay.groups_left -= 1;
        if relay.groups_left == 0 {
            self.answer(cx, relay.reply, relayed(relay.fates));
        } else {
            self.groups.relays.open.insert(number, relay);
        }
    }
}

fn relayed(fates: Vec<Fate>) -> crate::AdminReply {
    GroupReply::Return(Return(ReturnKind::Relayed(fates))).into()
}
