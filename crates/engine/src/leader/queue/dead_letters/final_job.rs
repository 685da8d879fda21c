//! Builds the letter that carries the final job of a batch.

use tanda_model::content::with_header;
use tanda_model::manage::job_batches::{FINAL_JOB_HEADERS, FinalJob};
use tanda_model::schedule::FAIRNESS_HEADER;
use tanda_model::{Content, DeadLetterReason, Envelope, Form, MessageId};
use tanda_wire::amqp::{PropertyValues, ShortStr, Table, TableWriter, Value};

use crate::leader::queue::Queue;
use crate::record::job_batch::{JobBatch, JobBatchNumber};
use crate::record::orphan::Orphan;
use crate::record::{put_len, put_long};
use crate::state::queue::QueueState;

const PERSISTENT: u8 = 2;

/// The waiting final job of a batch, in the form that can outlive its queue.
pub(crate) fn final_job(queue: &QueueState, number: JobBatchNumber) -> Option<Orphan> {
    let batch = queue.job_batches().get(number)?;
    let job = batch.waiting_job()?;
    let identity = queue.identity();
    Some(Orphan {
        queue: identity.id,
        // The batch's first job has left, so no other letter has this position.
        position: number,
        vhost: identity.vhost,
        // Every leader derives the same ID for the receipt. It is no UUIDv7, so no message has it.
        id: MessageId(u128::from(batch.created_at.0) << 80 | u128::from(number)),
        form: Form::Amqp,
        priority: 0,
        reason: DeadLetterReason::Rejected,
        queue_name: identity.name.to_string(),
        exchange: job.queue.clone(),
        routing_key: Some(batch.key.to_string()),
        at_least_once: true,
        is_final_job: true,
        content: content(&identity.name, batch, job).into(),
    })
}

/// Names the tenant in the header that the queue reads, because a consumer that retries by
/// publishing the headers again must keep the tenant.
pub(crate) fn with_tenant_header(queue: &Queue, content: Content<'_>, key: &str) -> Vec<u8> {
    let name = queue.settings().fairness_key.as_deref();
    match key {
        "" => content.without_attributes().to_vec(),
        _ => with_header(content, name.unwrap_or(FAIRNESS_HEADER), key),
    }
}

pub(crate) fn content(queue: &str, batch: &JobBatch, job: &FinalJob) -> Vec<u8> {
    let mut headers = Vec::new();
    let mut table = TableWriter::new(&mut headers);
    for (name, value) in &job.headers {
        table.value(ShortStr::clip(name), &Value::text(value));
    }
    let counts = [batch.jobs.completed, batch.jobs.failed, batch.jobs.removed];
    let values = [Value::text(&batch.name)]
        .into_iter()
        .chain(counts.map(|it| Value::I64(it.cast_signed())))
        .chain([Value::text(queue)]);
    for (name, value) in FINAL_JOB_HEADERS.into_iter().zip(values) {
        table.value(ShortStr::clip(name), &value);
    }
    let content_type = job.content_type.as_deref().map(ShortStr::clip);
    encode(&job.queue, content_type, &headers, &job.payload)
}

fn encode(
    queue: &str,
    content_type: Option<ShortStr<'_>>,
    headers: &[u8],
    payload: &[u8],
) -> Vec<u8> {
    let properties = PropertyValues {
        content_type,
        headers: Table::new(headers).ok(),
        delivery_mode: Some(PERSISTENT),
        ..PropertyValues::default()
    };
    let mut out = Vec::new();
    Envelope::write_names(&mut out, &[], ShortStr::clip(queue).as_bytes());
    put_len(&mut out, properties.encoded_size());
    properties.encode(&mut out);
    put_long(&mut out, payload);
    out
}
