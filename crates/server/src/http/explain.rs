//! Adds to the engine's explanation of a queue the findings that the caller may see.

use tanda_api::explain::Explanation;
use tanda_engine::{
    ConnId, MessageId, Millis, Permission, QueueExplanation, QuotaExceeded, Resource, Subject,
    VhostId,
};

use super::{ApiState, json, principal::Principal};
use crate::explain::{self, Facts, Visibility};

/// A caller's request about a queue of `vhost`.
pub(super) struct Viewer<'a> {
    pub(super) state: &'a ApiState,
    pub(super) principal: &'a Principal,
    pub(super) vhost: &'a str,
    pub(super) vhost_id: VhostId,
}

impl Viewer<'_> {
    pub(super) fn explanation(
        &self,
        queue: &QueueExplanation,
        message: Option<MessageId>,
    ) -> Explanation {
        let now = self.state.clock.wall_now();
        let facts = Facts {
            queue,
            vhost: self.vhost,
            is_default_vhost: self.vhost == self.state.config.fila_vhost,
            alarms: *self.state.shard.alarms().borrow(),
            reached_rate: self.reached_rate(self.state.clock.now()),
            redrives: &self.state.browsing.running_redrives(self.vhost_id, now),
            now,
            visibility: self,
        };
        Explanation {
            summary: explain::summary(queue),
            findings: explain::findings(&facts, message),
            ..json::explanation(queue)
        }
    }

    fn reached_rate(&self, now: Millis) -> Option<QuotaExceeded> {
        let (subject, resource) = (Subject::Vhost(self.vhost.into()), Resource::PublishRate);
        let ledger = self.state.shard.quotas();
        let limit = ledger.table().get(&subject)?.max(resource)?;
        let used = ledger.usage(&subject, resource, now)?.used;
        // The measured rate is an estimate.
        (used >= limit - limit / 10).then_some(QuotaExceeded {
            subject,
            resource,
            limit,
            used,
        })
    }
}

impl Visibility for Viewer<'_> {
    fn can_read(&self, name: &str) -> bool {
        self.principal
            .has_permission(Permission::Consume, self.vhost, name)
    }

    fn connection_name(&self, conn: ConnId) -> Option<String> {
        let entry = self.state.registry.find(conn)?;
        let status = entry.status();
        let is_own = status.is_user && self.principal.user_name() == Some(&status.session.user);
        (is_own || self.principal.can_monitor()).then(|| entry.name.clone())
    }
}
