//! The list of throttles.

use crate::ThrottleSummary;

family! { Throttles:
    /// Lists the declared throttles by name.
    ListThrottles {
        /// Only names that sort after this one.
        after: Option<String>,
        /// The maximum number of throttles.
        limit: usize,
    } -> Vec<ThrottleSummary>;
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        let Self::ListThrottles(throttles) = self;
        let bytes = |it: &ThrottleSummary| size_of_val(it) + it.name.len();
        throttles.iter().map(bytes).sum()
    }
}
