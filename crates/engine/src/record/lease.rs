//! A lease in a `Leased` record or a message's image.

use core::num::NonZeroU64;

use tanda_model::{LeaseOwner, Millis, ReplayError};

use super::reader::Reader;

/// Set in an end other than [`Millis::NEVER`] if an owner follows it.
const HAS_OWNER: u64 = 1 << 63;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LoggedLease {
    /// [`Millis::NEVER`] if the lease ends with its connection; it then has no owner.
    pub(crate) end: Millis,
    pub(crate) owner: Option<LeaseOwner>,
}

impl LoggedLease {
    pub(crate) const fn until(end: Millis) -> Self {
        Self { end, owner: None }
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        let Some(owner) = self.owner.filter(|_| self.end != Millis::NEVER) else {
            return out.extend_from_slice(&self.end.0.to_be_bytes());
        };
        out.extend_from_slice(&(self.end.0 | HAS_OWNER).to_be_bytes());
        out.extend_from_slice(&owner.worker.get().to_be_bytes());
        out.extend_from_slice(&owner.epoch.to_be_bytes());
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, ReplayError> {
        let end = reader.millis()?;
        if end == Millis::NEVER || end.0 & HAS_OWNER == 0 {
            return Ok(Self::until(end));
        }
        let worker = NonZeroU64::new(reader.u64()?);
        let worker = worker.ok_or_else(|| reader.problem("a lease whose worker is 0"))?;
        let epoch = reader.u32()?;
        Ok(Self {
            end: Millis(end.0 & !HAS_OWNER),
            owner: Some(LeaseOwner { worker, epoch }),
        })
    }
}
