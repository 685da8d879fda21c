//! An operator's backup of one member. It starts once the member has caught up.

pub(crate) mod packet;

use tanda_model::Millis;
use tanda_node::{BackupRefused, BackupSource, Entries};
use tanda_wal::Disk;

use crate::member::role::Role;
use crate::membership::GroupMembership;

/// A backup waits this long for the node to catch up.
const BACKUP_WAIT_MS: u64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupState {
    None,
    /// The backup waits until the member has applied everything that was committed at this time.
    Waiting(Millis),
    Begun,
}

impl BackupState {
    pub(crate) fn begin<D: Disk>(
        &mut self,
        now: Millis,
        membership: Option<&mut GroupMembership<D>>,
    ) -> Result<(), BackupRefused> {
        let is_sending = (membership.as_ref()).is_some_and(|it| it.sender.uses_backup());
        if is_sending || *self != Self::None {
            return Err(BackupRefused::Busy);
        }
        // Start at the next millisecond: a lease request from this one may predate the backup.
        let since = now.after_ms(1);
        *self = Self::Waiting(since);
        if let Some(it) = membership {
            it.lease.ask_at(since);
        }
        Ok(())
    }

    pub(crate) fn take<D: Disk>(
        &mut self,
        now: Millis,
        membership: Option<&GroupMembership<D>>,
        role: &mut Role<D>,
    ) -> Option<Result<BackupSource<D>, BackupRefused>> {
        let is_stable = role.entries().is_some_and(Entries::is_stable) && !role.is_deposed();
        let (Some(it), Some(store)) = (membership, role.store_mut().filter(|_| is_stable)) else {
            let problem = "the node has no complete state now; back up another node, or try again";
            let was_wanted = core::mem::replace(self, Self::None) != Self::None;
            return was_wanted.then(|| Err(BackupRefused::Snapshot(problem.to_owned())));
        };
        let result = match *self {
            Self::Waiting(since) if it.lease.is_current_as_of(since) => {
                *self = Self::Begun;
                store.begin_backup().err().map(Err)
            }
            Self::Waiting(since) if since.after_ms(BACKUP_WAIT_MS) <= now => {
                let problem = "the node lags or reaches no leader; back up another node";
                Some(Err(BackupRefused::Snapshot(problem.to_owned())))
            }
            Self::Begun => store.take_backup(),
            Self::None | Self::Waiting(_) => None,
        };
        result.inspect(|_| *self = Self::None)
    }
}
