//! Sends the backup of this node's replica of a group to the node that asks for it.

use std::{pin::pin, time::Duration};

use bytes::Bytes;
use tanda_cluster::{BackupOwner, BackupPhase, BackupStep};
use tanda_model::GroupId;
use tanda_node::{BackupError, BackupSource};
use tokio::{task::spawn_blocking, time::timeout};

use super::transfers::TransferChannel;
use crate::{shard::Shard, storage::disk::RealDisk};

/// A part ends with the record that reaches this size.
const PART_BYTES: usize = 1 << 20;
/// A backup keeps disk space in use, so it ends if its reader is silent for this long.
const SILENCE: Duration = Duration::from_secs(30);

pub(super) async fn run(
    mut channel: TransferChannel,
    shard: Shard,
    group: GroupId,
    first: BackupPhase,
) {
    if let Some(Err(problem)) = export(&mut channel, &shard, group, first).await {
        channel.send(BackupStep::Failed(problem));
    }
}

/// `None` once the reader has gone.
async fn export(
    channel: &mut TransferChannel,
    shard: &Shard,
    group: GroupId,
    mut phase: BackupPhase,
) -> Option<Result<(), String>> {
    let owner = BackupOwner::default();
    let mut source = loop {
        match while_busy(channel, shard.backup(group, &owner, phase)).await? {
            Ok(Some(source)) => break source,
            Ok(None) => phase = next_phase(channel, phase).await?,
            Err(problem) => return Some(Err(problem)),
        }
    };
    let (mut number, mut records) = (0, Vec::new());
    loop {
        channel.send(BackupStep::Part(number, records.clone()));
        if next_fetch(channel, number).await? == number {
            continue;
        }
        let reading = spawn_blocking(move || read_part(&mut source).map(|it| (source, it)));
        (source, records) = match while_busy(channel, reading).await? {
            Ok(Ok(read)) => read,
            Ok(Err(error)) => return Some(Err(error.to_string())),
            Err(error) => return Some(Err(error.to_string())),
        };
        number += 1;
    }
}

/// Reports the complete phase until the reader asks for the next.
async fn next_phase(channel: &mut TransferChannel, complete: BackupPhase) -> Option<BackupPhase> {
    loop {
        channel.send(BackupStep::Complete(complete));
        if let BackupStep::Begin(_, phase) = next_request(channel).await?
            && phase.previous() == Some(complete)
        {
            return Some(phase);
        }
    }
}

/// The number of the next part that the reader asks for, from `lowest` on.
async fn next_fetch(channel: &mut TransferChannel, lowest: u64) -> Option<u64> {
    loop {
        let request = next_request(channel).await?;
        let number = if let BackupStep::Fetch(_, number) = request {
            number
        } else {
            0
        };
        if number >= lowest {
            return Some(number);
        }
    }
}

async fn next_request(channel: &mut TransferChannel) -> Option<BackupStep> {
    loop {
        let step = timeout(SILENCE, channel.steps.recv()).await.ok()??;
        if matches!(step, BackupStep::Fetch(..) | BackupStep::Begin(..)) {
            return Some(step);
        } else if step == BackupStep::Close {
            return None;
        }
    }
}

/// Tells the reader to wait until `work` is done.
async fn while_busy<T>(channel: &mut TransferChannel, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return Some(done),
            request = next_request(channel) => request?,
        };
        channel.send(BackupStep::Pending);
    }
}

fn read_part(source: &mut BackupSource<RealDisk>) -> Result<Vec<Bytes>, BackupError> {
    let (mut records, mut bytes) = (Vec::new(), 0);
    while bytes < PART_BYTES
        && let Some(record) = source.next_record()?
    {
        bytes += record.len();
        records.push(record.into());
    }
    Ok(records)
}
