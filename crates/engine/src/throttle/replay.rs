//! Rebuilds throttle histories from the log.

use std::collections::BTreeSet;

use ahash::RandomState;
use tanda_model::{
    GroupId, KeyPart, Lsn, Millis, MissingThrottleKey, ReplayError, ThrottleLimit, ThrottleSpec,
    ThrottleUnit,
};

use super::buckets::BucketKey;
use super::entry::Ownership;
use super::groups::history_transfer::HistoryTransfer;
use super::groups::remote::RemoteDeclaration;
use super::groups::term::{TERM_MS_MAX, TERM_MS_MIN};
use super::history::History;
use super::permits::Released;
use super::registry::Throttles;
use crate::record::definition::decode_key;
use crate::record::reader::{Header, Reader};
use crate::throttle::values;

/// Throttles during replay. The log holds only an upper bound for the time of each delivery, so
/// the result can be stricter than what the leader had, but never more permissive.
#[derive(Debug)]
pub(crate) struct ThrottleReplay {
    pub(crate) throttles: Throttles,
    charges: Vec<Pending>,
    /// By bucket: the snapshot already includes the records before this position.
    throttled_until: Vec<Lsn>,
    pub(crate) newest_time: Millis,
}

impl ThrottleReplay {
    pub(crate) fn new(hasher: &RandomState) -> Self {
        Self {
            throttles: Throttles::new(hasher),
            charges: Vec::new(),
            throttled_until: Vec::new(),
            newest_time: Millis(0),
        }
    }

    /// Applies a `Throttle` record.
    pub(crate) fn apply(
        &mut self,
        at: Lsn,
        header: Header,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        match reader.u8()? {
            0 => {
                let released = read_released(reader)?;
                self.apply_released(released);
                let throttle = read_limited_throttle(&mut self.throttles, reader, header.time)?;
                for _ in 0..reader.u32()? {
                    let (bucket, count) = read_bucket(&mut self.throttles, throttle, reader)?;
                    let known = self.throttled_until.get(bucket as usize).copied();
                    if known.is_some_and(|until| at < until) {
                        continue;
                    }
                    self.charges.push(Pending { at, bucket, count });
                }
                Ok(())
            }
            1 => {
                let throttle = read_throttle(&mut self.throttles, reader)?;
                for _ in 0..reader.u32()? {
                    let (bucket, count) = read_bucket(&mut self.throttles, throttle, reader)?;
                    let known = self.throttled_until.get(bucket as usize).copied();
                    if known.is_none_or(|until| at >= until) {
                        refund_charges(&mut self.charges, bucket, count);
                    }
                }
                Ok(())
            }
            2 => {
                let released = read_released(reader)?;
                self.apply_released(released);
                Ok(())
            }
            3 => self.apply_state(at, header, reader),
            4 => {
                self.throttles.term_ms_max = reader.u64()?.clamp(TERM_MS_MIN, TERM_MS_MAX);
                Ok(())
            }
            5 => {
                let ownership = Ownership::of(GroupId(reader.u8()?));
                let throttle = read_throttle(&mut self.throttles, reader)?;
                self.throttles.set_ownership(throttle, ownership);
                Ok(())
            }
            6 => {
                let mut transfer = HistoryTransfer {
                    throttles: &mut self.throttles,
                    now: header.time,
                };
                for bucket in transfer.merge(reader)? {
                    let instants = self.throttles.buckets.at(bucket).history.instants();
                    self.newest_time = instants.fold(self.newest_time, Millis::max);
                }
                Ok(())
            }
            7 => self.apply_remote(header, reader),
            n => Err(reader.problem(&format!("throttle record {n} is unknown"))),
        }
    }

    fn apply_remote(&mut self, header: Header, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let group = GroupId(reader.u8()?);
        let name = reader.short()?;
        let key = decode_key(reader)?;
        let at = self.throttles.find_or_add(name, &key);
        self.throttles.logs_remote = true;
        let missing = match reader.u8()? {
            0 => {
                self.throttles.set_remote(at, group, None, header.time);
                return Ok(());
            }
            1 => MissingThrottleKey::SharedBucket,
            2 => MissingThrottleKey::Unthrottled,
            n => return Err(reader.problem(&format!("declaration kind {n} is unknown"))),
        };
        let spec = ThrottleSpec {
            name: name.to_owned(),
            counts: ThrottleUnit::split(&key).1.unwrap_or_default(),
            key,
            missing,
            limits: read_limits(reader)?,
        };
        let replaceable = read_limits(reader)?;
        let declaration = Some(RemoteDeclaration { spec, replaceable });
        (self.throttles).set_remote(at, group, declaration, header.time);
        Ok(())
    }

