//! Applies limits to a publisher: blocks it, or refuses its message with a text.

use tanda_model::ids::QueueIndex;

use super::key_limits::KeyLimits;
use crate::leader::context::Cx;
use crate::leader::queue::incoming::Incoming;
use crate::{ConnId, Engine, Limit, PublishBatch, PublishError, PublishResult, Reasons};

impl Engine {
    /// Whether a limit blocks the connection's publishes.
    #[must_use]
    pub fn is_blocked(&self, conn: ConnId) -> bool {
        self.blocked.has(conn)
    }

    /// Checks the memory restrictions of a message's queues. A publisher that can be blocked is
    /// blocked, and its messages in flight are accepted.
    #[inline]
    pub(crate) fn check_pressure(
        &mut self,
        cx: &mut Cx<'_>,
        batch: &PublishBatch,
        targets: &[QueueIndex],
    ) -> Result<(), PublishError> {
        if self.pressure.is_active() {
            self.apply_restrictions(cx, batch, targets)?;
        }
        Ok(())
    }

    #[cold]
    fn apply_restrictions(
        &mut self,
        cx: &mut Cx<'_>,
        batch: &PublishBatch,
        targets: &[QueueIndex],
    ) -> Result<(), PublishError> {
        let (pressure, queues) = (&self.pressure, &self.state.queues);
        for limit in targets.iter().flat_map(|it| pressure.on_queue(queues, *it)) {
            if let Some(conn) = batch.blockable {
                self.blocked
                    .block(cx, conn, limit, || pressure.describe(limit));
            }
            if batch.blockable.is_none() || pressure.is_refusing(limit) {
                return Err(PublishError::Limited(limit));
            }
        }
        Ok(())
    }

    /// Fails unless the queue's limits and quotas leave room for a message that is stored next.
    #[inline(always)]
    pub(crate) fn check_room(
        &mut self,
        index: QueueIndex,
        new: &Incoming<'_>,
    ) -> Result<(), PublishError> {
        self.intake(index).check_capacity(new)?;
        let queue = self.state.queues.at_mut(index);
        self.key_limits.check(queue, new, None)?;
        self.quotas.check_bytes(queue, new.stored_bytes(), None)
    }

    /// Adds the text for a message that a limit refused.
    #[inline]
    pub(crate) fn add_reason(&self, reasons: &mut Reasons, result: PublishResult) {
        if let PublishResult::Refused(PublishError::Limited(limit)) = result {
            reasons.add_limit(limit, || self.describe_limit(limit));
        }
    }

    /// Names the limit, its value and the current use, for a client of the limit's virtual host.
    fn describe_limit(&self, limit: Limit) -> String {
        match limit {
            Limit::QueueMemory(_) | Limit::KeyspaceMemory(_) | Limit::VhostMemory(_) => {
                self.pressure.describe(limit)
            }
            Limit::StoredBytes(account) => self.quotas.describe_stored_bytes(account),
            Limit::PublishRate => "a publish rate limit is reached".to_owned(),
            Limit::KeyLength(queue, lane) => KeyLimits::describe(&self.state.queues, queue, lane),
        }
    }
}
