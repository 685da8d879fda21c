//! The places that a full queue keeps for the final jobs that it has refused (ADR 45).
//!
//! Their sources try again only about once a second, so publishers would take every free place.

use siphasher::sip::SipHasher13;
use tanda_model::{MessageId, Millis, QueueId};

use super::limits::{BodyLens, PlannedLength};
use crate::leader::queue::Queue;

/// Any final job can take a free place, so further ones need no reservation of their own.
const PLACES_MAX: usize = 256;
/// A source that does not try again within this time has dropped the job, or has very many.
const KEEP_MS: u64 = 3_000;

/// In the order of their ends.
#[derive(Debug, Default)]
pub(crate) struct Reservations(Vec<Place>);

#[derive(Debug)]
struct Place {
    job: (QueueId, MessageId),
    tenant: u64,
    /// `None` if the job waits only for its tenant's limit.
    body_bytes: Option<u64>,
    ends_at: Millis,
}

impl Reservations {
    #[inline]
    pub(crate) fn of(queue: &Queue) -> Option<&Self> {
        Some(&queue.body_lens.reservations).filter(|it| !it.0.is_empty())
    }

    pub(crate) fn edit(queue: &mut Queue, edit: impl FnOnce(&mut Self)) {
        let this = &mut queue.body_lens.reservations;
        edit(this);
        this.0.shrink_to(2 * this.0.len());
        queue.body_lens.free_if(BodyLens::is_unused);
    }

    pub(crate) fn add(
        &mut self,
        now: Millis,
        job: (QueueId, MessageId),
        key: &str,
        body_bytes: Option<u64>,
    ) {
        if self.0.len() < PLACES_MAX {
            self.0.push(Place {
                job,
                tenant: tenant_hash(key),
                body_bytes,
                ends_at: now.after_ms(KEEP_MS),
            });
        }
    }

    pub(crate) fn remove(&mut self, job: (QueueId, MessageId)) {
        self.0.retain(|it| it.job != job);
    }

    pub(crate) fn expire(&mut self, now: Millis) {
        self.0.retain(|it| it.ends_at > now);
    }

    /// Adds the reserved places to those that a step needs.
    pub(crate) fn add_to(&self, length: &mut PlannedLength) {
        for bytes in self.0.iter().filter_map(|it| it.body_bytes) {
            length.messages += 1;
            length.bytes += bytes.cast_signed();
        }
    }

    pub(crate) fn count_of(&self, key: &str) -> u64 {
        let tenant = tenant_hash(key);
        self.0.iter().filter(|it| it.tenant == tenant).count() as u64
    }

    pub(crate) fn next_end(&self) -> Option<Millis> {
        self.0.first().map(|it| it.ends_at)
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.0.capacity() * size_of::<Place>()
    }
}

fn tenant_hash(fairness_key: &str) -> u64 {
    SipHasher13::new().hash(fairness_key.as_bytes())
}
