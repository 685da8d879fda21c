//! The groups of a connection's subscriptions.

use std::collections::{BTreeMap, VecDeque};

use tanda_model::{GroupId, SubscribeSpec};

/// How many ended subscriptions keep their pool, for deliveries that are still in flight.
const ENDED_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    live: BTreeMap<u32, Subscription>,
    /// The token and the pool of ended subscriptions, oldest first.
    ended: VecDeque<(u32, u32)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Subscription {
    /// `None` while the consumer migrates to another group.
    pub(super) group: Option<GroupId>,
    pub(super) pool: Option<u32>,
    pub(super) needs_leader: bool,
}

impl Subscriptions {
    pub(super) fn add(&mut self, token: u32, group: GroupId, spec: &SubscribeSpec) {
        let it = Subscription {
            group: Some(group),
            pool: spec.pool,
            needs_leader: spec.needs_leader,
        };
        self.live.insert(token, it);
    }

    pub(super) fn get(&self, token: u32) -> Option<Subscription> {
        self.live.get(&token).copied()
    }

    pub(super) fn set_group(&mut self, token: u32, group: Option<GroupId>) {
        self.live.entry(token).and_modify(|it| it.group = group);
    }

    pub(super) fn remove(&mut self, token: u32) {
        if let Some(pool) = self.live.remove(&token).and_then(|it| it.pool) {
            if self.ended.len() == ENDED_MAX {
                self.ended.pop_front();
            }
            self.ended.push_back((token, pool));
        }
    }

    /// The pool of a subscription, and whether the subscription has ended.
    pub(super) fn pool(&self, token: u32) -> Option<(u32, bool)> {
        match self.live.get(&token) {
            Some(it) => Some((it.pool?, false)),
            None => Some((self.ended.iter().rfind(|it| it.0 == token)?.1, true)),
        }
    }

    /// The tokens of the subscriptions in `group` that require a local leader.
    pub(super) fn bound_to(&self, group: GroupId) -> Vec<u32> {
        let bound = self
            .live
            .iter()
            .filter(|(_, it)| it.needs_leader && it.group == Some(group));
        bound.map(|(token, _)| *token).collect()
    }
}