    fn apply_state(
        &mut self,
        at: Lsn,
        header: Header,
        reader: &mut Reader<'_>,
    ) -> Result<(), ReplayError> {
        let until = Lsn(at.0.saturating_add(reader.u64()?));
        let throttle = read_limited_throttle(&mut self.throttles, reader, header.time)?;
        for _ in 0..reader.u32()? {
            let (bucket, reserved) = read_bucket(&mut self.throttles, throttle, reader)?;
            let known = &mut self.throttled_until;
            if known.len() <= bucket as usize {
                known.resize(bucket as usize + 1, Lsn::ZERO);
            }
            if let Some(it) = known.get_mut(bucket as usize) {
                *it = until;
            }
            if reserved > 0 {
                let before = Lsn(until.0.saturating_sub(1));
                let pending = Pending {
                    at: before,
                    bucket,
                    count: reserved,
                };
                self.charges.push(pending);
            }
            self.read_state(bucket, reader)?;
        }
        Ok(())
    }

    fn read_state(&mut self, bucket: u32, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let history = read_history(reader)?;
        self.newest_time = history.instants().fold(self.newest_time, Millis::max);
        self.throttles.buckets.change(bucket, |it| *it = history);
        Ok(())
    }

    /// Counts all charges before a position as sent at the recorded bound.
    fn apply_released(&mut self, released: Released) {
        self.newest_time = self.newest_time.max(released.by);
        let mut charges = core::mem::take(&mut self.charges);
        charges.retain(|it| {
            let left = it.at < released.before;
            if left {
                self.throttles.add(it.bucket, released.by, it.count);
            }
            !left
        });
        self.charges = charges;
    }

    /// The throttles for a slice of a snapshot. `order` follows the last record applied.
    pub(crate) fn for_snapshot(&mut self, order: Lsn) -> &Throttles {
        self.throttles.permits.on_written(order);
        self.throttles.unreleased.clear();
        for it in &self.charges {
            *self.throttles.unreleased.entry(it.bucket).or_default() += it.count;
        }
        &self.throttles
    }

    /// Drops the idle buckets among `count` from `next` on, and advances `next`. Returns true
    /// if the next step should follow at once, because many of these indexes are now unused.
    pub(crate) fn drop_idle(&mut self, next: &mut u32, count: u32, now: Millis) -> bool {
        let from = *next;
        let (end, charged) = (self.throttles.buckets.end(), self.charges.iter());
        let charged: BTreeSet<u32> = charged.map(|it| it.bucket).collect();
        let to = from.saturating_add(count).min(end);
        for bucket in (from..to).filter(|it| !charged.contains(it)) {
            self.throttles.follow(bucket, now);
        }
        *next = if to == end { 0 } else { to };
        let unused = (from..to).filter(|it| self.throttles.buckets.live(*it).is_none());
        to < end && unused.count() >= count as usize / 8
    }

    /// Ends recovery, counting the remaining charges as sent now.
    ///
    /// With `keeps_open`, those charges stay reserved instead, and are returned by bucket.
    pub(crate) fn finish(
        mut self,
        now: Millis,
        end: Lsn,
        keeps_open: bool,
    ) -> (Throttles, Vec<(u32, u32)>) {
        let mut open = Vec::new();
        self.throttles.unreleased.clear();
        let logged = self.charges.is_empty();
        self.throttles.permits.start(now, end, logged);
        for it in self.charges.drain(..) {
            if keeps_open && it.count > 0 {
                let amount = u32::try_from(it.count).unwrap_or(u32::MAX);
                self.throttles.reserve(it.bucket, now, amount);
                open.push((it.bucket, amount));
            } else {
                self.throttles.add(it.bucket, now, it.count);
            }
        }
        for bucket in 0..self.throttles.buckets.end() {
            self.throttles.follow(bucket, now);
        }
        self.throttles.drop_all_idle();
        (self.throttles, open)
    }
}

