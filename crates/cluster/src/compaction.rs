//! The compaction of one member. It starts once the member has caught up.

use tanda_model::{GroupId, Millis};
use tanda_node::{CompactionStage, CompactionStatus};
use tanda_wal::Disk;

use crate::member::role::Role;
use crate::member::stage::Stage;
use crate::member::stop::Stop;

#[derive(Debug, Default)]
pub(crate) struct MemberCompaction {
    /// While the compaction runs, it covers what was committed at this time.
    since: Option<Millis>,
    has_store_begun: bool,
    pub(crate) status: Option<CompactionStatus>,
}

impl MemberCompaction {
    pub(crate) fn begin<D: Disk>(now: Millis, stage: &mut Stage<D>) -> Self {
        // A lease request from this millisecond may predate the compaction.
        let since = now.after_ms(1);
        if let Some(it) = stage.membership_mut() {
            it.lease.ask_at(since);
        }
        Self {
            since: Some(since),
            has_store_begun: false,
            status: Some(Ok(CompactionStage::Starting.into())),
        }
    }

    pub(crate) fn run<D: Disk>(
        &mut self,
        now: Millis,
        group: GroupId,
        stage: &Stage<D>,
        role: &mut Role<D>,
    ) {
        let Some(since) = self.since else { return };
        let is_open = !role.is_deposed();
        let compactor = role
            .store_mut()
            .filter(|_| is_open)
            .map(|it| it.compactor());
        if let Some(stop) = stage.stop() {
            self.status = Some(match stop {
                // The replica has moved to another node, so this one deletes its directory.
                Stop::Removed if !group.is_meta() => Ok(CompactionStage::Erasing.into()),
                Stop::Removed | Stop::Failed(_) => Err(stop.text().to_owned()),
            });
        } else if let Some(mut compactor) = compactor {
            let is_current = stage
                .membership()
                .is_some_and(|it| it.lease.is_current_as_of(since));
            if is_current && !core::mem::replace(&mut self.has_store_begun, true) {
                compactor.begin();
            }
            if self.has_store_begun {
                self.status = compactor.status();
            }
        } else {
            // A deposed leader reopens its store, which then has to catch up and begin again.
            self.since = Some(now.after_ms(1));
            self.has_store_begun = false;
            self.status = Some(Ok(CompactionStage::Starting.into()));
        }
        if !matches!(self.status, Some(Ok(it)) if it.stage != CompactionStage::Done) {
            self.since = None;
        }
    }
}
