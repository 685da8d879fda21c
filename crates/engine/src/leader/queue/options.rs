//! Finds the option of a send that its queue would ignore.

use tanda_model::content::due_time::DueTime;
use tanda_model::settings::{PRIORITY_HEADER, QueueType, TTL_HEADER};
use tanda_model::{Form, JobOption, KeyPart};

use super::Queue;
use super::incoming::Incoming;

#[inline]
pub(super) fn ignored_option(queue: &Queue, new: &Incoming<'_>) -> Option<JobOption> {
    let settings = queue.settings();
    // The other protocols have properties for these two, which follow RabbitMQ's rules.
    if new.form == Form::Fila {
        let reads_priority = settings.priority_header.as_deref() == Some(PRIORITY_HEADER)
            && settings.max_priority != Some(0);
        if !reads_priority && !matches!(new.number::<u8>(PRIORITY_HEADER), Ok(None | Some(0))) {
            return Some(JobOption::Priority);
        }
        let reads_ttl = settings.ttl_header.as_deref() == Some(TTL_HEADER);
        if !reads_ttl && new.number::<u64>(TTL_HEADER) != Ok(None) {
            return Some(JobOption::Ttl);
        }
    }
    if let Some(parts) = &settings.dedup_key
        && !new.idempotency_key.is_empty()
        && !parts.iter().any(KeyPart::is_idempotency_key)
        && !is_of_fila(queue)
    {
        return Some(JobOption::IdempotencyKey);
    }
    (new.due_time_in(queue) == DueTime::Invalid).then_some(JobOption::DueTime)
}

/// Whether the queue may be from Fila's `CreateQueue`, where `dedup_key` overrides a job's key.
pub(super) fn is_of_fila(queue: &Queue) -> bool {
    let definition = queue.definition();
    definition.queue_type == QueueType::Fila && !definition.separates_tenants()
}
