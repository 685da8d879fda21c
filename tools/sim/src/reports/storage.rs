//! Compacts the broker's files and searches them for values, and restores a backup.

use tanda_engine::Merge;
use tanda_model::manage::reports::ValueKind;
use tanda_node::CompactionStage;

use super::model::Model;
use crate::Canary;
use crate::failure::{Check, Violation, ensure};
use crate::faultless::{Broker, Client};
use crate::host::Process;
use crate::invariants::erased;
use crate::invariants::recovers::stuck;
use crate::restores::backup::records_of;

const COMPACTION_MS_MAX: u64 = 120_000;
const POLL_MS: u64 = 100;

/// The start of each value of a job.
pub(super) fn text_of(kind: ValueKind, tag: u64) -> String {
    format!("{kind:?} of job {tag}, run ")
}

pub(super) fn compact(client: &mut Client<'_>) -> Check {
    if client.broker.canary == Canary::UnfinishedCompactions {
        return Ok(());
    }
    let now = client.broker.now;
    let members = Vec::from_iter(client.broker.disks().map(|it| it.0));
    for key in &members {
        client
            .broker
            .wake(*key)
            .into_iter()
            .for_each(|it| it.begin_compaction(now));
    }
    for key in members {
        loop {
            let status = client.broker.wake(key).and_then(Process::compaction);
            if matches!(&status, Some(Ok(it)) if it.stage == CompactionStage::Done) {
                break;
            }
            ensure(
                now.until(client.broker.now) < COMPACTION_MS_MAX,
                erased::NAME,
                || format!("the compaction of {key:?} stays at {status:?}"),
            )?;
            client.pass(POLL_MS)?;
        }
    }
    Ok(())
}

pub(super) fn check_erased(broker: &Broker, model: &Model, tags: &[u64]) -> Check {
    let results = tags.iter().map(|it| text_of(ValueKind::Result, *it));
    // A dead letter and its notice have the error too.
    let has_died = |tag: &&u64| model.jobs.get(tag).is_some_and(|it| !it.deaths.is_empty());
    let errors = tags.iter().filter(|it| !has_died(it));
    for text in results.chain(errors.map(|it| text_of(ValueKind::Error, *it))) {
        for (key, disk) in broker.disks() {
            let names = disk.names_containing(text.as_bytes());
            ensure(names.is_empty(), erased::NAME, || {
                format!("{names:?} of {key:?} hold {text:?}")
            })?;
        }
    }
    Ok(())
}

/// Replaces the broker with a single node that starts from its backup.
pub(super) fn restore_backup(client: &mut Client<'_>) -> Check {
    let records = back_up(client)?;
    client.broker.restore(&records)?;
    client.open_connection();
    Ok(())
}

fn back_up(client: &mut Client<'_>) -> Result<Vec<Vec<u8>>, Violation> {
    let members = client.broker.disks().map(|it| it.0);
    let groups = Vec::from_iter(members.filter(|it| it.0 == 0).map(|it| it.1));
    let (mut merge, mut all) = (Merge::for_backup(), Vec::new());
    for &group in &groups {
        let records = records_of(client, group).ok_or_else(|| stuck("the backup has failed"))?;
        if groups.len() == 1 {
            return Ok(records);
        }
        for record in records {
            all.extend(merge.push(group, record).map_err(|it| stuck(&it.problem))?);
        }
    }
    all.extend(merge.finish().records);
    Ok(all)
}
