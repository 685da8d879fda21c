//! Finds the virtual hosts whose share of memory is filled by something other than messages. The
//! health status covers the others.

use std::{cmp::Reverse, collections::BTreeMap};

use tanda_model::{Millis, StateKind, VhostId, manage::work::SampleVhostMemory};

use crate::collections;
use crate::http::{monitor::Monitor, queries::scan::QueueScan};

#[derive(Debug)]
pub(crate) struct FullVhost {
    pub(crate) since: Millis,
    /// The bytes of each kind, largest first.
    pub(crate) parts: Vec<(StateKind, u64)>,
}

impl FullVhost {
    /// `None` if the broker does not answer.
    pub(super) async fn of_all(monitor: &Monitor) -> Option<BTreeMap<VhostId, Self>> {
        let mut scan = QueueScan::begin(&monitor.deps.client).await;
        let found = scan.list(|from| SampleVhostMemory { from });
        let mut sums = BTreeMap::<_, BTreeMap<_, u64>>::new();
        for (vhost, kind, bytes) in found.await.ok()? {
            *sums.entry(vhost).or_default().entry(kind).or_default() += bytes;
        }
        let (previous, mut all) = (monitor.attention.snapshot(), BTreeMap::new());
        for (vhost, parts) in sums {
            let mut parts = Vec::from_iter(parts);
            collections::sort_by_key(&mut parts, |it| Reverse(it.1));
            if parts.first().is_some_and(|it| it.0 != StateKind::Messages) {
                let since = previous.full_vhosts.get(&vhost).map(|it| it.since);
                let since = since.unwrap_or_else(|| monitor.deps.clock.now());
                all.insert(vhost, Self { since, parts });
            }
        }
        Some(all)
    }
}
