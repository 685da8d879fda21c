//! Queue statistics and listings, gathered in slices.

use tanda_model::ids::QueueIndex;
use tanda_model::manage::settings::{Reply, Request, SettingsReport, ShowSettings};
use tanda_model::settings::{QueueType, Setting};
use tanda_model::{
    AdminReply, EngineConfig, KeyStats, QueueDetails, QueueNotFound, QueueStats, VhostId,
};

use super::Inspector;
use super::throttles::queue_throttles;
use crate::leader::queue::Queue;
use crate::throttle::registry::Throttles;

/// Lanes visited per slice; takes well under a millisecond.
const SLICE_LANES: u32 = 4096;

/// Progress of collecting a queue's statistics.
#[derive(Debug, Default)]
pub(crate) struct FairnessKeyWalk {
    next: u32,
    keys: Vec<KeyStats>,
}

impl Inspector<'_> {
    /// Visits one slice of lanes; returns the reply when done.
    pub(crate) fn stats_slice(
        &self,
        index: QueueIndex,
        walk: &mut FairnessKeyWalk,
    ) -> Option<AdminReply> {
        let queue = self.queues.at(index);
        let (lanes, next) = queue.lanes.some(walk.next, SLICE_LANES);
        if walk.next == 0 {
            // Reserve up front, since growing would copy everything in one step.
            walk.keys
                .reserve(usize::try_from(queue.lanes.active()).unwrap_or(0));
        }
        walk.keys
            .extend(key_stats(queue, lanes.map(|(number, _)| number)));
        if let Some(next) = next {
            walk.next = next;
            return None;
        }
        let keys = core::mem::take(&mut walk.keys);
        let stats = queue_stats(self.config, self.throttles, index, queue, keys);
        Some(AdminReply::Stats(Ok(stats)))
    }

    pub(crate) fn inspect(
        &self,
        (vhost, name): (VhostId, &str),
    ) -> Result<QueueDetails, QueueNotFound> {
        let index = self.queues.find_in(vhost, name).ok_or(QueueNotFound)?;
        let queue = self.queues.at(index);
        let name_of = |index: QueueIndex| self.queues.at(index).identity().name.to_string();
        // A dead-letter queue without settings of its own reports those of its source, as released.
        let is_plain = queue.policy.settings().is_none()
            && queue
                .definition()
                .dead_letter_values
                .iter()
                .next()
                .is_none();
        let config = match self.queues.source_of(index).map(|it| self.queues.at(it)) {
            Some(source) if is_plain && source.definition().queue_type == QueueType::Fila => {
                source.definition().to_config(source.own_settings())
            }
            _ => queue.definition().to_config(queue.settings()),
        };
        Ok(QueueDetails {
            id: queue.identity().id.to_string(),
            name: name.to_owned(),
            dead_letter_queue: self.queues.dead_letters_of(index).map(name_of),
            parent: self.queues.source_of(index).map(name_of),
            config,
            own_config: None,
            counts: queue.counts(),
        })
    }

    pub(crate) fn on_settings(&self, request: &Request) -> Reply {
        match request {
            Request::ShowCreator(it) => {
                let index = self.queues.find_in(it.vhost, &it.name);
                let creator = index.and_then(|it| self.queues.at(it).identity().creator.as_deref());
                Reply::ShowCreator(creator.cloned())
            }
            Request::ShowSettings(it) => Reply::ShowSettings(self.show_settings(it)),
        }
    }

    fn show_settings(&self, it: &ShowSettings) -> Result<Box<SettingsReport>, QueueNotFound> {
        let queue = self.queues.at(self
            .queues
            .find_in(it.vhost, &it.name)
            .ok_or(QueueNotFound)?);
        let resolver = queue.resolver(&self.config.defaults);
        let effective = Setting::ALL
            .iter()
            .filter(|it| it.check_version(self.config.cluster_version).is_ok())
            .map(|&it| (it, resolver.get(it), resolver.source(it)));
        Ok(Box::new(SettingsReport {
            definition: queue.definition().clone(),
            policy: queue.applied_policy(),
            effective: effective.collect(),
        }))
    }
}

/// Leaves out the lanes without pending messages.
pub(super) fn key_stats(queue: &Queue, lanes: impl Iterator<Item = u32>) -> Vec<KeyStats> {
    let lanes = lanes.map(|number| (queue.keys.at(number), queue.lanes.at(number)));
    let mut lanes = Vec::from_iter(lanes.filter(|(_, lane)| lane.pending() > 0));
    // Highest priority first within a key.
    lanes.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name).then(b.priority.cmp(&a.priority)));
    let stats = lanes.into_iter().map(|(key, lane)| KeyStats {
        key: key.name.to_string(),
        pending: u64::from(lane.pending()),
        deficit: lane.deficit(),
        weight: queue.control(Some(&key.name)).weight.unwrap_or(key.weight),
    });
    stats.collect()
}

pub(super) fn queue_stats(
    config: &EngineConfig,
    throttles: &Throttles,
    index: QueueIndex,
    queue: &Queue,
    keys: Vec<KeyStats>,
) -> QueueStats {
    QueueStats {
        counts: queue.counts(),
        keys,
        quantum: config.quantum,
        group: config.group,
        throttles: queue_throttles(throttles, index, queue),
    }
}
