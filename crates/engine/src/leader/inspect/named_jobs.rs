//! Finds a named job by the idempotency key that the application has passed.
//!
//! An SDK prefixes that key with the job's name and tenant, and a queue keeps only a hash of the
//! result. So the search tries each name that it knows.

use std::collections::BTreeSet;

use tanda_model::Millis;
use tanda_model::manage::tenant::{KeyMatch, NamedJob};
use tanda_model::manage::work::SampleNamedJobs;

use super::key_lookup::KeyLookup;
use crate::leader::core::LeaderCore;
use crate::leader::inspect::activity::job_types::JobTypes;
use crate::leader::queue::Queue;

/// The cost of a lookup with a short key, in the units of a slice's budget.
const LOOKUP_COST: usize = 4;

pub(super) fn find(
    core: &LeaderCore,
    queue: &Queue,
    now: Millis,
    request: &SampleNamedJobs,
    spent: &mut usize,
) -> Option<Vec<NamedJob>> {
    let identity = queue.identity();
    let is_wanted = request.scope.includes(identity.vhost, &identity.name);
    let index = is_wanted.then(|| core.index_of(identity.id))??;
    let owner = core.queue(core.queues().dedup_owner(index));
    if !queue.placement().is_here() || owner.definition().exclusive {
        return None;
    }
    let counted = JobTypes::of(owner).into_iter().flat_map(JobTypes::names);
    let names: BTreeSet<_> = counted
        .chain(request.names.iter().map(String::as_str))
        .collect();
    let lookup = KeyLookup::new(core, index, now);
    let SampleNamedJobs {
        key: tenant,
        idempotency_key: own,
        ..
    } = request;
    let jobs = names.into_iter().filter_map(|name| {
        let stored_key = format!("{}:{name}:{}:{tenant}:{own}", name.len(), tenant.len());
        *spent += LOOKUP_COST + stored_key.len() / 256;
        let found = lookup.match_of(tenant, &stored_key);
        matches!(found, KeyMatch::ByIdempotencyKey | KeyMatch::ByBothKeys).then(|| NamedJob {
            queue: identity.name.clone(),
            stored_key,
            found,
        })
    });
    Some(jobs.collect::<Vec<_>>()).filter(|it| !it.is_empty())
}
