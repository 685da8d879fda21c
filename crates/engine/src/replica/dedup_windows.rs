//! How long a follower keeps the deduplication keys of a queue before cluster version 4, from
//! which on the leader logs their expiry.
//!
//! Only a leader works out which policy applies. A follower takes the longest window among those
//! whose pattern matches, so that it has every key that it may need as the next leader.

use std::collections::BTreeMap;

use tanda_model::VhostId;
use tanda_model::manage::policy::PolicyEntry;
use tanda_model::parameter::definition::Definition;
use tanda_model::parameter::pattern::Pattern;
use tanda_model::settings::Setting;

use crate::state::parameters::Parameters;
use crate::state::queue::QueueState;

/// The steps of a sweep that one match costs.
const MATCH_STEPS: usize = 16;

/// The policies with a window, compiled on demand.
#[derive(Debug, Default)]
pub(super) struct DedupWindows(BTreeMap<VhostId, Vec<(Pattern, u64)>>);

impl DedupWindows {
    /// Call when the parameters of a virtual host change.
    pub(super) fn forget(&mut self, vhost: VhostId) {
        self.0.remove(&vhost);
    }

    /// Adds the cost of the matches to `steps`.
    pub(super) fn longest_ms(
        &mut self,
        parameters: &Parameters,
        queue: &QueueState,
        steps: &mut usize,
    ) -> u64 {
        let (vhost, name) = (queue.identity().vhost, &queue.identity().name);
        let compile = |it: PolicyEntry| {
            let ms = window_ms(&it)?;
            Some((Pattern::new(&it.policy.pattern).ok()?, ms))
        };
        let policies = self
            .0
            .entry(vhost)
            .or_insert_with(|| parameters.policies_of(vhost).filter_map(compile).collect());
        *steps += policies.len() * MATCH_STEPS;
        let matching = policies.iter().filter(|it| it.0.matches(name));
        matching.fold(queue.own_settings().dedup_window_ms, |ms, it| ms.max(it.1))
    }
}

pub(super) fn window_ms(it: &PolicyEntry) -> Option<u64> {
    let definition = Definition::parse(&it.policy.definition, it.kind).ok()?;
    let window = definition.values.get(Setting::DedupWindow)?;
    window.as_integer()?.try_into().ok()
}
