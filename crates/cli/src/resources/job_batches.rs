//! The routes of a queue's job batches.

use std::time::Duration;

use hyper::Method;
use serde_json::Value;
use tanda_api::job_batch::{JobBatch, JobBatchChange, JobBatchPage, JobBatchState};

use crate::{
    connect::{HttpClient, decode, segment},
    failure::Failure,
};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) struct JobBatches<'a> {
    pub(crate) api: &'a HttpClient,
    pub(crate) queue_path: String,
    /// `None` lists all keys, and otherwise selects the jobs without a key.
    pub(crate) fairness_key: Option<&'a str>,
}

impl JobBatches<'_> {
    /// Reads all pages, and visits each batch with its JSON object.
    pub(crate) async fn list(
        &self,
        state: Option<&str>,
        mut visit: impl FnMut(JobBatch, &Value),
    ) -> Result<(), Failure> {
        let key = parameter("fairness_key", self.fairness_key);
        let state = parameter("state", state);
        let first = format!("{}/batches?limit=1000{key}{state}", self.queue_path);
        let mut next = Some(first.clone());
        while let Some(path) = next {
            let response = self.api.read(&path).await?;
            let page: JobBatchPage = decode(&response)?;
            let objects = response.get("batches").and_then(Value::as_array);
            for (object, batch) in objects.into_iter().flatten().zip(page.batches) {
                visit(batch, object);
            }
            next = (page.next_cursor).map(|it| first.clone() + &parameter("cursor", Some(&it)));
        }
        Ok(())
    }

    pub(crate) async fn show(&self, name: &str) -> Result<Value, Failure> {
        let path = self.path(name, "");
        self.api.read(&path).await
    }

    pub(crate) async fn close(&self, name: &str, body: &Value) -> Result<Value, Failure> {
        let path = self.path(name, "/close");
        self.api.ask(&path, body).await
    }

    /// Cancels a batch, and waits until its jobs have left. `None` if the batch has finished.
    pub(crate) async fn cancel(&self, name: &str) -> Result<Option<JobBatchChange>, Failure> {
        self.cancel_with(name, "").await
    }

    /// Like [`Self::cancel`], and the broker also removes later jobs of that name.
    pub(crate) async fn block(&self, name: &str) -> Result<Option<JobBatchChange>, Failure> {
        self.cancel_with(name, "&block=true").await
    }

    async fn cancel_with(
        &self,
        name: &str,
        query: &str,
    ) -> Result<Option<JobBatchChange>, Failure> {
        let path = self.path(name, "/cancel") + query;
        let call = self
            .api
            .call_unless("batch_finished", Method::POST, &path, None);
        let Some(response) = call.await? else {
            return Ok(None);
        };
        let mut change: JobBatchChange = decode(&response)?;
        while change.batch.pending > 0 {
            tokio::time::sleep(POLL_INTERVAL).await;
            let batch: JobBatch = match self.show(name).await {
                Err(Failure::NotFound(_)) => break,
                response => decode(&response?)?,
            };
            if batch.state != JobBatchState::Cancelled {
                // A new batch has the name.
                break;
            }
            change.batch = batch;
        }
        Ok(Some(change))
    }

    fn path(&self, name: &str, action: &str) -> String {
        let key = segment(self.fairness_key.unwrap_or(""));
        let name = segment(name);
        format!(
            "{}/batches/{name}{action}?fairness_key={key}",
            self.queue_path
        )
    }
}

fn parameter(name: &str, value: Option<&str>) -> String {
    value.map_or_else(String::new, |it| format!("&{name}={}", segment(it)))
}
