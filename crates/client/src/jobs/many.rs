//! Sends many jobs in windows.

use futures_util::future::join_all;

use super::{JobError, Jobs, NewJob};
use crate::Receipt;

pub(super) const WINDOW_JOBS: usize = 256;

/// Why [`Jobs::send_many`] failed, and which jobs it has stored.
#[derive(Debug, Clone, thiserror::Error)]
#[error("job {index} failed, and `results` says which jobs were stored: {source}")]
#[non_exhaustive]
pub struct SendManyError {
    /// The outcome of each job, in order. The jobs beyond its end were not sent.
    pub results: Vec<Result<Receipt, JobError>>,
    index: usize,
    source: Box<JobError>,
}

pub(super) async fn send(
    jobs: &Jobs,
    mut all: impl Iterator<Item = NewJob>,
) -> Result<Vec<Receipt>, SendManyError> {
    let mut receipts = Vec::new();
    loop {
        let window: Vec<_> = all.by_ref().take(WINDOW_JOBS).collect();
        if window.is_empty() {
            return Ok(receipts);
        }
        let results = join_all(window.into_iter().map(|it| jobs.send(it))).await;
        let mut outcomes = results.iter().enumerate();
        if let Some((offset, source)) = outcomes.find_map(|(n, it)| Some((n, it.clone().err()?))) {
            return Err(SendManyError {
                index: receipts.len() + offset,
                results: receipts.into_iter().map(Ok).chain(results).collect(),
                source: Box::new(source),
            });
        }
        receipts.extend(results.into_iter().flatten());
    }
}
