//! The job batches of the share test. The model of the shares ignores them, so they must change no
//! tenant's share.

use tanda_model::manage::job_batches::{CancelJobBatch, CloseJobBatch, FinalJob, JobBatchRef};
use tanda_model::settings::{Changes, Setting};
use tanda_model::{AdminCall, AdminReply, AdminRequest, PublishItem, QueueRequest};

use super::backlog::Job;
use super::queue::NAME;
use crate::Canary;
use crate::job_batches::HEADER;
use crate::job_batches::requests::{Jobs, batch_ref, close};
use crate::random::Random;
use crate::settings::Operation;

/// A job that its cancellation has missed is delivered after this time, which fails the run.
const DELAY_MS: u64 = 100;
const CANCELLED_JOBS: u64 = 4;

/// The batches that accompany one publish of a tenant.
pub(super) struct Upload {
    pub(super) tenant: u16,
    /// Unique in the run.
    pub(super) number: u32,
}

impl Upload {
    /// The update of the queue, if the run has batches.
    pub(super) fn draw_settings(seed: u64, canary: Canary) -> Option<Operation> {
        let is_drawn = canary == Canary::None && Random::stream(seed, "batches").one_in(3);
        (is_drawn || canary == Canary::ResetWeights).then(|| {
            Operation::Update(Changes(vec![
                (Setting::BatchHeader, Some(HEADER.into())),
                (Setting::BatchRetention, Some(1_000_u64.into())),
            ]))
        })
    }

    pub(super) fn is_confirmed_by(reply: &AdminReply) -> bool {
        let result = CloseJobBatch::from_reply(reply.clone());
        let result = result.or_else(|| CancelJobBatch::from_reply(reply.clone()));
        matches!(result, Some(Ok(it)) if it.is_changed)
    }

    /// The header of the tenant's ordinary jobs.
    pub(super) fn header(&self) -> (&'static str, String) {
        (HEADER, self.batch("run").name)
    }

    pub(super) fn jobs_to_cancel(&self, weight: u32) -> QueueRequest {
        let template = PublishItem {
            weight,
            delay_ms: DELAY_MS,
            ..PublishItem::default()
        };
        let mut jobs = Jobs::default();
        for index in 0..CANCELLED_JOBS {
            let tag = u64::from(self.number) * CANCELLED_JOBS + index;
            jobs.add(&self.batch("cancelled"), tag, template);
        }
        jobs.into_request()
    }

    /// Ends the batches. An empty one stores `job` as its final job, at once.
    pub(super) fn end(&self, job: Job, headers: Vec<(&str, String)>) -> [AdminRequest; 3] {
        let then = FinalJob {
            queue: NAME.to_owned(),
            headers: headers
                .into_iter()
                .map(|it| (it.0.to_owned(), it.1))
                .collect(),
            payload: job.encode().to_vec().into(),
            content_type: None,
        };
        let batch = self.batch("cancelled");
        [
            CancelJobBatch { batch }.into_request(),
            close(self.batch("run"), None).into_request(),
            close(self.batch("empty"), Some(then)).into_request(),
        ]
    }

    fn batch(&self, prefix: &str) -> JobBatchRef {
        batch_ref(
            NAME,
            &self.tenant.to_string(),
            &format!("{prefix}-{}", self.number),
        )
    }
}
