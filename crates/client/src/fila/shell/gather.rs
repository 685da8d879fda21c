//! Batching of requests into shared frames.

use bytes::Bytes;
use tanda_wire::fila::field::Field;
use tanda_wire::fila::resume::DeliveryName;

use super::job::{EnqueueJob, SettleJob};
use crate::settle::to_wire;

/// The size limit of a batch, within the lowest `limits.max_body` that a broker can have.
const GATHER_BYTES_MAX: usize = 63 * 1024;
/// The item limit of a batch.
const GATHER_ITEMS_MAX: usize = 1_000;

/// Bytes of the count at the front of a body.
pub(super) const COUNT_BYTES: usize = 4;

/// A request that can share a frame with others of its kind.
pub(super) trait Gather {
    /// The bytes that may follow the body for each item.
    fn trailer_bytes(&self) -> usize {
        0
    }

    /// The complete body: a `u32` count, then the items.
    fn body(&self) -> &Bytes;
    fn count(&self) -> usize;
    /// Whether batching is allowed for this request.
    fn gathers(&self) -> bool;
}

impl Gather for EnqueueJob {
    fn body(&self) -> &Bytes {
        &self.body
    }

    fn count(&self) -> usize {
        self.count
    }

    fn gathers(&self) -> bool {
        self.gathers
    }
}

impl Gather for SettleJob {
    fn trailer_bytes(&self) -> usize {
        DeliveryName::SIZE_MIN + to_wire(self.value.as_ref()).size()
    }

    fn body(&self) -> &Bytes {
        &self.body
    }

    fn count(&self) -> usize {
        self.count
    }

    fn gathers(&self) -> bool {
        true
    }
}

/// Requests that will share the next frame of their kind.
#[derive(Debug)]
pub(super) struct Gathering<J> {
    jobs: Vec<J>,
    bytes: usize,
    items: usize,
}

impl<J> Default for Gathering<J> {
    fn default() -> Self {
        Self {
            jobs: Vec::new(),
            bytes: 0,
            items: 0,
        }
    }
}

impl<J: Gather> Gathering<J> {
    /// Adds a request. If it does not fit, returns the previous batch, which must be sent first.
    pub(super) fn push(&mut self, job: J) -> Option<Vec<J>> {
        let job_bytes = job.body().len() + job.count() * job.trailer_bytes();
        let bytes = self.bytes + job_bytes;
        let items = self.items + job.count();
        let fits = bytes <= GATHER_BYTES_MAX && items <= GATHER_ITEMS_MAX;
        let shares = job.gathers() && self.jobs.last().is_none_or(Gather::gathers);
        let full = if self.jobs.is_empty() || (fits && shares) {
            None
        } else {
            self.take()
        };
        self.bytes += job_bytes;
        self.items += job.count();
        self.jobs.push(job);
        full
    }

    /// Takes the current batch.
    pub(super) fn take(&mut self) -> Option<Vec<J>> {
        let Self { jobs, .. } = std::mem::take(self);
        (!jobs.is_empty()).then_some(jobs)
    }
}

/// Appends one body with the items of all `jobs`.
pub(super) fn write_body<J: Gather>(jobs: &[J], out: &mut Vec<u8>) {
    if let [job] = jobs {
        out.extend_from_slice(job.body());
        return;
    }
    let items: usize = jobs.iter().map(Gather::count).sum();
    // Cannot saturate: a batch of several jobs has at most GATHER_ITEMS_MAX items.
    let count = u32::try_from(items).unwrap_or(u32::MAX);
    out.extend_from_slice(&count.to_be_bytes());
    for job in jobs {
        out.extend_from_slice(job.body().get(COUNT_BYTES..).unwrap_or_default());
    }
}
