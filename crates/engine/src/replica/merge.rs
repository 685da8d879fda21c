//! Merges the state records of a cluster's groups into those of a single node, for a backup or a
//! salvage.
//!
//! The meta group supplies the catalog and names the group of each queue. A data group supplies
//! only its queues, the dead letters of its deleted ones, and the throttles that it owns. The
//! records of a dead-letter queue may precede the `Queue` record that describes it, so messages are
//! selected by queue ID alone.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tanda_model::cluster::group::QueuePlacement;
use tanda_model::dead_letter::relay::LetterBatchStamp;
use tanda_model::schedule::Progress;
use tanda_model::{GroupId, Millis, QueueId, Rebalancing, ReplayError, VhostId};
use tanda_routing::TopologyRecord;

use crate::Replica;
use crate::record::catalog::CatalogRecord;
use crate::record::queue::QueueRecord;
use crate::record::reader::{Header, Reader};
use crate::record::relay::RelayRecord;
use crate::record::{Kind, schedule};
use crate::throttle::backup::ThrottleMerge;

/// The position of the queue's ID in a record's header.
const QUEUE_ID: core::ops::Range<usize> = 2..6;

/// A queue whose messages are missing because its group is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbsentQueue {
    /// The name of the queue's virtual host.
    pub vhost: String,
    /// The queue's name.
    pub name: String,
    /// The group that should have the queue.
    pub group: GroupId,
}

/// The end of a [`Merge`].
#[derive(Debug, Default)]
pub struct Merged {
    /// The last records.
    pub records: Vec<Vec<u8>>,
    /// The queues that are empty because their group was not read. For a salvage, also those that
    /// their group lacks.
    pub absent: Vec<AbsentQueue>,
}

/// Takes all records of the meta group, and then those of one data group after another.
#[derive(Debug, Default)]
pub struct Merge {
    is_salvage: bool,
    /// The queues that their data group has not described yet.
    awaited: BTreeMap<QueueId, QueueRecord>,
    /// The data group of each queue and dead-letter queue that has one.
    homes: BTreeMap<QueueId, GroupId>,
    /// The queues of which a data group has supplied messages or keys.
    filled: BTreeSet<QueueId>,
    read: BTreeSet<GroupId>,
    vhosts: BTreeMap<VhostId, String>,
    names: BTreeSet<(VhostId, Arc<str>)>,
    /// The new IDs of the queues that the meta group does not expect in their group.
    stray_ids: BTreeMap<(GroupId, QueueId), QueueId>,
    strays: Vec<String>,
    next_queue_id: u32,
    rebalancing: Option<(Rebalancing, Millis)>,
    newest: Millis,
    throttles: ThrottleMerge,
}

impl Merge {
    /// For groups that were captured while no queue moved, the meta group first. A queue that only
    /// one of the meta group and its data group has was being created or deleted, and is left out.
    #[must_use]
    pub fn for_backup() -> Self {
        Self::default()
    }

    /// For groups that may have lost records, or stopped at different times. Every queue is kept.
    #[must_use]
    pub fn for_salvage() -> Self {
        Self {
            is_salvage: true,
            ..Self::default()
        }
    }

