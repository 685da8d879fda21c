//! Logs dead letters that are dropped or have to wait, and expired queues, at a bounded rate.

use tanda_model::stats::expired_queues::ExpiredQueues;
use tanda_model::{DeadLetterFate, DeadLetterReports, Millis};

/// Minimum time between two log writes; reports accumulate meanwhile.
const INTERVAL_MS: u64 = 10_000;

/// Rate limiter for dead-letter reports.
#[derive(Debug, Default)]
pub(super) struct DeadLetterLog {
    next_at: Millis,
}

impl DeadLetterLog {
    pub(super) const fn next_at(&self) -> Millis {
        self.next_at
    }

    #[cold]
    pub(super) fn write(&mut self, now: Millis, reports: &DeadLetterReports) {
        self.next_at = now.after_ms(INTERVAL_MS);
        log_expired(&reports.expired_queues);
        for report in reports.iter() {
            let fate = match report.fate {
                DeadLetterFate::Dropped => "were dropped",
                DeadLetterFate::Waiting => "are waiting in their queue",
            };
            tracing::warn!(
                vhost = &*report.vhost,
                queue = &*report.queue,
                count = report.count,
                "dead letters {fate}: {}",
                report.problem.advice()
            );
        }
        if reports.unlisted() > 0 {
            tracing::warn!(
                count = reports.unlisted(),
                "more queues have dropped or waiting dead letters; `tanda queue explain` shows \
                 them for one queue"
            );
        }
    }
}

fn log_expired(queues: &ExpiredQueues) {
    for queue in &queues.listed {
        tracing::warn!(
            vhost = &*queue.vhost,
            queue = &*queue.name,
            count = queue.messages,
            "an unused queue expired, and its messages were deleted; to keep such messages, raise \
             or remove the setting `expires`"
        );
    }
    if queues.unlisted_messages > 0 {
        tracing::warn!(
            count = queues.unlisted_messages,
            "more unused queues expired, and their messages were deleted"
        );
    }
}
