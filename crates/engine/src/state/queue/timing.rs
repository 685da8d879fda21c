//! The time at which a message is due, or at which its lease ends.

use core::num::NonZeroU64;

use tanda_model::{LeaseOwner, Millis};

use crate::record::lease::LoggedLease;

/// The last time that the log recorded for a message. It stays after it has passed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Timing {
    Due(Millis),
    /// A due time that holds only in this queue.
    ConsumerDelay(Millis),
    /// The fields of a [`LoggedLease`], which would be larger as a struct.
    Leased {
        end: Millis,
        worker: Option<NonZeroU64>,
        epoch: u32,
    },
}

impl From<LoggedLease> for Timing {
    fn from(lease: LoggedLease) -> Self {
        Self::Leased {
            end: lease.end,
            worker: lease.owner.map(|it| it.worker),
            epoch: lease.owner.map_or(0, |it| it.epoch),
        }
    }
}

impl Timing {
    pub(super) const fn due(self) -> Option<Millis> {
        match self {
            Self::Due(at) | Self::ConsumerDelay(at) => Some(at),
            Self::Leased { .. } => None,
        }
    }

    pub(super) fn lease(self) -> Option<LoggedLease> {
        let Self::Leased { end, worker, epoch } = self else {
            return None;
        };
        let owner = worker.map(|worker| LeaseOwner { worker, epoch });
        Some(LoggedLease { end, owner })
    }

    /// An extended lease keeps its owner.
    pub(super) fn extended(before: Option<&Self>, end: Millis) -> Self {
        let owner = before.and_then(|it| it.lease()?.owner);
        LoggedLease { end, owner }.into()
    }
}
