//! Reads the results of a continuation's parts, page by page.

use std::vec;

use futures_util::stream::try_unfold;
use serde::de::DeserializeOwned;
use tanda_api::report::{PartResult, PartResults};
use tanda_http::percent_encode;

use super::client::Backend;
use super::continuation::leased_route;
use super::values::decode_result;
use super::{JobError, JobRun, JobStream};

struct Reader {
    final_job: JobRun,
    page: vec::IntoIter<PartResult>,
    /// The index of the next result.
    index: u32,
    has_next_page: bool,
}

pub(super) fn read<R: DeserializeOwned + Send + 'static>(final_job: JobRun) -> JobStream<R> {
    let reader = Reader {
        final_job,
        page: Vec::new().into_iter(),
        index: 0,
        has_next_page: true,
    };
    JobStream::new(try_unfold(reader, |mut reader| async move {
        let subject = format!("the part {}", reader.index);
        let Some(part) = reader.next().await? else {
            return Ok(None);
        };
        let result = decode_result(
            &subject,
            part.result.as_deref(),
            part.result_error.as_deref(),
        )?;
        Ok(Some((result, reader)))
    }))
}

impl Reader {
    async fn next(&mut self) -> Result<Option<PartResult>, JobError> {
        while self.page.len() == 0 && self.has_next_page {
            let page = self.read_page().await?;
            self.page = page.results.into_iter();
            self.has_next_page = page.next.is_some();
        }
        self.index += 1;
        Ok(self.page.next())
    }

    async fn read_page(&self) -> Result<PartResults, JobError> {
        let JobRun {
            name,
            delivery,
            jobs,
            ..
        } = &self.final_job;
        let Some((batch, queue)) = delivery
            .header("x-batch")
            .zip(delivery.header("x-batch-queue"))
        else {
            return Err(JobError::Invalid(format!(
                "the job {name:?} has no parts; pass it to continue_with as the final job"
            )));
        };
        let broker = match &jobs.0.backend {
            Backend::Broker(broker) => broker,
            Backend::Fake(recorder) => return recorder.read(|it| it.part_results(delivery.id())),
        };
        let route = format!(
            "{}&batch={}&batch_queue={}&from={}",
            leased_route(delivery, "part-results"),
            percent_encode(batch),
            percent_encode(queue),
            self.index
        );
        broker.hosts.get(delivery.queue(), &route).await
    }
}
