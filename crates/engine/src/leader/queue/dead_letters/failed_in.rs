//! The attribute by which a redriven message finds the job batch in which it has failed.

use tanda_model::content::claims::FAILED_IN;
use tanda_model::content::fila::Pairs;
use tanda_model::content::put_attributes;
use tanda_model::{Content, QueueId};

use crate::record::job_batch::JobBatchNumber;
use crate::record::queue::Role;
use crate::record::reader::Reader;
use crate::state::queue::QueueState;

#[derive(Clone, Copy, Debug)]
pub(crate) struct FailedIn {
    pub(crate) queue: QueueId,
    pub(crate) job_batch: JobBatchNumber,
}

impl FailedIn {
    /// For a job in its queue, or in that queue's automatic dead-letter queue.
    pub(crate) const fn new(holder: &QueueState, job_batch: JobBatchNumber) -> Self {
        let queue = match holder.identity().role {
            Role::DeadLetter { source } => source,
            Role::Source { .. } | Role::Plain => holder.identity().id,
        };
        Self { queue, job_batch }
    }

    pub(crate) fn of(content: Content<'_>) -> Option<Self> {
        Self::decode(content.attribute(FAILED_IN)?)
    }

    /// For a message that `holder` has, with the batch that it names there.
    pub(crate) fn of_stored(
        holder: &QueueState,
        job_batch: Option<JobBatchNumber>,
        content: Content<'_>,
    ) -> Option<Self> {
        match job_batch {
            Some(it) => holder.is_dead_letter().then(|| Self::new(holder, it)),
            None => Self::of(content),
        }
    }

    /// A copy of a content without this attribute, if it has one.
    pub(crate) fn remove_from(content: Content<'_>) -> Option<Vec<u8>> {
        content.attribute(FAILED_IN)?;
        let others = Vec::from_iter(content.attributes().filter(|it| it.0 != FAILED_IN));
        let mut out = content.without_attributes().to_vec();
        put_attributes(&mut out, others.into_iter());
        Some(out)
    }

    pub(crate) fn among(attributes: &[u8]) -> Option<Self> {
        Self::decode(Pairs::new(attributes).named(FAILED_IN)?)
    }

    /// A copy of encoded attributes that has this one.
    pub(crate) fn add_to(self, attributes: &[u8]) -> Vec<u8> {
        let value = [
            &self.queue.0.to_be_bytes()[..],
            &self.job_batch.to_be_bytes(),
        ]
        .concat();
        let others = Pairs::new(attributes).filter(|(name, _)| *name != FAILED_IN);
        let mut out = Vec::new();
        put_attributes(&mut out, others.chain([(FAILED_IN, &*value)]));
        out
    }

    fn decode(value: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(value);
        Some(Self {
            queue: QueueId(reader.u32().ok()?),
            job_batch: reader.u64().ok()?,
        })
    }
}