    /// Returns the record as the single node needs it, if it does.
    ///
    /// # Errors
    /// The record is malformed.
    pub fn push(
        &mut self,
        group: GroupId,
        record: Vec<u8>,
    ) -> Result<Option<Vec<u8>>, ReplayError> {
        let reader = &mut Reader::new(&record);
        let header = Header::decode(reader)?;
        self.read.insert(group);
        self.newest = self.newest.max(header.time);
        if header.kind == Kind::Throttle {
            return self.throttles.push(group, record);
        }
        if header.kind == Kind::Relay {
            let (mut relay, mut record) = (RelayRecord::decode(reader)?, Vec::new());
            // The source's stamps begin again in the new log.
            if let RelayRecord::Received { stamp, .. } = &mut relay {
                *stamp = LetterBatchStamp::default();
            }
            relay.encode(&mut record, header.queue, header.time);
            return Ok(self.on_messages(group, header.queue, record));
        }
        // A stray queue may be a copy of another, whose occurrences it must not repeat.
        if header.kind == Kind::Schedule && !self.is_home(group, header.queue) {
            let (name, found) = (reader.short()?, schedule::decode(reader)?);
            let is_paused = true;
            let paused = (found.as_ref()).map(|(spec, it)| (spec, Progress { is_paused, ..*it }));
            let record = schedule::encode(header.queue, header.time, name, paused);
            return Ok(self.on_messages(group, header.queue, record));
        }
        // Nor must it repeat final jobs or notices, so its messages have no batch and no report.
        if matches!(header.kind, Kind::JobBatch | Kind::Report)
            && !self.is_home(group, header.queue)
        {
            return Ok(None);
        }
        if matches!(
            header.kind,
            Kind::Image
                | Kind::JobBatch
                | Kind::Report
                | Kind::Remembered
                | Kind::Weights
                | Kind::Control
                | Kind::Ledger
                | Kind::Schedule
        ) {
            return Ok(self.on_messages(group, header.queue, record));
        }
        if matches!(header.kind, Kind::Queue | Kind::Shard | Kind::Vhost) {
            let decoded = CatalogRecord::decode(header, reader)?;
            if let CatalogRecord::Queue(queue) = decoded {
                let kept = match group.is_meta() {
                    true => self.on_meta_queue(*queue),
                    false => self.on_group_queue(group, *queue),
                };
                return Ok(
                    kept.map(|it| with_home(it, QueuePlacement::default()).to_bytes(header.time))
                );
            }
            self.note(group, decoded);
        }
        Ok((group.is_meta() || header.kind == Kind::Orphan).then_some(record))
    }

    /// The names of the queues that a salvage has kept although the meta group does not expect
    /// them in their group.
    #[must_use]
    pub fn strays(&self) -> &[String] {
        &self.strays
    }

    /// Ends the merge.
    #[must_use]
    pub fn finish(self) -> Merged {
        let mut merged = Merged::default();
        for queue in self.awaited.into_values() {
            let home = home_of(&queue);
            let group = home.group(GroupId::META);
            let is_deleted = !self.is_salvage && self.read.contains(&group);
            let is_filled = ids(&queue).any(|id| self.filled.contains(&id));
            if is_deleted && !is_filled {
                continue;
            }
            if !is_deleted && !matches!(home, QueuePlacement::Creating(_)) {
                merged.absent.push(AbsentQueue {
                    vhost: vhost_text(self.vhosts.get(&queue.vhost).map(String::as_str)),
                    name: queue.name.clone(),
                    group,
                });
            }
            let record = with_home(queue, QueuePlacement::default());
            merged.records.push(record.to_bytes(self.newest));
        }
        // Message IDs continue after the newest time in the log.
        if let Some((rebalancing, pause_ends_at)) = self.rebalancing
            && self.read.len() > 1
        {
            let record = CatalogRecord::Shard {
                next_queue_id: self.next_queue_id,
                rebalancing,
                pause_ends_at,
            };
            merged.records.push(record.to_bytes(self.newest));
        }
        merged
    }

    fn note(&mut self, group: GroupId, record: CatalogRecord) {
        if let CatalogRecord::Shard {
            next_queue_id,
            rebalancing,
            pause_ends_at,
        } = record
        {
            self.next_queue_id = self.next_queue_id.max(next_queue_id);
            self.rebalancing.get_or_insert((rebalancing, pause_ends_at));
        } else if let CatalogRecord::Topology(TopologyRecord::VhostCreated(id, name)) = record
            && group.is_meta()
        {
            self.vhosts.insert(id, name.to_string());
        }
    }

    fn on_messages(&mut self, group: GroupId, id: QueueId, mut record: Vec<u8>) -> Option<Vec<u8>> {
        if self.is_home(group, id) {
            self.filled.insert(id);
        } else if self.is_salvage && !group.is_meta() {
            let id = self.stray_id(group, id);
            record
                .get_mut(QUEUE_ID)?
                .copy_from_slice(&id.0.to_be_bytes());
        } else {
            return None;
        }
        Some(record)
    }

