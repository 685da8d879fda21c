//! Ever-new job batches, which the broker must forget after their retention.

use tanda_model::manage::job_batches::{CancelJobBatch, FinalJob};
use tanda_model::settings::{Changes, Setting};
use tanda_model::{AdminRequest, PublishItem, VhostId};

use super::queue::Queue;
use super::{DAY_MS, PERIOD_DAYS};
use crate::Canary;
use crate::failure::{Check, ensure};
use crate::faultless::Client;
use crate::invariants::protocol;
use crate::job_batches::HEADER;
use crate::job_batches::requests::{Jobs, batch_ref, close};
use crate::settings::Operation;

const QUEUE: &str = "batched";
const DAILY_BATCHES: u64 = 150;
/// Shorter than the rest before a comparison.
const RETENTION_MS: u64 = 3_000;

pub(super) fn create_queue(client: &mut Client<'_>, canary: Canary) -> Check {
    let retention_ms = match canary == Canary::KeptBatches {
        true => PERIOD_DAYS * DAY_MS,
        false => RETENTION_MS,
    };
    let settings = Changes(vec![
        (Setting::QueueType, Some("fila".into())),
        (Setting::BatchHeader, Some(HEADER.into())),
        (Setting::BatchRetention, Some(retention_ms.into())),
        (Setting::DedupWindow, Some(RETENTION_MS.into())),
        (Setting::ResultRetention, Some(RETENTION_MS.into())),
    ]);
    client.apply(QUEUE, &Operation::Define(settings.values()))
}

/// A third of the batches finish, a third are cancelled, and the others stay open. Long names and
/// payloads let a leak exceed the allowance.
pub(super) fn use_new_names(client: &mut Client<'_>, day: u64) -> Check {
    let numbers = day * DAILY_BATCHES..(day + 1) * DAILY_BATCHES;
    let batch = |number| batch_ref(QUEUE, &format!("{number:0250}"), &format!("{number:0250}"));
    let mut jobs = Jobs::default();
    for number in numbers.clone() {
        jobs.add(&batch(number), number, PublishItem::default());
    }
    client.send(jobs.into_request())?;
    let then = FinalJob {
        queue: Queue::Plain.name(),
        payload: vec![b'x'; 2_000].into(),
        ..FinalJob::default()
    };
    for number in numbers {
        let batch = batch(number);
        let reply = match number % 3 {
            0 => client.call(close(batch, Some(then.clone())))?,
            1 => client.call(CancelJobBatch { batch })?,
            _ => continue,
        };
        let has_job = reply.as_ref().is_ok_and(|it| it.batch.jobs.total() == 1);
        ensure(has_job, protocol::NAME, || {
            format!("a batch of one job is {reply:?}")
        })?;
    }
    client.ask(AdminRequest::PurgeQueue {
        vhost: VhostId::DEFAULT,
        name: QUEUE.to_owned(),
    })?;
    client.pass(100)
}
