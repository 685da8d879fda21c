//! Reads the backup of a group from another node, one part at a time.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bytes::Bytes;
use tanda_cluster::{BackupPhase, BackupStep};
use tanda_model::{GroupId, NodeId};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, timeout_at},
};

use crate::{
    host::random,
    shard::backup::transfers::{TransferChannel, Transfers},
};

/// Links may drop packets. Each repetition waits longer, so that a large part is rarely sent twice.
const REPEAT_AFTER: Duration = Duration::from_secs(1);
const REPEAT_AFTER_MAX: Duration = Duration::from_secs(8);
const SILENCE: Duration = Duration::from_secs(30);
const KEEP_EVERY: Duration = Duration::from_secs(5);

/// The other node keeps the backup until this is dropped.
#[derive(Debug)]
pub(super) struct RemoteBackup {
    channel: TransferChannel,
    group: GroupId,
    next_number: u64,
    records: VecDeque<Bytes>,
    /// Keeps the backup open while other groups are read.
    keeper: JoinHandle<()>,
}

impl RemoteBackup {
    pub(super) fn new(transfers: &Arc<Transfers>, node: NodeId, group: GroupId) -> Self {
        let (key, transfers) = ((node, random::u128()), Arc::clone(transfers));
        Self {
            channel: transfers.open(key),
            group,
            next_number: 0,
            records: VecDeque::new(),
            keeper: tokio::spawn(async move {
                loop {
                    sleep(KEEP_EVERY).await;
                    transfers.send(key, BackupStep::Keep);
                }
            }),
        }
    }

    pub(super) async fn run(&mut self, phase: BackupPhase) -> Result<(), String> {
        let request = match phase == BackupPhase::Whole {
            true => BackupStep::Fetch(self.group, 0),
            false => BackupStep::Begin(self.group, phase),
        };
        self.ask(request).await.map(drop)
    }

    pub(super) async fn next_record(&mut self) -> Result<Option<Vec<u8>>, String> {
        if self.records.is_empty() {
            let request = BackupStep::Fetch(self.group, self.next_number);
            self.records = self.ask(request).await?.into();
        }
        Ok(self.records.pop_front().map(Vec::from))
    }

    async fn ask(&mut self, request: BackupStep) -> Result<Vec<Bytes>, String> {
        let (node, wanted) = (self.channel.key.0, self.next_number);
        let (mut heard_at, mut pause) = (Instant::now(), REPEAT_AFTER);
        while heard_at.elapsed() < SILENCE {
            self.channel.send(request.clone());
            let repeat_at = Instant::now() + pause;
            while let Ok(Some(step)) = timeout_at(repeat_at, self.channel.steps.recv()).await {
                heard_at = Instant::now();
                if let BackupStep::Failed(problem) = &step {
                    return Err(format!("node {node}: {problem}"));
                }
                if let BackupStep::Complete(phase) = step
                    && request == BackupStep::Begin(self.group, phase)
                {
                    return Ok(Vec::new());
                }
                if let BackupStep::Part(number, records) = step
                    && number == wanted
                {
                    self.next_number += 1;
                    return Ok(records);
                }
            }
            pause = REPEAT_AFTER_MAX.min(2 * pause);
        }
        Err(format!("node {node} does not answer"))
    }
}

impl Drop for RemoteBackup {
    fn drop(&mut self) {
        self.keeper.abort();
        self.channel.send(BackupStep::Close);
    }
}