    fn is_home(&self, group: GroupId, id: QueueId) -> bool {
        self.homes.get(&id).copied().unwrap_or(GroupId::META) == group
    }

    fn on_meta_queue(&mut self, queue: QueueRecord) -> Option<QueueRecord> {
        self.names.extend(names(&queue));
        let group = home_of(&queue).group(GroupId::META);
        if group.is_meta() {
            return Some(queue);
        }
        self.homes.extend(ids(&queue).map(|id| (id, group)));
        self.awaited.insert(queue.id, queue);
        None
    }

    fn on_group_queue(&mut self, group: GroupId, mut queue: QueueRecord) -> Option<QueueRecord> {
        if self.homes.get(&queue.id) == Some(&group) {
            // If the group has lost a queue's record, salvage has invented one for the queue, and
            // another for its dead-letter queue.
            let known = self.awaited.remove(&queue.id)?;
            let is_same = (&known.name, known.dead_letters) == (&queue.name, queue.dead_letters);
            return Some(if is_same { queue } else { known });
        }
        if !self.is_salvage {
            return None;
        }
        queue.id = self.stray_id(group, queue.id);
        if queue.dead_letters != QueueId(0) {
            queue.dead_letters = self.stray_id(group, queue.dead_letters);
        }
        if home_of(&queue) == QueuePlacement::Copying {
            queue.name = format!("partial-{}", queue.id);
        }
        let mut next_name = format!("lost-{}", queue.id);
        while names(&queue).any(|it| self.names.contains(&it)) {
            queue.name.clone_from(&next_name);
            next_name.push('x');
        }
        self.names.extend(names(&queue));
        self.strays.push(queue.name.clone());
        Some(queue)
    }

    /// Another group may have a queue with the same ID.
    fn stray_id(&mut self, group: GroupId, id: QueueId) -> QueueId {
        *self.stray_ids.entry((group, id)).or_insert_with(|| {
            let id = QueueId(self.next_queue_id);
            self.next_queue_id = id.0.saturating_add(1);
            id
        })
    }
}

impl Replica {
    /// For the meta group, after `lost` groups have lost their data: their queues, and the records
    /// that have the next leader create those queues again.
    #[must_use]
    pub fn recreate_queues(&self, lost: &[GroupId]) -> Vec<(AbsentQueue, Vec<u8>)> {
        let queues = &self.state.queues;
        let sources = queues.iter().filter(|it| !it.1.state.is_dead_letter());
        let recreate = |(index, _)| {
            let queue = queues.record(index);
            let group =
                Some(home_of(&queue).group(GroupId::META)).filter(|it| lost.contains(it))?;
            let absent = AbsentQueue {
                vhost: vhost_text(self.state.topology.vhost_name(queue.vhost).map(|it| &**it)),
                name: queue.name.clone(),
                group,
            };
            let record = with_home(queue, QueuePlacement::Creating(group));
            Some((absent, record.to_bytes(self.newest_time())))
        };
        sources.filter_map(recreate).collect()
    }
}

/// The default virtual host has no record.
fn vhost_text(name: Option<&str>) -> String {
    name.unwrap_or("/").to_owned()
}

fn home_of(queue: &QueueRecord) -> QueuePlacement {
    queue.clients.as_ref().map(|it| it.home).unwrap_or_default()
}

fn with_home(mut queue: QueueRecord, home: QueuePlacement) -> CatalogRecord {
    let mut clients = queue.clients.as_deref().cloned().unwrap_or_default();
    clients.home = home;
    queue.clients = clients.boxed();
    CatalogRecord::Queue(Box::new(queue))
}

fn ids(queue: &QueueRecord) -> impl Iterator<Item = QueueId> + use<> {
    let both = [queue.id, queue.dead_letters];
    both.into_iter().filter(|id| *id != QueueId(0))
}

fn names(queue: &QueueRecord) -> impl Iterator<Item = (VhostId, Arc<str>)> + use<> {
    let both = [Some(queue.identity()), queue.partner()];
    both.into_iter().flatten().map(|it| (it.vhost, it.name))
}
