//! Weighted max-min shares while tenants become active and inactive.

use std::collections::BTreeMap;
use std::ops::Range;

/// What a tenant asks of a window. Positions in the window count the work before them.
pub(super) struct Demand {
    pub(super) weight: f64,
    /// The greatest part of the work that the tenant can use.
    pub(super) cap: f64,
    pub(super) inactive: Vec<Range<u64>>,
}

impl Demand {
    pub(super) const fn active(weight: f64, cap: f64) -> Self {
        Self {
            weight,
            cap,
            inactive: Vec::new(),
        }
    }
}

/// The part of the work that is due to an active tenant with weight 1 and no cap. It holds for a
/// span in which the same tenants are active.
pub(super) struct Levels(Vec<(Range<u64>, f64)>);

impl Levels {
    pub(super) fn new(mut demands: Vec<Demand>, total: u64) -> Self {
        demands.sort_by(|a, b| (a.cap / a.weight).total_cmp(&(b.cap / b.weight)));
        let mut changes = BTreeMap::from([(total, Vec::new())]);
        for (index, demand) in demands.iter().enumerate() {
            for position in demand.inactive.iter().flat_map(|it| [it.start, it.end]) {
                changes.entry(position).or_default().push(index);
            }
        }
        let mut states: Vec<_> = demands.iter().map(|it| (it, true)).collect();
        let mut spans = Vec::new();
        let mut start = 0;
        for (end, changed) in changes {
            spans.push((
                start..end,
                level(states.iter().filter(|it| it.1).map(|it| it.0)),
            ));
            start = end;
            for index in changed {
                if let Some((_, is_active)) = states.get_mut(index) {
                    *is_active = !*is_active;
                }
            }
        }
        Self(spans)
    }

    pub(super) fn share_of(&self, demand: &Demand) -> f64 {
        let active = self.0.iter().filter(|(span, _)| {
            let next = demand.inactive.partition_point(|it| it.end <= span.start);
            demand
                .inactive
                .get(next)
                .is_none_or(|it| it.start > span.start)
        });
        active
            .map(|(span, level)| {
                (span.end - span.start) as f64 * demand.cap.min(demand.weight * level)
            })
            .sum()
    }
}

/// Raises a common level until the parts add up to 1. The demands reach their caps in order.
fn level<'a>(demands: impl Iterator<Item = &'a Demand> + Clone) -> f64 {
    let mut weights: f64 = demands.clone().map(|it| it.weight).sum();
    let mut left = 1.0;
    let mut level = 0.0;
    for demand in demands {
        level = (demand.cap / demand.weight).min(left / weights);
        left -= level * demand.weight;
        weights -= demand.weight;
    }
    level
}
