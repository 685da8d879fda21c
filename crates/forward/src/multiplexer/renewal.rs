//! Renews the grace periods of consumers that cannot migrate to their queue's new group yet,
//! because a lookup is slow or the previous group has no leader. The new group is unknown, so the
//! node sends the renewal to all groups.

use tanda_model::{AttachedConsumer, GroupId, GroupRequest, Millis, QueueId};

use super::forwarders::{Forwarders, Requester};

/// Well below the grace period minus the time that a forwarder needs to detect a silent leader.
const EVERY_MS: u64 = 1_000;
const REQUEST_CONSUMERS_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Renewal {
    due_at: Millis,
}

impl Renewal {
    /// `migrating` are the consumers that one group has released and the next has not adopted.
    pub(super) fn run<'a>(
        &mut self,
        now: Millis,
        forwarders: &mut Forwarders,
        migrating: impl Iterator<Item = &'a AttachedConsumer>,
    ) {
        if now < self.due_at {
            return;
        }
        self.due_at = now.after_ms(EVERY_MS);
        let mut consumers: Vec<_> = migrating.cloned().collect();
        consumers.extend(
            forwarders
                .iter_mut()
                .flat_map(|it| it.1.detached_consumers()),
        );
        for group in forwarders.groups() {
            for some in consumers.chunks(REQUEST_CONSUMERS_MAX) {
                if forwarders
                    .existing(group)
                    .is_some_and(|it| it.has_session() && !it.is_congested())
                {
                    forwarders.ask(
                        now,
                        group,
                        GroupRequest::RenewGraces(some.to_vec()),
                        Requester::Renewal,
                    );
                }
            }
        }
    }

    pub(super) fn on_served(forwarders: &mut Forwarders, group: GroupId, queues: Vec<QueueId>) {
        if !queues.is_empty() {
            let queues = queues.into_iter().collect();
            forwarders
                .iter_mut()
                .filter(|it| it.0 != group)
                .for_each(|it| it.1.on_moved(&queues));
        }
    }
}
