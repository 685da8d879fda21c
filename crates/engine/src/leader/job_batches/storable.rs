//! Checks at the close of a batch that the queue of its final job can store that job.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::job_batches::CheckFinalJob;
use tanda_model::{Content, Form, Millis, PublishError};

use crate::leader::queue::dead_letters::final_job::{content, with_tenant_header};
use crate::leader::queue::incoming::{Incoming, Origin};
use crate::leader::queue::retention::limits::PlannedLength;
use crate::leader::store::QueueStore;
use crate::record::job_batch::JobBatch;

/// Says why the queue would refuse the job even when it is empty.
pub(super) fn check(store: &QueueStore, index: QueueIndex, it: &CheckFinalJob) -> Option<String> {
    let CheckFinalJob { batch, job } = it;
    let intake = store.intake(index);
    let (queue, key) = (intake.queue, &batch.fairness_key);
    let content = content(
        &batch.queue,
        &JobBatch::new(key, &batch.name, Millis(0)),
        job,
    );
    let new = &Incoming {
        content: &with_tenant_header(queue, Content::new(Form::Amqp, &content), key),
        buffer: None,
        form: Form::Amqp,
        attributes: &[],
        key,
        weight: 0,
        is_confirmed: false,
        idempotency_key: &[],
        delay_ms: 0,
        ttl_ms: None,
        priority: 0,
        transient: false,
        parked: None,
        origin: Origin::FinalJob,
    };
    let keys = match queue.holds_publishes() {
        true => intake.keys_before_script(new).map(drop),
        false => intake.message_keys(new).map(drop),
    };
    let error =
        (keys.and_then(|()| intake.check_capacity(new, None, PlannedLength::default()))).err();
    let (settings, len) = (queue.settings(), job.payload.len() as u64);
    Some(if error == Some(PublishError::OrderingKeyMissing) {
        "it lacks a part of the queue's ordering-key; give the job that header".to_owned()
    } else if error == Some(PublishError::InvalidHeader) {
        PublishError::INVALID_HEADER.to_owned()
    } else if error == Some(PublishError::TooLarge) {
        format!("its {len} bytes exceed limits.max_message; use a smaller payload")
    } else if let Some(max) = settings.max_bytes.filter(|max| len > *max) {
        format!("its {len} bytes exceed max-length-bytes ({max}); use a smaller payload")
    } else if [settings.max_messages, settings.max_key_messages].contains(&Some(0)) {
        "the queue's length limit is 0; raise it, or choose another queue".to_owned()
    } else {
        return None;
    })
}
