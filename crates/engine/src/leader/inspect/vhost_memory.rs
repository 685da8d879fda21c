//! Reports what fills the memory of the virtual hosts that have reached a bound.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::manage::monitor::Slice;
use tanda_model::{StateKind, VhostId};

use super::sampler::SLICE_BUDGET;
use crate::leader::queue::Queue;
use crate::leader::store::QueueStore;

pub(super) fn slice(store: &QueueStore, from: u32) -> Slice<Vec<(VhostId, StateKind, u64)>> {
    let restrictions = store.pressure().restricted.values();
    let restricted =
        restrictions.filter_map(|it| store.topology().find_vhost(&it.restriction.vhost));
    let all = store.topology().vhosts().keys().copied();
    let full = all.filter(|it| store.lasting(*it).is_nearly_full(None));
    let vhosts = BTreeSet::from_iter(restricted.chain(full));
    let mut sums = BTreeMap::new();
    let mut add = |vhost, (kind, bytes): (StateKind, usize)| {
        *sums.entry((vhost, kind)).or_default() += bytes as u64;
    };
    // A data group has only copies of these.
    for &vhost in vhosts
        .iter()
        .filter(|_| from == 0 && !store.is_data_group())
    {
        let keys = store.state().keyspaces.memory_bytes_of(vhost);
        let parts = store.lasting(vhost).catalog();
        parts
            .chain([(StateKind::Keyspace, keys)])
            .for_each(|it| add(vhost, it));
    }
    let mut indexes = from..store.queues().end();
    let queues = indexes.by_ref().take(SLICE_BUDGET);
    for queue in queues.filter_map(|it| store.queues().get(it)) {
        let vhost = queue.identity().vhost;
        if vhosts.contains(&vhost)
            || queue.schedules.is_some() && store.lasting(vhost).is_nearly_full(Some(queue))
        {
            parts(queue).for_each(|it| add(vhost, it));
        }
    }
    let part = sums
        .into_iter()
        .map(|((vhost, kind), bytes)| (vhost, kind, bytes));
    Slice {
        part: part.collect(),
        next: indexes.next(),
    }
}

fn parts(queue: &Queue) -> impl Iterator<Item = (StateKind, usize)> {
    let schedules = queue.schedules.as_ref().map_or(0, |it| it.memory_bytes());
    let limits = queue.controls.as_ref().map_or(0, |it| it.memory_bytes());
    let named = [
        (StateKind::DedupKeys, queue.dedup.memory_bytes()),
        (StateKind::JobBatches, queue.job_batches().memory_bytes()),
        (StateKind::Schedules, schedules),
        (StateKind::TenantLimits, limits),
    ];
    let reports = (queue.reports.as_ref()).map(|it| (StateKind::Reports, it.memory_bytes()));
    let named = named.into_iter().chain(reports);
    let rest = (queue.memory_counted).saturating_sub(named.clone().map(|it| it.1).sum());
    let kind = match queue.messages() {
        0 => StateKind::EmptyQueues,
        _ => StateKind::Messages,
    };
    named.chain([(kind, rest)])
}