/// Replayed charges not yet known to have been sent.
#[derive(Clone, Copy, Debug)]
struct Pending {
    at: Lsn,
    bucket: u32,
    count: u64,
}

/// Refunds a bucket's oldest charges. The log does not say which were refunded, so this keeps the
/// latest possible send times.
fn refund_charges(charges: &mut [Pending], bucket: u32, count: u64) {
    let mut left = count;
    for it in charges.iter_mut().filter(|it| it.bucket == bucket) {
        let taken = it.count.min(left);
        it.count -= taken;
        left -= taken;
    }
}

fn read_released(reader: &mut Reader<'_>) -> Result<Released, ReplayError> {
    Ok(Released {
        before: Lsn(reader.u64()?),
        by: reader.millis()?,
    })
}

pub(super) fn read_limits(reader: &mut Reader<'_>) -> Result<Vec<ThrottleLimit>, ReplayError> {
    let mut limits = Vec::new();
    for _ in 0..reader.varint()? {
        let (max_deliveries, window_ms) = (reader.varint()?, reader.varint()?);
        if max_deliveries == 0 || window_ms == 0 {
            return Err(reader.problem("a limit of a throttle is 0"));
        }
        limits.push(ThrottleLimit {
            window_ms,
            max_deliveries,
        });
    }
    Ok(limits)
}

fn read_throttle(throttles: &mut Throttles, reader: &mut Reader<'_>) -> Result<u32, ReplayError> {
    let name = reader.short()?;
    let key: Vec<KeyPart> = decode_key(reader)?;
    Ok(throttles.find_or_add(name, &key))
}

/// Reads a bucket and its count.
pub(super) fn read_bucket(
    throttles: &mut Throttles,
    throttle: u32,
    reader: &mut Reader<'_>,
) -> Result<(u32, u64), ReplayError> {
    let shared = match reader.u8()? {
        0 => false,
        1 => true,
        n => return Err(reader.problem(&format!("bucket kind {n} is unknown"))),
    };
    let len = reader.u32()?;
    let values = reader.bytes(len)?;
    if values::iter(values).map(|it| it.len() + 2).sum::<usize>() != values.len() {
        return Err(reader.problem("a bucket's values are truncated"));
    }
    let bucket = throttles.bucket(BucketKey {
        throttle,
        shared,
        values,
    });
    Ok((bucket, reader.varint()?))
}

/// Reads limits and their throttle, which then keeps the history that they need.
pub(super) fn read_limited_throttle(
    throttles: &mut Throttles,
    reader: &mut Reader<'_>,
    now: Millis,
) -> Result<u32, ReplayError> {
    let limits = read_limits(reader)?;
    let throttle = read_throttle(throttles, reader)?;
    if let Some(it) = throttles.at_mut(throttle) {
        for limit in limits {
            it.rules.keep(limit, now);
        }
    }
    Ok(throttle)
}

pub(super) fn read_history(reader: &mut Reader<'_>) -> Result<History, ReplayError> {
    let mut history = History::default();
    let mut at = 0_u64;
    for _ in 0..reader.varint()? {
        at = at.saturating_add(reader.varint()?);
        history.load_instant(Millis(at));
    }
    for _ in 0..reader.varint()? {
        let window_ms = reader.varint()?;
        if window_ms == 0 {
            return Err(reader.problem("a window of a throttle is 0"));
        }
        let mut slot = 0_u64;
        for _ in 0..reader.varint()? {
            slot = slot.saturating_add(reader.varint()?);
            history.load_slot(window_ms, (slot, reader.varint()?));
        }
    }
    Ok(history)
}

#[cfg(test)]
mod tests {
    use super::{Reader, read_history};

    #[test]
    fn a_history_with_a_window_of_zero_is_refused() {
        let read = |window_ms| read_history(&mut Reader::new(&[0, 1, window_ms, 1, 1, 1])).is_ok();
        assert_eq!([0, 1].map(read), [false, true]);
    }
}
