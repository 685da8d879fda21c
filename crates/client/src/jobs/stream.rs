//! The stream of a watch, or of a continuation's results.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;

use super::JobError;

/// A [`Stream`] of reports or results, which ends after an error. Drop it to stop reading.
#[must_use = "call next() to read the stream"]
pub struct JobStream<T>(BoxStream<'static, Result<T, JobError>>);

impl<T> JobStream<T> {
    pub(super) fn new(stream: impl Stream<Item = Result<T, JobError>> + Send + 'static) -> Self {
        Self(stream.fuse().boxed())
    }

    /// Returns the next item, or `None` at the end. Dropping the future loses no item.
    pub async fn next(&mut self) -> Option<Result<T, JobError>> {
        self.0.next().await
    }
}

impl<T> Stream for JobStream<T> {
    type Item = Result<T, JobError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(cx)
    }
}

impl<T> fmt::Debug for JobStream<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobStream").finish_non_exhaustive()
    }
}
