//! The texts of the limits that refuse a message.

use crate::{Engine, Limit, PublishError, PublishResult, Reasons};

impl Engine {
    /// Adds the text for a message that a limit refused.
    #[inline]
    pub(crate) fn add_reason(&self, reasons: &mut Reasons, result: PublishResult) {
        if let PublishResult::Refused(PublishError::Limited(limit)) = result {
            reasons.add_limit(limit, || self.describe_limit(limit));
        }
    }

    /// Names the limit, its value and the current use, for a client of the limit's virtual host.
    pub(crate) fn describe_limit(&self, limit: Limit) -> String {
        match limit {
            Limit::QueueMemory(_) | Limit::VhostMemory(_) => "low on memory".to_owned(),
        }
    }
}
