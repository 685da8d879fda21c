//! Quotas.

use serde::{Deserialize, Serialize};

use crate::{Quota, Resource, Subject, TopologyError, Usage};

family! { Quotas:
    /// Changes some limits of a subject, which must exist. The reply is the quota before that.
    ChangeQuota {
        /// The virtual host, user or API key.
        subject: Subject,
        /// The new values, in order; `None` removes a limit.
        changes: Vec<(Resource, Option<i64>)>,
    } -> Result<Quota, TopologyError>;

    /// Reports quotas with the use that the engine counts.
    ListQuotas {
        /// `None` selects every subject that has a limit.
        subject: Option<Subject>,
    } -> Vec<QuotaStatus>;
}

/// A subject's limits, and its use of queues and stored bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaStatus {
    /// The virtual host, user or API key.
    pub subject: Subject,
    /// The limits.
    pub quota: Quota,
    /// See [`Resource::Queues`].
    pub queues: Usage,
    /// See [`Resource::StoredBytes`].
    pub stored_bytes: Usage,
}

impl Reply {
    pub(super) fn weight_bytes(&self) -> usize {
        match self {
            Self::ListQuotas(all) => size_of_val(all.as_slice()),
            Self::ChangeQuota(_) => 0,
        }
    }
}
