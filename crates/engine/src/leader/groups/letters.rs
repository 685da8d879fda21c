//! Finds the queues and groups of the messages that leave a queue.

use std::collections::BTreeMap;

use tanda_model::call::{Address, Arrival, Fate, Letter};
use tanda_model::ids::QueueIndex;

use super::arrivals::Arrivals;
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::dead_letter::address::DeadLetterRouter;
use crate::leader::enqueue::Inbound;
use crate::leader::policy::Policies;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::leader::watch::Watches;
use crate::throttle::registry::Throttles;
use crate::{DeadLetterProblem, GroupId};

/// Stores letters for local queues, and sorts the others by group.
pub(crate) struct LetterRouter<'a> {
    pub(crate) store: &'a mut QueueStore,
    pub(crate) consumers: &'a mut Consumers,
    pub(crate) throttles: &'a mut Throttles,
    pub(crate) inbound: &'a mut Inbound,
    pub(crate) routes: &'a mut RouteScratch,
    pub(crate) watches: &'a mut Watches,
    pub(crate) policies: &'a mut Policies,
}

impl LetterRouter<'_> {
    /// Stores letters in this engine's queues. Returns their fates, and what other groups need.
    pub(crate) fn route_letters(
        &mut self,
        cx: &mut Cx<'_>,
        letters: Vec<Letter>,
    ) -> (Vec<Fate>, ArrivalsByGroup) {
        let mut fates = Vec::with_capacity(letters.len());
        let mut by_group = ArrivalsByGroup::new();
        for (at, letter) in letters.into_iter().enumerate() {
            // The route may depend on an alternate exchange that a policy is about to set.
            let is_routed = matches!(letter.address, Address::Exchange { .. });
            if is_routed
                && self
                    .store
                    .agenda
                    .policies
                    .is_walking_exchanges(letter.vhost)
            {
                fates.push(Fate::Unknown);
                continue;
            }
            let (arrival, queues, mut fate) = self.address_letter(cx, letter);
            let mut arrivals = BTreeMap::<GroupId, Arrival>::new();
            for (index, is_return) in queues {
                let group = self.store.placement(index).group(GroupId::META);
                let it = arrivals.entry(group).or_insert_with(|| arrival.clone());
                it.queues
                    .push((self.store.queue(index).identity().id, is_return));
            }
            for (group, arrival) in arrivals {
                if group.is_meta() {
                    fate = fate.max(self.arrivals().arrive(cx, &arrival));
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
            Address::Exchange { .. } => self.dead_letter_router().route_letter(cx, letter),
            Address::Queue { name, is_dry_run } => {
                let found = self.store.find_in(letter.vhost, name);
                let problem = match found {
                    None => Some(DeadLetterProblem::NoRoute),
                    Some(it) if self.store.queue(it).is_dead_letter() => {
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

    fn arrivals(&mut self) -> Arrivals<'_> {
        Arrivals::new(
            self.store,
            self.consumers,
            self.throttles,
            self.inbound,
            self.policies,
        )
    }

    fn dead_letter_router(&mut self) -> DeadLetterRouter<'_> {
        DeadLetterRouter::new(
            self.store,
            self.consumers,
            self.inbound,
            self.routes,
            self.watches,
        )
    }
}

/// For each data group, the indexes of its letters and their arrivals.
type ArrivalsByGroup = BTreeMap<GroupId, (Vec<usize>, Vec<Arrival>)>;
