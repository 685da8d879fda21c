//! A backup of the whole broker. In a cluster it captures every group, on this node or another,
//! and merges their records into those of a single node.

mod capture;
mod group;
mod remote;

use std::collections::{BTreeMap, VecDeque};

use tanda_engine::Merge;
use tanda_model::{GroupId, WallOffset};
use tanda_node::{ClockAnchor, StreamHeader};
use tokio::{runtime::Handle, task::JoinHandle};

use self::group::GroupBackup;
use crate::{client::LocalClient, clock::Clock};

/// A backup to be read on a thread that may block. An error makes the records read so far unusable.
#[derive(Debug)]
pub struct Backup {
    /// The groups that have more records. The meta group sorts first, as the merge requires.
    sources: BTreeMap<GroupId, GroupBackup>,
    /// `None` after the last group.
    merge: Option<Merge>,
    last: VecDeque<Vec<u8>>,
    /// The first record, until it is read.
    anchor: Option<ClockAnchor>,
}

impl Backup {
    /// Captures a backup of everything confirmed so far. The task continues if the caller leaves.
    pub fn capture(client: &LocalClient) -> JoinHandle<Result<Self, String>> {
        tokio::spawn(capture::capture(client.shard().clone(), client.clone()))
    }

    fn new(sources: BTreeMap<GroupId, GroupBackup>) -> Self {
        Self {
            sources,
            merge: Some(Merge::for_backup()),
            last: VecDeque::new(),
            anchor: None,
        }
    }

    /// Lets a restored broker continue an engine time that differs from the wall clock.
    pub fn add_clock(&mut self, clock: &Clock) {
        let anchor = clock.compare();
        self.anchor = (clock.engine_wall_offset() != WallOffset::ZERO).then_some(anchor);
    }

    /// The header of the meta group's backup. Call it before the first record is read.
    ///
    /// # Errors
    /// If the snapshot cannot be read.
    pub fn header(&mut self) -> Result<StreamHeader, String> {
        let meta = self.sources.get_mut(&GroupId::META);
        let Some(source) = meta.and_then(GroupBackup::local_source) else {
            return Err("bug: the backup lacks this node's meta group".to_owned());
        };
        let mut header = source.header().map_err(|error| error.to_string())?;
        header.taken_at_ms = self
            .anchor
            .map_or(header.taken_at_ms, |it| it.machine.wall.0);
        Ok(header)
    }

    /// The next record; `None` after the last.
    ///
    /// # Errors
    /// Names the group that cannot be read or merged.
    pub fn next_record(&mut self, runtime: &Handle) -> Result<Option<Vec<u8>>, String> {
        if let Some(anchor) = self.anchor.take() {
            return Ok(Some(anchor.to_record()));
        }
        while let Some((mut entry, merge)) = self.sources.first_entry().zip(self.merge.as_mut()) {
            let group = *entry.key();
            let next = entry.get_mut().next_record(runtime);
            let Some(record) = next.map_err(|problem| in_group(group, problem))? else {
                entry.remove();
                continue;
            };
            let merged = merge.push(group, record);
            if let Some(record) = merged.map_err(|error| in_group(group, error.problem))? {
                return Ok(Some(record));
            }
        }
        if let Some(merged) = self.merge.take().map(Merge::finish) {
            if let Some(queue) = merged.absent.first() {
                return Err(format!(
                    "queue '{}' is in group {}, which this node did not know when the backup \
                     began; try again",
                    queue.name, queue.group
                ));
            }
            self.last = merged.records.into();
        }
        Ok(self.last.pop_front())
    }
}

fn in_group(group: GroupId, problem: String) -> String {
    match group.is_meta() {
        true => problem,
        false => format!("group {group}: {problem}"),
    }
}
