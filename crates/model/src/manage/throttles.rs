//! The list of throttles.

use std::collections::BTreeMap;

use crate::{ThrottleLimit, ThrottleSummary};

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
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        let bytes = |it: &ThrottleSummary| size_of_val(it) + it.name.len();
        match self {
            Self::ListThrottles(throttles) => throttles.iter().map(bytes).sum(),
            Self::ReadOverriddenBuckets(buckets) => size_of_val(buckets.as_slice()),
        }
    }
}
