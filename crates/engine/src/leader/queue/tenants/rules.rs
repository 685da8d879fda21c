//! Decides whether a queue needs a ranking.

use tanda_model::Ordering;

use crate::leader::queue::Queue;
use crate::throttle::entry::Scope;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RankRules {
    pub(super) shares_time: bool,
    pub(super) shares_cost: bool,
    pub(super) spans_priorities: bool,
}

impl RankRules {
    /// `None` if the rings alone give each key its share.
    pub(super) fn of(queue: &Queue) -> Option<Self> {
        let rules = Self {
            shares_time: queue.settings().shares_time,
            shares_cost: queue
                .settings()
                .costs
                .as_ref()
                .is_some_and(|it| it.shares_cost),
            spans_priorities: queue.settings().prioritizes_by_key,
        };
        let is_ranked = queue
            .tenants
            .as_ref()
            .is_some_and(|it| it.ranking.is_some());
        let has_rivals = queue.keys.len() > usize::from(!is_ranked);
        (rules != Self::default() || has_rivals && disturbs_rounds(queue)).then_some(rules)
    }

    pub(super) const fn shares_deliveries(self) -> bool {
        !self.shares_time && !self.shares_cost
    }

    pub(super) const fn tier(self, priority: u8) -> u8 {
        if self.spans_priorities { 0 } else { !priority }
    }
}

/// Whether a key with a backlog can miss its turn on a ring, or have turns on several.
fn disturbs_rounds(queue: &Queue) -> bool {
    let settings = queue.settings();
    (settings.max_key_in_flight.or(settings.key_in_flight_cap)).is_some()
        || queue.tenants.as_ref().is_some_and(|it| it.has_held_back)
        || queue.lanes.has_size_classes()
        || withholds_messages(queue)
}

/// Whether a key's backlog can wait for an ordering group or for a throttle with a key.
pub(super) fn withholds_messages(queue: &Queue) -> bool {
    queue.settings().ordering != Ordering::None && !queue.is_dead_letter()
        || queue.throttled.applying().any(|it| it.1 != Scope::Queue)
}
