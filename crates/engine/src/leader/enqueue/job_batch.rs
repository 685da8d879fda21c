//! Finds the job batch of a new message.

use std::borrow::Cow;

use tanda_model::manage::job_batches::{KEY_JOB_BATCHES_MAX, parse_name};
use tanda_model::{Content, Limit, PublishError};

use crate::leader::queue::Queue;
use crate::leader::queue::dead_letters::failed_in::FailedIn;
use crate::leader::queue::incoming::{Incoming, Origin};
use crate::record::job_batch::Joining;

/// What a message says about its batch.
pub(super) enum NamedJobBatch<'a> {
    /// The value of the queue's `batch-header`.
    Header(Cow<'a, [u8]>),
    /// A redriven job, or a dead letter that an exchange has routed to an automatic queue.
    Failed(FailedIn),
}

impl<'a> NamedJobBatch<'a> {
    #[inline(always)]
    pub(super) fn of(queue: &Queue, new: &Incoming<'a>) -> Option<Self> {
        if new.origin == Origin::Redriven || new.origin == Origin::Letter && queue.is_dead_letter()
        {
            return FailedIn::among(new.attributes).map(Self::Failed);
        }
        let name = queue.settings().batch_header.as_ref()?;
        let value = Content::new(new.form, new.content).header(name.as_bytes())?;
        (new.origin != Origin::Restored).then_some(Self::Header(value))
    }

    /// Fails if a client's message cannot join its batch. A letter runs outside any batch instead,
    /// because it would otherwise be lost or hold back other letters.
    #[inline(never)]
    pub(super) fn check(&self, queue: &Queue, new: &Incoming<'_>) -> Result<(), PublishError> {
        let (Self::Header(value), false) = (self, new.origin.is_letter()) else {
            return Ok(());
        };
        parse_name(value).ok_or(PublishError::InvalidHeader)?;
        if queue.job_batches().counts().total() >= KEY_JOB_BATCHES_MAX
            && queue.job_batches().is_full(&new.fairness_key_in(queue))
            && let Some(Joining::New(_)) = self.joining(queue, new)
        {
            return Err(PublishError::Limited(Limit::KeyJobBatches));
        }
        Ok(())
    }

    /// `None` if the message runs outside any batch.
    #[inline(never)]
    pub(super) fn joining(&self, queue: &Queue, new: &Incoming<'_>) -> Option<Joining<'_>> {
        let name = match self {
            Self::Header(value) => parse_name(value)?,
            Self::Failed(it) => {
                let returns = it.queue == FailedIn::new(queue, it.job_batch).queue;
                return returns.then_some(Joining::Redriven(it.job_batch));
            }
        };
        let key = new.fairness_key_in(queue);
        match queue.job_batches().find(&key, name) {
            Some((number, it)) if it.takes_jobs() => Some(Joining::Existing(number)),
            _ if new.origin.is_letter() && queue.job_batches().is_full(&key) => None,
            _ => Some(Joining::New(name)),
        }
    }
}

/// Whether a new message joins a batch only to be removed.
#[inline]
pub(super) fn is_blocked(queue: &Queue, joining: Option<Joining<'_>>) -> bool {
    matches!(joining, Some(Joining::Existing(it)) if queue.job_batches().is_cancelled(it))
}

/// The text for [`Limit::KeyJobBatches`].
pub(super) fn describe_limit() -> String {
    format!(
        "the fairness key has {KEY_JOB_BATCHES_MAX} unfinished job batches in the queue, which is \
         the limit; close or cancel some"
    )
}
