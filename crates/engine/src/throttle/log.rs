//! Throttle records: charges, refunds, releases and snapshot state
//! (docs/development/formats/records.md, kind 18).
//!
//! A charge is logged with its lease, before the delivery is sent. The send time is logged later,
//! as an upper bound for all charges up to a position. Recovery counts a charge at that bound, or
//! at startup if the log has none.

use tanda_model::{GroupId, Lsn, Millis, MissingThrottleKey, QueueId, ThrottleLimit};

use super::buckets::BucketKey;
use super::entry::Throttle;
use super::groups::remote::RemoteDeclaration;
use super::groups::term::TERM_MS_MIN;
use super::permits::{BucketAmount, Released};
use super::registry::Throttles;
use super::rules::Rules;
use crate::record::definition::encode_key;
use crate::record::{Kind, RecordWriter, begin, put_len, put_long, put_short, put_varint};

/// Subkinds of the `Throttle` record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Subkind {
    Charged = 0,
    Refunded = 1,
    Released = 2,
    State = 3,
    Term = 4,
    Owner = 5,
    Merged = 6,
    Remote = 7,
}

/// The bytes of a state record that hold its offset from the snapshot position.
const DISTANCE: core::ops::Range<usize> = 27..35;

/// Maximum buckets per snapshot record.
const STATE_BUCKETS: u32 = 256;

impl Throttles {
    /// Logs a turn's charges and clears `charged`.
    pub(crate) fn write_charges(
        &mut self,
        log: &mut RecordWriter<'_>,
        charged: &mut Vec<BucketAmount>,
        permits: u32,
    ) {
        if charged.is_empty() {
            return;
        }
        let at = log.journal.order();
        let released = self.permits.released();
        self.write_buckets(log, charged, |record, rules| {
            record.push(Subkind::Charged as u8);
            put_released(record, released);
            if let Some(rules) = rules {
                put_limits(record, rules.kept());
            }
        });
        charged.clear();
        let permits_out = &mut self.permits;
        permits_out.on_logged(released);
        permits_out.end_turn(at, log.journal.order(), permits);
    }

    /// Logs refunds. Their buckets must still exist.
    pub(crate) fn write_refunded(
        &mut self,
        log: &mut RecordWriter<'_>,
        buckets: &mut [BucketAmount],
    ) {
        if buckets.iter().all(|it| it.1 == 0) {
            return;
        }
        let head = |record: &mut Vec<u8>, _: Option<&Rules>| record.push(Subkind::Refunded as u8);
        self.write_buckets(log, buckets, head);
        self.permits.on_written(log.journal.order());
    }

    /// Writes one record per throttle: `head`, the throttle, and its buckets with their counts.
    fn write_buckets(
        &mut self,
        log: &mut RecordWriter<'_>,
        buckets: &mut [BucketAmount],
        head: impl Fn(&mut Vec<u8>, Option<&Rules>),
    ) {
        let all = &self.buckets;
        buckets.sort_unstable_by_key(|it| (all.at(it.0).throttle, it.0));
        for of_throttle in buckets.chunk_by(|a, b| all.at(a.0).throttle == all.at(b.0).throttle) {
            let Some(throttle) = of_throttle.first().map(|it| all.at(it.0).throttle) else {
                continue;
            };
            let Some(it) = self.at(throttle) else {
                continue;
            };
            let record = &mut *log.record;
            begin(record, Kind::Throttle, QueueId(0), log.now);
            head(record, Some(&it.rules));
            put_short(record, it.name.as_bytes());
            encode_key(record, &it.marked_key());
            put_len(record, of_throttle.chunk_by(|a, b| a.0 == b.0).count());
            for same in of_throttle.chunk_by(|a, b| a.0 == b.0) {
                let Some((bucket, _)) = same.first() else {
                    continue;
                };
                put_bucket(record, all.at(*bucket).key());
                put_varint(record, same.iter().map(|it| u64::from(it.1)).sum());
            }
            log.journal.append(record);
        }
    }

    /// Logs the releases since the last record, if that is due.
    pub(crate) fn log_released(&mut self, log: &mut RecordWriter<'_>) {
        let permits = &mut self.permits;
        if permits.log_due_at().is_none_or(|at| at > log.now) {
            return;
        }
        let released = permits.released();
        permits.on_logged(released);
        begin(&mut *log.record, Kind::Throttle, QueueId(0), log.now);
        log.record.push(Subkind::Released as u8);
        put_released(&mut *log.record, released);
        log.journal.append(log.record);
    }

    pub(crate) fn write_term(&mut self, log: &mut RecordWriter<'_>, term_ms_max: u64) {
        self.term_ms_max = term_ms_max;
        put_term(log.record, log.now, term_ms_max);
        log.journal.append(log.record);
    }

    pub(crate) fn write_owner(&self, log: &mut RecordWriter<'_>, throttle: u32, owner: GroupId) {
        if let Some(it) = self.at(throttle) {
            put_owner(log.record, log.now, it, owner);
            log.journal.append(log.record);
        }
    }

    pub(crate) fn write_remote(
        &self,
        log: &mut RecordWriter<'_>,
        throttle: u32,
        group: GroupId,
        declaration: Option<&RemoteDeclaration>,
    ) {
        if let Some(it) = self.at(throttle).filter(|_| self.logs_remote) {
            put_remote(log.record, log.now, it, group, declaration);
            log.journal.append(log.record);
        }
    }

    /// Logs the declarations that arrived before the cluster was finalized.
    pub(crate) fn begin_logging_remote(&mut self, log: &mut RecordWriter<'_>) {
        self.logs_remote = true;
        for (at, it) in self.iter() {
            for (group, declaration) in &it.remote {
                self.write_remote(log, at, *group, Some(declaration));
            }
        }
    }

