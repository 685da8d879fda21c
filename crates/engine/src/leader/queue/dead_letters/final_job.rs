//! Builds the letter that carries the final job of a batch.

use tanda_model::manage::job_batches::{FINAL_JOB_HEADERS, FinalJob};
use tanda_model::{DeadLetterReason, Envelope, Form, MessageId};
use tanda_wire::amqp::{PropertyValues, ShortStr, Table, TableWriter, Value};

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
        content: content(batch, job).into(),
    })
}

fn content(batch: &JobBatch, job: &FinalJob) -> Vec<u8> {
    let mut headers = Vec::new();
    let mut table = TableWriter::new(&mut headers);
    for (name, value) in &job.headers {
        table.value(ShortStr::clip(name), &Value::text(value));
    }
    let counts = [batch.jobs.completed, batch.jobs.failed, batch.jobs.removed];
    let values = [Value::text(&batch.name)]
        .into_iter()
        .chain(counts.map(|it| Value::I64(it.cast_signed())));
    for (name, value) in FINAL_JOB_HEADERS.into_iter().zip(values) {
        table.value(ShortStr::clip(name), &value);
    }
    let properties = PropertyValues {
        content_type: job.content_type.as_deref().map(ShortStr::clip),
        headers: Table::new(&headers).ok(),
        delivery_mode: Some(PERSISTENT),
        ..PropertyValues::default()
    };
    let mut out = Vec::new();
    Envelope::write_names(&mut out, &[], ShortStr::clip(&job.queue).as_bytes());
    put_len(&mut out, properties.encoded_size());
    properties.encode(&mut out);
    put_long(&mut out, &job.payload);
    out
}
