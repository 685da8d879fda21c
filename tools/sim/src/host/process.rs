//! The broker in a process: a single node, or a member of a cluster.

use std::sync::Arc;

use tanda_cluster::{BackupOwner, BackupPhase, Member, PhaseResult};
use tanda_model::{ApiKeyTable, Millis, QuotaTable, ScriptRun};
use tanda_node::{
    BackgroundJob, BackgroundOutcome, BackupRefused, CompactionStatus, FetchJob, FetchOutcome, Node,
};
use tanda_wal::{FlushJob, FlushOutcome};

use crate::disk::SimDisk;

pub(crate) enum Process {
    Single(Box<Node<SimDisk>>),
    Member(Box<Member<SimDisk>>),
}

/// Makes a call that both kinds have.
macro_rules! either {
    ($process:expr, $it:ident => $call:expr) => {
        match $process {
            Process::Single($it) => $call,
            Process::Member($it) => $call,
        }
    };
}

impl Process {
    /// The node that runs an engine. A member has one only while it leads.
    pub(crate) fn node(&self) -> Option<&Node<SimDisk>> {
        match self {
            Self::Single(node) => Some(node),
            Self::Member(member) => member.node(),
        }
    }

    pub(crate) fn node_mut(&mut self) -> Option<&mut Node<SimDisk>> {
        match self {
            Self::Single(node) => Some(node),
            Self::Member(member) => member.node_mut(),
        }
    }

    pub(crate) fn member(&self) -> Option<&Member<SimDisk>> {
        match self {
            Self::Member(member) => Some(member),
            Self::Single(_) => None,
        }
    }

    pub(crate) fn member_mut(&mut self) -> Option<&mut Member<SimDisk>> {
        match self {
            Self::Member(member) => Some(member),
            Self::Single(_) => None,
        }
    }

    pub(crate) fn has_failed(&self) -> Option<&str> {
        either!(self, it => it.failed())
    }

    pub(crate) fn keys(&self) -> &Arc<ApiKeyTable> {
        either!(self, it => it.keys())
    }

    pub(crate) fn quotas(&self) -> &Arc<QuotaTable> {
        either!(self, it => it.tables().quotas)
    }

    pub(crate) fn run(&mut self, now: Millis) -> bool {
        either!(self, it => it.run(now))
    }

    pub(super) fn take_flush(&mut self) -> Option<FlushJob<SimDisk>> {
        either!(self, it => it.take_flush())
    }

    pub(super) fn on_flushed(&mut self, now: Millis, outcome: FlushOutcome<SimDisk>, took_ms: u64) {
        either!(self, it => it.on_flushed(now, outcome));
        if let Some(member) = self.member_mut() {
            member.on_flush_timed(took_ms);
        }
    }

    pub(super) fn take_background(&mut self) -> Option<BackgroundJob<SimDisk>> {
        either!(self, it => it.take_background())
    }

    pub(super) fn on_background(&mut self, now: Millis, outcome: BackgroundOutcome<SimDisk>) {
        either!(self, it => it.on_background(now, outcome));
    }

    pub(super) fn take_fetch(&mut self, reads_max: usize) -> Option<FetchJob<SimDisk>> {
        match self {
            Self::Single(node) => node.store_mut().take_fetch(reads_max),
            Self::Member(member) => member.store_mut()?.take_fetch(reads_max),
        }
    }

    pub(super) fn on_fetched(&mut self, now: Millis, outcome: FetchOutcome) {
        either!(self, it => it.on_fetched(now, outcome));
    }

    pub(super) fn take_script_jobs(&mut self, out: &mut Vec<ScriptRun>) {
        either!(self, it => it.take_script_jobs(out));
    }

    pub(crate) fn begin_backup(&mut self) -> Result<(), BackupRefused> {
        match self {
            Self::Single(node) => node.store_mut().begin_backup(),
            Self::Member(member) => member
                .maintenance()
                .begin_backup(&BackupOwner::default(), BackupPhase::Whole),
        }
    }

    pub(crate) fn take_backup(&mut self) -> Option<PhaseResult<SimDisk>> {
        match self {
            Self::Single(node) => Some(node.store_mut().take_backup()?.map(Some)),
            Self::Member(member) => member.maintenance().take_backup(),
        }
    }

    pub(crate) fn begin_compaction(&mut self, now: Millis) {
        match self {
            Self::Single(node) => node.store_mut().compactor().begin(),
            Self::Member(member) => member.maintenance().begin_compaction(now),
        }
    }

    pub(crate) fn compaction(&mut self) -> Option<CompactionStatus> {
        match self {
            Self::Single(node) => node.store_mut().compactor().status(),
            Self::Member(member) => member.maintenance().compaction(),
        }
    }

    pub(crate) fn assert_invariants(&mut self) {
        match self {
            Self::Single(node) => node.assert_invariants(),
            Self::Member(member) => member.probe().assert_invariants(),
        }
    }
}
