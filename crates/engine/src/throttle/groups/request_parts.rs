//! Describes a data group's throttles and buckets in its requests for tokens.

use std::collections::BTreeSet;

use bytes::Bytes;
use tanda_model::ThrottleSpec;
use tanda_model::cluster::throttle::{Ask, HistoryCursor, ThrottleId};

use crate::throttle::entry::{Ownership, Throttle};
use crate::throttle::registry::Throttles;

pub(crate) struct RequestParts<'a>(pub(super) &'a Throttles);

impl RequestParts<'_> {
    pub(crate) fn cursors(&self, buckets: &[u32]) -> Vec<(ThrottleId, HistoryCursor)> {
        let throttles: BTreeSet<_> = buckets
            .iter()
            .map(|at| self.0.buckets.at(*at).throttle)
            .collect();
        let cursors = throttles.into_iter().filter_map(|at| {
            let it = self.0.at(at)?;
            let Ownership::Receiving(cursor) = it.ownership else {
                return None;
            };
            Some((it.id(), cursor))
        });
        cursors.collect()
    }

    pub(crate) fn declarations(&self) -> Vec<ThrottleSpec> {
        let declared = self.0.iter().filter(|(_, it)| it.subscribers > 0);
        let specs = declared.map(|(_, it)| ThrottleSpec {
            name: it.name.to_string(),
            limits: it.rules.limits().to_vec(),
            key: it.marked_key(),
            missing: it.rules.missing(),
            counts: it.counts,
        });
        specs.collect()
    }

    pub(crate) fn ask(&self, bucket: u32, tokens: u32) -> Ask {
        let (it, throttle) = (self.0.buckets.at(bucket), self.0.of_bucket(bucket));
        Ask {
            name: throttle.map(|it| it.name.to_string()).unwrap_or_default(),
            key: throttle.map(Throttle::marked_key).unwrap_or_default(),
            shared: it.shared,
            values: Bytes::copy_from_slice(&it.values),
            tokens,
        }
    }
}
