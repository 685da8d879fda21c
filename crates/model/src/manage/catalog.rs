//! Lists that span virtual hosts, one bounded slice per request.

use std::sync::Arc;

use super::monitor::Slice;
use super::policy::PolicyEntry;
use crate::settings::QueueDefinition;
use crate::{GroupId, QueueCounts, VhostId};

family! { Catalog:
    /// Lists the policies of both kinds. All policies of one virtual host are in the same slice.
    SlicePolicies {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(VhostId, PolicyEntry)>>;
    /// Lists the group of every queue. Only the meta group answers.
    SliceHomes {
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(VhostId, NamedQueue<GroupId>)>>;
    /// Lists the own settings of the queues that each group serves. A queue that moves during the
    /// list may be absent, or appear twice.
    SliceDefinitions {
        /// `None` selects every virtual host.
        vhost: Option<VhostId>,
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(VhostId, NamedQueue<QueueDefinition>)>>;
    /// Like [`SliceDefinitions`], for the counts of the queues.
    SliceCounts {
        /// `None` selects every virtual host.
        vhost: Option<VhostId>,
        /// 0, or the `next` of the previous slice.
        from: u32,
    } -> Slice<Vec<(VhostId, NamedQueue<QueueCounts>)>>;
}

/// A queue's name, with what a list reports of the queue.
pub type NamedQueue<T> = (Arc<str>, T);

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match self {
            Self::SlicePolicies(slice) => slice.part.iter().map(|it| it.1.weight_bytes()).sum(),
            Self::SliceHomes(slice) => size_of_val(slice.part.as_slice()),
            Self::SliceCounts(slice) => size_of_val(slice.part.as_slice()),
            // Scripts and arguments are shared with the queue.
            Self::SliceDefinitions(slice) => size_of_val(slice.part.as_slice()),
        }
    }
}
