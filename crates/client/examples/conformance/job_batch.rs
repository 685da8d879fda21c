//! The commands for job batches.

use serde_json::{Value, json};
use tanda_client::management::{
    CloseJobBatchOptions, FinalJob, JobBatch, JobBatchFilter, JobBatchId, Management,
};

use crate::arguments::{Arguments, With};
use crate::failure::{Failure, Reply};
use crate::fila;

pub(crate) async fn execute(
    manager: &Management,
    clients: &fila::Clients,
    op: &str,
    command: Arguments<'_>,
) -> Reply {
    let queue = command.text("queue");
    let key = command.optional_text("fairness_key");
    let id = JobBatchId::new(queue, command.text("name")).with(key, JobBatchId::fairness_key);
    let then = command
        .0
        .get("then")
        .map(Arguments)
        .map(final_job)
        .transpose()?;
    let batch = match op {
        "send_job_batch" => {
            let producer = clients.client(command)?.producer();
            let messages: Result<_, _> = command.list("messages").map(fila::message).collect();
            manager
                .send_job_batch(&producer, &id, messages?, then)
                .await?
        }
        "close_job_batch" => {
            let options = CloseJobBatchOptions::default()
                .with(then, CloseJobBatchOptions::then)
                .when(
                    command.flag("allow_empty"),
                    CloseJobBatchOptions::allow_empty,
                );
            manager.close_job_batch(&id, options).await?
        }
        "job_batch" => manager.job_batch(&id).await?,
        "cancel_job_batch" if command.flag("block") => manager.block_job_batch(&id).await?,
        "cancel_job_batch" => manager.cancel_job_batch(&id).await?,
        "job_batches" => {
            let filter = JobBatchFilter::default()
                .with(key, JobBatchFilter::fairness_key)
                .with(command.optional_text("state"), JobBatchFilter::state);
            let found = manager.job_batches(queue, filter).await?;
            return Ok(json!({ "batches": found.iter().map(progress).collect::<Value>() }));
        }
        _ => return Err(Failure::unsupported(op)),
    };
    Ok(progress(&batch))
}

fn final_job(fields: Arguments<'_>) -> Result<FinalJob, Failure> {
    let job = FinalJob::to(fields.text("queue"))
        .payload(fields.bytes("payload")?)
        .when(fields.flag("always"), FinalJob::always)
        .with(fields.optional_text("content_type"), FinalJob::content_type);
    let headers = fields.get("headers").0.as_object().into_iter().flatten();
    Ok(headers.fold(job, |job, (name, value)| {
        job.header(name, value.as_str().unwrap_or_default())
    }))
}

pub(crate) fn progress(batch: &JobBatch) -> Value {
    json!({
        "name": batch.name,
        "fairness_key": batch.fairness_key,
        "state": batch.state,
        "total": batch.total,
        "pending": batch.pending,
        "completed": batch.completed,
        "failed": batch.failed,
        "removed": batch.removed,
        "created_at_ms": batch.created_at_ms,
        "final_job": batch.final_job.as_ref().map(|it| json!({
            "queue": it.queue,
            "state": it.state,
            "error": it.error,
        })),
        "changed": batch.changed,
    })
}
