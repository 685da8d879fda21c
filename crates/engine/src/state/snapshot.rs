//! Snapshots: the replicated state at one log position, taken in slices while it changes
//! ([ADR 5](../../../../docs/development/adr/0005-snapshots-pages-cold-segments.md)).
//!
//! Messages, schedules, job batches, reports and unexpired deduplication keys are copied as they
//! were ([`super::queue::snapshot`]), and so is key-value data. The rest, such as policies, users
//! and bindings, may be newer than that position. Its records set absolute values, so the log can
//! be replayed onto it.

use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::{ApiKeyId, Lsn, Millis, ParameterKey, QueueId};
use tanda_routing::TopologyCursor;

use super::State;
use super::queue::snapshot::QueueStage;
use super::queues::{QueueRole, Queues};
use super::runtime_config::{ConfigKey, RuntimeConfig};
use crate::record::catalog::CatalogRecord;
use crate::record::ledger;
use crate::record::orphan::{Orphan, OrphanRecord};
use crate::record::parameter::ParameterRecord;
use crate::throttle::registry::Throttles;

/// A snapshot in progress.
#[derive(Debug)]
pub(crate) struct SnapshotProgress {
    now: Millis,
    /// The snapshot holds the state at this log position.
    position: Lsn,
    /// Queues from this id on were created later, and their records follow in the log.
    first_new: QueueId,
    stage: Stage,
}

/// The part of the state that comes next.
#[derive(Debug)]
enum Stage {
    Shard,
    /// Runtime configuration after this key.
    Config(Option<ConfigKey>),
    ApiKeyCounters,
    /// API keys after this one.
    ApiKeys(ApiKeyId),
    Topology(TopologyCursor),
    /// Parameters after this one.
    Parameters(Option<ParameterKey>),
    /// Users after this one.
    Users(Option<Arc<str>>),
    Keyspaces,
    /// Throttle buckets from this one on.
    Buckets(u32),
    /// A queue; `None` before its own record.
    Queue(QueueIndex, Option<QueueStage>),
    /// The ledgers from this queue on. They replace the counts that replay takes from the messages.
    Ledgers(QueueIndex),
    /// Orphans after this one. They come last, so that a backup has the dead letters of a queue
    /// that is deleted before its turn.
    Orphans(Option<(QueueId, u64)>),
}

impl SnapshotProgress {
    pub(crate) fn begin<Q: QueueRole>(state: &mut State<Q>, now: Millis, position: Lsn) -> Self {
        state.queues.generation.turn();
        state.keyspaces.begin_snapshot();
        Self {
            now,
            position,
            first_new: state.queues.next_id(),
            stage: Stage::Shard,
        }
    }

    /// Appends the records of about `budget` messages to `out`. Returns `None` when the snapshot
    /// is complete.
    pub(crate) fn advance<Q: QueueRole>(
        mut self,
        state: &mut State<Q>,
        throttles: &Throttles,
        budget: usize,
        out: &mut Vec<Vec<u8>>,
    ) -> Option<Self> {
        let (now, mut left) = (self.now, budget.max(1));
        while left > 0 {
            // A step costs something even if it finds nothing.
            left -= 1;
            self.stage = match core::mem::replace(&mut self.stage, Stage::Shard) {
                Stage::Shard => {
                    let (rebalancing, pause_ends_at) = state.settings.rebalancing();
                    let next_queue_id = state.queues.next_id().0;
                    out.push(
                        CatalogRecord::Shard {
                            next_queue_id,
                            rebalancing,
                            pause_ends_at,
                        }
                        .to_bytes(now),
                    );
                    Stage::Config(None)
                }
                Stage::Config(at) => self.config(&state.runtime_config, at, &mut left, out),
                Stage::ApiKeyCounters => {
                    encoder(now, out)(state.api_keys.counters());
                    Stage::ApiKeys(ApiKeyId(0))
                }
                Stage::ApiKeys(after) => {
                    let next = state.api_keys.snapshot(after, encoder(now, out));
                    next.map_or(Stage::Topology(TopologyCursor::Vhosts), Stage::ApiKeys)
                }
                Stage::Topology(cursor) => {
                    // One more, so that every step makes progress.
                    let mut budget = left.saturating_add(1);
                    let (topology, logs_all) = (&state.topology, state.queues.is_replicated());
                    let next = cursor.advance(topology, logs_all, &mut budget, encoder(now, out));
                    left = left.min(budget);
                    next.map_or(Stage::Parameters(None), Stage::Topology)
                }
                Stage::Parameters(after) => {
                    let record = state.parameters.record_after(after);
                    record.map_or(Stage::Users(None), |it| self.parameter(it, &mut left, out))
                }
                Stage::Users(after) => {
                    match state.users.snapshot(after.as_deref(), encoder(now, out)) {
                        None => Stage::Keyspaces,
                        next => Stage::Users(next),
                    }
                }
                Stage::Keyspaces => match state.keyspaces.snapshot(now, &mut left, out) {
                    true => Stage::Buckets(0),
                    false => Stage::Keyspaces,
                },
                Stage::Buckets(from) => {
                    let next = throttles.snapshot_buckets(from, now, self.position, out);
                    let end = next.unwrap_or_else(|| throttles.buckets.end());
                    left = left.saturating_sub(end.saturating_sub(from) as usize);
                    next.map_or(Stage::Queue(0, None), Stage::Buckets)
                }
                Stage::Queue(index, None) if index >= state.queues.end() => Stage::Ledgers(0),
                Stage::Ledgers(index) => self.ledger(&mut state.queues, index, out),
                Stage::Orphans(key) => {
                    self.orphan(state.orphans.after(key).next()?, &mut left, out)
                }
                Stage::Queue(index, stage) => {
                    self.queue(&mut state.queues, index, stage, &mut left, out)
                }
            };
        }
        Some(self)
    }

