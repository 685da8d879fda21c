//! Keeps the leases of connected consumers that cannot follow their queue yet, because a lookup is
//! slow or the queue's previous group has no leader. The node names them to all groups.

use tanda_model::{AttachedConsumer, GroupId, GroupRequest, Millis, QueueId};

use super::links::{Links, Requester};

/// Well below the grace, less the time in which a router notices a silent leader.
const EVERY_MS: u64 = 1_000;
const REQUEST_CONSUMERS_MAX: usize = 256;

#[derive(Debug, Default)]
pub(super) struct Renewal {
    due_at: Millis,
}

impl Renewal {
    /// `following` are the consumers that are between two groups.
    pub(super) fn run<'a>(
        &mut self,
        now: Millis,
        links: &mut Links,
        following: impl Iterator<Item = &'a AttachedConsumer>,
    ) {
        if now < self.due_at {
            return;
        }
        self.due_at = now.after_ms(EVERY_MS);
        let mut consumers: Vec<_> = following.cloned().collect();
        consumers.extend(links.routers().flat_map(|it| it.1.detached_consumers()));
        for group in links.groups() {
            for some in consumers.chunks(REQUEST_CONSUMERS_MAX) {
                if links
                    .existing(group)
                    .is_some_and(|it| it.has_session() && !it.is_congested())
                {
                    links.ask(
                        now,
                        group,
                        GroupRequest::RenewGraces(some.to_vec()),
                        Requester::Renewal,
                    );
                }
            }
        }
    }

    pub(super) fn on_served(links: &mut Links, group: GroupId, queues: Vec<QueueId>) {
        if !queues.is_empty() {
            let queues = queues.into_iter().collect();
            links
                .routers()
                .filter(|it| it.0 != group)
                .for_each(|it| it.1.on_moved(&queues));
        }
    }
}
