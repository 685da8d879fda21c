//! Refuses to close a batch that would finish without one of its sender's jobs.
//!
//! A duplicate joins no batch, so its original must have completed or be in this batch.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use tanda_model::{
    Content, DepartureReason, MessageId,
    manage::{
        browse::{Filter, Peek},
        job_batches::ShowJobBatch,
        messages::{Selector, ShowOutcome},
    },
};

use super::target::Target;
use crate::http::protocol::Problem;
use crate::http::state::browse::{browse, browse_problem};

const PAGE_JOBS: usize = 1_000;

pub(super) struct Duplicates<'a> {
    pub(super) target: &'a Target<'a>,
    /// The idempotency keys of the originals that may be missing from the batch.
    pub(super) keys: BTreeMap<MessageId, String>,
}

impl Duplicates<'_> {
    /// The steps follow a job's own order, so a job that ends meanwhile is still found.
    pub(super) async fn check(mut self) -> Result<(), Problem> {
        if self.keys.is_empty() {
            return Ok(());
        }
        self.accept_pending().await?;
        let mut lost = Vec::new();
        for (id, key) in &self.keys {
            if !self.has_completed(*id, key).await? {
                lost.push(*id);
            }
        }
        let Some(id) = lost.first() else {
            return Ok(());
        };
        // A batch only counts the jobs that have left it.
        let batch = self.target.batch.clone();
        let report = self.target.state.client.ask(ShowJobBatch { batch }).await?;
        match report.is_ok_and(|it| it.jobs.failed + it.jobs.removed >= lost.len() as u64) {
            true => Ok(()),
            false => Err(self.refusal(*id)),
        }
    }

    /// Reads the tenant's jobs once, because a search for each ID would read them each time.
    async fn accept_pending(&mut self) -> Result<(), Problem> {
        let batch = &self.target.batch;
        let header = self.target.header().await?.unwrap_or_default();
        let mut position = Some(0);
        while let Some(from) = position.filter(|_| !self.keys.is_empty()) {
            let peek = Peek {
                vhost: batch.vhost,
                name: batch.queue.clone(),
                from,
                limit: PAGE_JOBS,
                filter: Filter {
                    fairness_key: Some(batch.fairness_key.clone()),
                    ..Filter::default()
                },
                payload_bytes_max: 0,
            };
            let page = browse(self.target.state, peek).await?;
            let page = page.map_err(|error| browse_problem(&batch.queue, error))?;
            for job in page.messages {
                let content = job.content.as_ref().map(|it| Content::new(job.form, it));
                let name = content.and_then(|it| it.header(header.as_bytes()));
                if self.keys.remove(&job.id).is_some()
                    && name.as_deref() != Some(batch.name.as_bytes())
                {
                    return Err(self.refusal(job.id));
                }
            }
            position = page.next;
        }
        Ok(())
    }

    async fn has_completed(&self, id: MessageId, key: &str) -> Result<bool, Problem> {
        let batch = &self.target.batch;
        let of_tenant = Selector::Keys {
            fairness_key: batch.fairness_key.clone(),
            idempotency_key: key.to_owned(),
        };
        // The queue's `dedup-key` decides which of the two it can look up.
        for selector in [of_tenant, Selector::IdempotencyKey(key.to_owned())] {
            let request = ShowOutcome {
                vhost: batch.vhost,
                name: batch.queue.clone(),
                selector,
            };
            let outcome = self.target.state.client.ask(request).await?;
            if let Some(it) = outcome.filter(|it| it.id == id) {
                use DepartureReason::{Acknowledged, DeliveredNoAck};
                let is_done = matches!(it.reason(), Some(Acknowledged | DeliveredNoAck));
                return Ok(is_done && !it.from_dead_letter_queue);
            }
        }
        Ok(false)
    }

    fn refusal(&self, id: MessageId) -> Problem {
        Problem::new(
            StatusCode::CONFLICT,
            "batch_duplicate",
            format!(
                "a job of the batch {:?} is a duplicate of the job {id}, which has not completed \
                 and is not in this batch",
                self.target.batch.name
            ),
            "the batch was not closed; send it again once that job has completed, or give the job \
             another idempotency key",
        )
    }
}