    fn config(
        &self,
        config: &RuntimeConfig,
        after: Option<ConfigKey>,
        left: &mut usize,
        out: &mut Vec<Vec<u8>>,
    ) -> Stage {
        let mut next = Stage::ApiKeyCounters;
        for key in config.keys(after.as_ref()).take(*left + 1) {
            out.push(CatalogRecord::Config(config.change_of(key.clone())).to_bytes(self.now));
            *left = left.saturating_sub(1);
            next = Stage::Config(Some(key));
        }
        next
    }

    fn parameter(&self, it: ParameterRecord, left: &mut usize, out: &mut Vec<Vec<u8>>) -> Stage {
        let next = Stage::Parameters(Some(it.key.clone()));
        let record = CatalogRecord::Parameter(it).to_bytes(self.now);
        // A value may be as large as a thousand message images.
        *left = left.saturating_sub(record.len() / 64);
        out.push(record);
        next
    }

    fn ledger<Q: QueueRole>(
        &self,
        queues: &mut Queues<Q>,
        index: QueueIndex,
        out: &mut Vec<Vec<u8>>,
    ) -> Stage {
        if index >= queues.end() {
            return Stage::Orphans(None);
        }
        if let Some(queue) = queues.get_mut(index).map(Q::state_mut)
            && let Some(counts) = queue.take_preserved_ledger()
        {
            out.extend(ledger::encode_if_needed(
                &counts,
                queue.identity().id,
                self.now,
            ));
        }
        Stage::Ledgers(index + 1)
    }

    fn orphan(&self, it: &Orphan, left: &mut usize, out: &mut Vec<Vec<u8>>) -> Stage {
        *left = left.saturating_sub(it.memory_bytes() / 64);
        let record = OrphanRecord::Added(Box::new(it.clone()));
        out.push(CatalogRecord::Orphan(record).to_bytes(self.now));
        Stage::Orphans(Some((it.queue, it.position)))
    }

    fn queue<Q: QueueRole>(
        &self,
        queues: &mut Queues<Q>,
        index: QueueIndex,
        stage: Option<QueueStage>,
        left: &mut usize,
        out: &mut Vec<Vec<u8>>,
    ) -> Stage {
        let queue = queues.get_mut(index).map(Q::state_mut);
        let Some(queue) = queue.filter(|it| it.identity().id < self.first_new) else {
            return Stage::Queue(index + 1, None);
        };
        let Some(mut stage) = stage else {
            // The record of its source describes a dead-letter queue.
            if !queue.is_dead_letter() {
                let own = out.len() + 1;
                out.extend(queues.records(index).map(|it| it.to_bytes(self.now)));
                *left = left.saturating_sub(out.len() - own);
            }
            let queue = queues.at(index).state();
            let first = match queue.schedules {
                _ if queue.reports.is_some() => QueueStage::Reports(0),
                _ if queue.job_batches.is_some() => QueueStage::JobBatches(0),
                Some(_) => QueueStage::Schedules(None),
                None => QueueStage::Slots(0),
            };
            return Stage::Queue(index, Some(first));
        };
        if queue.snapshot_slice(&mut stage, left, out) {
            return Stage::Queue(index + 1, None);
        }
        Stage::Queue(index, Some(stage))
    }
}

/// A function that encodes records and appends them to `out`.
fn encoder<R: Into<CatalogRecord>>(now: Millis, out: &mut Vec<Vec<u8>>) -> impl FnMut(R) {
    move |record| out.push(record.into().to_bytes(now))
}
