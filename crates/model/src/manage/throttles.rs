//! The list of throttles.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    KeyPart, ThrottleLimit, ThrottleNotFound, ThrottleStats, ThrottleSummary, ThrottleUnit,
};

family! { Throttles:
    /// Lists the declared throttles by name.
    ListThrottles {
        /// Only names that sort after this one.
        after: Option<String>,
        /// The maximum number of throttles.
        limit: usize,
    } -> Vec<ThrottleSummary>;

    /// For each bucket that has an override, reads the limits in effect and the amounts in their
    /// windows. Other buckets get an empty map.
    ReadOverriddenBuckets {
        /// The qualified name.
        throttle: String,
        /// The values of each bucket.
        buckets: Vec<Vec<String>>,
    } -> Vec<BTreeMap<ThrottleLimit, u64>>;

    /// Like [`crate::AdminRequest::ThrottleStats`], for one of several throttles with a name.
    ShowThrottleVariant {
        /// As in that request.
        name: String,
        /// Selects the throttle.
        variant: Variant,
        /// The most buckets to report.
        top_buckets: u32,
    } -> Result<ThrottleStats, ThrottleNotFound>;
}

/// What tells the throttles of one name apart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Variant {
    /// The key as text, such as `header:account,fairness-key`; empty for none.
    pub key: String,
    /// The unit.
    pub counts: ThrottleUnit,
}

impl Variant {
    /// Whether a throttle with this key and unit is meant.
    #[must_use]
    pub fn is(&self, key: &[KeyPart], counts: ThrottleUnit) -> bool {
        let parts = Vec::from_iter(key.iter().map(KeyPart::to_string));
        self.counts == counts && self.key == parts.join(",")
    }
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        let bytes = |it: &ThrottleSummary| size_of_val(it) + it.name.len();
        match self {
            Self::ListThrottles(throttles) => throttles.iter().map(bytes).sum(),
            Self::ReadOverriddenBuckets(buckets) => size_of_val(buckets.as_slice()),
            Self::ShowThrottleVariant(stats) => {
                (stats.as_ref()).map_or(0, |it| size_of_val(it.buckets.as_slice()))
            }
        }
    }
}