    /// Writes snapshot records for the buckets from `from` on. Returns the next index, or `None` at
    /// the end.
    pub(crate) fn snapshot_buckets(
        &self,
        from: u32,
        now: Millis,
        position: Lsn,
        out: &mut Vec<Vec<u8>>,
    ) -> Option<u32> {
        if from == 0 && self.term_ms_max > TERM_MS_MIN {
            put_term(out.push_mut(Vec::new()), now, self.term_ms_max);
        }
        for (_, it) in self.iter().take_while(|_| from == 0) {
            if let Some(owner) = it.owner() {
                put_owner(out.push_mut(Vec::new()), now, it, owner);
            }
            for (group, declaration) in it.remote.iter().filter(|_| self.logs_remote) {
                put_remote(out.push_mut(Vec::new()), now, it, *group, Some(declaration));
            }
        }
        let end = self.buckets.end();
        let to = from.saturating_add(STATE_BUCKETS).min(end);
        let live = (from..to).filter(|it| self.buckets.live(*it).is_some());
        let mut live: Vec<u32> = live.collect();
        let all = &self.buckets;
        live.sort_unstable_by_key(|it| (all.at(*it).throttle, *it));
        let distance = self.permits.end().0.saturating_sub(position.0);
        for of_throttle in live.chunk_by(|a, b| all.at(*a).throttle == all.at(*b).throttle) {
            let throttle = of_throttle.first().map(|it| all.at(*it).throttle);
            let Some(it) = throttle.and_then(|at| self.at(at)) else {
                continue;
            };
            let mut record = Vec::new();
            begin(&mut record, Kind::Throttle, QueueId(0), now);
            record.push(Subkind::State as u8);
            record.extend_from_slice(&distance.to_be_bytes());
            put_state_head(&mut record, it, of_throttle.len());
            for bucket in of_throttle {
                self.put_state(&mut record, *bucket);
            }
            out.push(record);
        }
        (to < end).then_some(to)
    }

    pub(super) fn put_state(&self, record: &mut Vec<u8>, bucket: u32) {
        let it = self.buckets.at(bucket);
        put_bucket(record, it.key());
        put_varint(
            record,
            it.history.reserved() + self.unreleased.get(&bucket).unwrap_or(&0),
        );
        let instants = it.history.instants();
        put_varint(record, instants.len() as u64);
        let mut before = 0;
        for at in instants {
            put_varint(record, at.0 - before);
            before = at.0;
        }
        let windows = it.history.slots();
        put_varint(record, windows.len() as u64);
        for (window_ms, slots) in windows {
            put_varint(record, window_ms);
            put_varint(record, slots.len() as u64);
            let mut before = 0;
            for (slot, count) in slots {
                put_varint(record, slot - before);
                put_varint(record, *count);
                before = *slot;
            }
        }
    }
}

/// Clears a state record's log offset, which is meaningless in a backup.
pub(crate) fn detach_state(record: &mut [u8]) {
    let is_state = record.get(26) == Some(&(Subkind::State as u8));
    if is_state && let Some(distance) = record.get_mut(DISTANCE) {
        distance.fill(0);
    }
}

pub(super) fn put_state_head(record: &mut Vec<u8>, throttle: &Throttle, buckets: usize) {
    put_limits(record, throttle.rules.kept());
    put_short(record, throttle.name.as_bytes());
    encode_key(record, &throttle.marked_key());
    put_len(record, buckets);
}

pub(super) fn put_merged(record: &mut Vec<u8>, now: Millis, fields: &[u8]) {
    begin(record, Kind::Throttle, QueueId(0), now);
    record.push(Subkind::Merged as u8);
    record.extend_from_slice(fields);
}

fn put_owner(record: &mut Vec<u8>, now: Millis, throttle: &Throttle, owner: GroupId) {
    begin(record, Kind::Throttle, QueueId(0), now);
    record.extend([Subkind::Owner as u8, owner.0]);
    put_short(record, throttle.name.as_bytes());
    encode_key(record, &throttle.marked_key());
}

fn put_remote(
    record: &mut Vec<u8>,
    now: Millis,
    throttle: &Throttle,
    group: GroupId,
    declaration: Option<&RemoteDeclaration>,
) {
    begin(record, Kind::Throttle, QueueId(0), now);
    record.extend([Subkind::Remote as u8, group.0]);
    put_short(record, throttle.name.as_bytes());
    encode_key(record, &throttle.marked_key());
    let Some(RemoteDeclaration { spec, replaceable }) = declaration else {
        return record.push(0);
    };
    record.push(match spec.missing {
        MissingThrottleKey::SharedBucket => 1,
        MissingThrottleKey::Unthrottled => 2,
    });
    put_limits(record, spec.limits.iter().copied());
    put_limits(record, replaceable.iter().copied());
}

fn put_term(record: &mut Vec<u8>, now: Millis, term_ms: u64) {
    begin(record, Kind::Throttle, QueueId(0), now);
    record.push(Subkind::Term as u8);
    record.extend_from_slice(&term_ms.to_be_bytes());
}

fn put_released(record: &mut Vec<u8>, released: Released) {
    record.extend_from_slice(&released.before.0.to_be_bytes());
    record.extend_from_slice(&released.by.0.to_be_bytes());
}

fn put_limits(record: &mut Vec<u8>, limits: impl ExactSizeIterator<Item = ThrottleLimit>) {
    put_varint(record, limits.len() as u64);
    for limit in limits {
        put_varint(record, limit.max_deliveries);
        put_varint(record, limit.window_ms);
    }
}

fn put_bucket(record: &mut Vec<u8>, key: BucketKey<'_>) {
    record.push(u8::from(key.shared));
    put_long(record, key.values);
}
