//! Divides a batch of letters among the groups of their targets.

use std::collections::BTreeMap;

use tanda_model::GroupId;
use tanda_model::dead_letter::letter::{Arrival, Letter};
use tanda_model::dead_letter::relay::{LetterBatch, Outcome, RouteVersion};

use super::arrivals::Arrivals;
use super::relay::Recipients;
use crate::leader::context::Cx;
use crate::leader::core::LeaderCore;
use crate::leader::dead_letter::router::LetterRouter;
use crate::leader::enqueue::Inbound;
use crate::leader::policy::Policies;
use crate::leader::routing::RouteScratch;
use crate::leader::watch::Watches;

/// Stores letters for local queues, and sorts the others by group.
#[derive(derive_more::Constructor)]
pub(crate) struct LetterBatchRouter<'a> {
    core: &'a mut LeaderCore,
    inbound: &'a mut Inbound,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
    policies: &'a mut Policies,
}

/// One group's part of a batch.
pub(crate) struct Part {
    pub(crate) arrivals: LetterBatch<Arrival>,
    pub(crate) recipients: Recipients,
}

impl LetterBatchRouter<'_> {
    /// Returns the outcomes in this engine's queues, and the parts for other groups. Both are empty
    /// if the batch must be sent again. Returns `None` if a letter has a newer route than `known`.
    pub(crate) fn route(
        &mut self,
        cx: &mut Cx<'_>,
        batch: LetterBatch<Letter>,
        known: Option<RouteVersion>,
    ) -> Option<(Vec<Outcome>, BTreeMap<GroupId, Part>)> {
        let (mut outcomes, mut parts) = (Vec::new(), BTreeMap::new());
        // A route may depend on an alternate exchange that a policy is about to set.
        let policies = &self.core.store.agenda().policies;
        if batch
            .items
            .iter()
            .any(|it| policies.is_walking_exchanges(it.vhost))
        {
            return Some((outcomes, parts));
        }
        for (letter, options) in batch.items.into_iter().zip(batch.options) {
            let mut routed = LetterRouter::new(
                &self.core.store,
                &mut self.core.consumers,
                self.routes,
                self.watches,
                known,
            )
            .route(cx, letter, options);
            if routed.has_new_route {
                return None;
            }
            let mut by_group = BTreeMap::<_, Vec<_>>::new();
            for target @ (id, _) in core::mem::take(&mut routed.arrival.queues) {
                let placement = self
                    .core
                    .store
                    .index_of(id)
                    .map(|it| self.core.store.placement(it));
                by_group
                    .entry(placement.unwrap_or_default().group(GroupId::META))
                    .or_default()
                    .push(target);
            }
            for (group, queues) in by_group {
                let part = parts.entry(group).or_insert_with(|| Part {
                    arrivals: LetterBatch::new(batch.stamp, batch.blocked.clone()),
                    recipients: Recipients::default(),
                });
                let arrival = Arrival {
                    queues,
                    ..routed.arrival.clone()
                };
                part.recipients.push(outcomes.len(), &arrival);
                part.arrivals.push(arrival, options);
            }
            outcomes.push(routed.outcome);
        }
        if let Some(own) = parts.remove(&GroupId::META) {
            let mut arrivals = Arrivals::new(self.core, self.inbound, self.policies);
            let answers = arrivals.arrive(cx, own.arrivals);
            own.recipients
                .merge(answers.into_iter().map(Some), &mut outcomes);
        }
        Some((outcomes, parts))
    }
}
