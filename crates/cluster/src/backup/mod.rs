//! An operator's backup of one member. Each phase starts once the member has caught up.

pub(crate) mod packet;
pub(crate) mod pause;

use std::sync::{Arc, Weak};

use serde::{Deserialize, Serialize};
use tanda_model::Millis;
use tanda_node::{BackupRefused, BackupSource, Entries, Store};
use tanda_wal::Disk;

use crate::member::role::Role;
use crate::membership::GroupMembership;

/// A phase waits this long for the node to catch up.
const BACKUP_WAIT_MS: u64 = 5_000;

/// What a member does next for a backup (ADR 41).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupPhase {
    /// The member completes any snapshot in progress, and begins no other.
    Reserve,
    /// The member fixes the log position of the backup's snapshot.
    Cut,
    /// The member writes that snapshot.
    Write,
    /// The member takes all three steps without waiting for other groups.
    Whole,
}

/// Identifies a backup across its phases. Dropping all clones cancels one that is not written yet.
#[derive(Clone, Debug, Default)]
pub struct BackupOwner(Arc<()>);

/// The result of a phase. Only the last phase has a source.
pub type PhaseResult<D> = Result<Option<BackupSource<D>>, BackupRefused>;

#[derive(Debug, Default)]
pub(crate) struct BackupState(Option<Capture>);

#[derive(Debug)]
struct Capture {
    owner: Weak<()>,
    phase: BackupPhase,
    progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// The phase waits until the member has applied everything that was committed at this time.
    Waiting(Millis),
    Begun,
    Complete,
}

impl BackupPhase {
    /// The phase that the same owner must have completed before this one.
    #[must_use]
    pub const fn previous(self) -> Option<Self> {
        match self {
            Self::Reserve | Self::Whole => None,
            Self::Cut => Some(Self::Reserve),
            Self::Write => Some(Self::Cut),
        }
    }

    const fn is_last(self) -> bool {
        matches!(self, Self::Write | Self::Whole)
    }
}

impl BackupState {
    pub(crate) const fn is_active(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn begin<D: Disk>(
        &mut self,
        now: Millis,
        owner: &BackupOwner,
        phase: BackupPhase,
        membership: Option<&mut GroupMembership<D>>,
    ) -> Result<(), BackupRefused> {
        let owner = Arc::downgrade(&owner.0);
        let is_sending = (membership.as_ref()).is_some_and(|it| it.sender.uses_backup());
        if let Some(previous) = phase.previous() {
            let own = self.0.as_ref().filter(|it| it.owner.ptr_eq(&owner));
            own.filter(|it| it.phase == previous && it.progress == Progress::Complete)
                .ok_or(BackupRefused::Interrupted)?;
        } else if is_sending || self.is_active() {
            return Err(BackupRefused::Busy);
        }
        // Start at the next millisecond: a lease request from this one may predate the phase.
        let since = now.after_ms(1);
        self.0 = Some(Capture {
            owner,
            phase,
            progress: Progress::Waiting(since),
        });
        if let Some(it) = membership {
            it.lease.ask_at(since);
        }
        Ok(())
    }

    /// Clients wait during a cut, so an idle member must not sleep until its next tick.
    pub(crate) fn next_deadline(&self, now: Millis) -> Option<Millis> {
        let cut = self.0.as_ref().filter(|it| it.phase == BackupPhase::Cut)?;
        (cut.progress != Progress::Complete).then(|| now.after_ms(1))
    }

    /// Returns the result of each phase once.
    pub(crate) fn take<D: Disk>(
        &mut self,
        now: Millis,
        membership: Option<&GroupMembership<D>>,
        role: &mut Role<D>,
    ) -> Option<PhaseResult<D>> {
        let capture = self.0.as_mut()?;
        let is_awaited = capture.progress != Progress::Complete;
        let is_stable = role.entries().is_some_and(Entries::is_stable) && !role.is_deposed();
        let result = match membership.zip(role.store_mut().filter(|_| is_stable)) {
            Some((membership, store)) => capture.advance(now, membership, store)?,
            None => Err(BackupRefused::Snapshot(
                "the node has no complete state now; back up another node, or try again".to_owned(),
            )),
        };
        capture.progress = Progress::Complete;
        if !matches!(result, Ok(None)) {
            self.0 = None;
            if let Some(store) = role.store_mut() {
                store.release_backup();
            }
        }
        is_awaited.then_some(result)
    }
}

impl Capture {
    fn advance<D: Disk>(
        &mut self,
        now: Millis,
        membership: &GroupMembership<D>,
        store: &mut Store<D>,
    ) -> Option<PhaseResult<D>> {
        if !self.phase.is_last() && self.owner.strong_count() == 0 {
            return Some(Err(BackupRefused::Interrupted));
        }
        match self.progress {
            Progress::Waiting(since) if membership.lease.is_current_as_of(since) => {
                self.progress = Progress::Begun;
                let begun = match self.phase {
                    BackupPhase::Reserve => store.reserve_backup(),
                    BackupPhase::Cut => store.cut_backup(),
                    BackupPhase::Write => store.write_backup(),
                    BackupPhase::Whole => store.begin_backup(),
                };
                begun.err().map(Err)
            }
            Progress::Waiting(since) if since.after_ms(BACKUP_WAIT_MS) <= now => {
                let problem = "the node lags or reaches no leader; back up another node";
                Some(Err(BackupRefused::Snapshot(problem.to_owned())))
            }
            Progress::Begun if store.is_backup_waiting() => Some(Ok(None)),
            Progress::Begun => Some(store.take_backup()?.map(Some)),
            Progress::Waiting(_) | Progress::Complete => None,
        }
    }
}
