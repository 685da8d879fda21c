//! Counters, leases, barriers, semaphores and token buckets.

use tanda_base::Millis;

use crate::change::Change;
use crate::keyspace::{Keyspace, Step};
use crate::object;
use crate::op::{KvError, KvReply};
use crate::typed::data_type::Initial;
use crate::typed::declaration::Bucket;
use crate::typed::target::Target;
use crate::typed::text::format_time;
use crate::typed::{Arguments, Done, Lease, State, done};
use crate::waits::{WaitKind, WaitTarget};

const LEASE_MS: u64 = 30_000;

pub(crate) fn new_counter(options: &Arguments) -> Initial {
    let value = options.optional_integer("initial").unwrap_or(0);
    Ok((State::None, Some(Change::Counter { value })))
}

pub(crate) fn load(target: &mut Target<'_, '_>) -> Done {
    done(*target.counter()?)
}

pub(crate) fn add(target: &mut Target<'_, '_>) -> Done {
    let delta = target.arguments.integer("delta")?;
    let value = target.counter()?.wrapping_add(delta);
    target.add(Change::Counter { value })?;
    done(value)
}

pub(crate) fn compare_and_set(target: &mut Target<'_, '_>) -> Done {
    let (old, value) = (
        target.arguments.integer("old")?,
        target.arguments.integer("new")?,
    );
    let is_equal = *target.counter()? == old;
    if is_equal {
        target.add(Change::Counter { value })?;
    }
    done(is_equal)
}

pub(crate) fn new_lease(_options: &Arguments) -> Initial {
    Ok((State::Lease(Lease::default()), None))
}

pub(crate) fn get_lease(target: &mut Target<'_, '_>) -> Done {
    let lease = lease(target)?;
    let until = target.step.wall_offset.to_wall(lease.until);
    done(object! { owner: &*lease.owner, expires_at: format_time(until) })
}

pub(crate) fn is_held(target: &mut Target<'_, '_>) -> Done {
    done(lease(target)?.is_held(target.step.now))
}

pub(crate) fn acquire_lease(target: &mut Target<'_, '_>) -> Done {
    let (owner, token) = (
        target.arguments.text("owner")?,
        target.arguments.text("token")?,
    );
    let is_free = !lease(target)?.is_held(target.step.now);
    let Some(until) = lease_end(target).filter(|_| is_free) else {
        return done(false);
    };
    let fence = target.space.store.counters.token.saturating_add(1);
    target.add(Change::Lock { token: fence })?;
    let lease = Lease {
        owner: owner.into(),
        token: token.into(),
        until,
        is_fenced: false,
    };
    set_lease(target, lease)
}

pub(crate) fn renew(target: &mut Target<'_, '_>) -> Done {
    let lease = own_lease(target)?.filter(|it| it.is_held(target.step.now));
    match lease.zip(lease_end(target)) {
        Some((lease, until)) => set_lease(target, Lease { until, ..lease }),
        None => done(false),
    }
}

pub(crate) fn release_lease(target: &mut Target<'_, '_>) -> Done {
    match own_lease(target)? {
        Some(_) => set_lease(target, Lease::default()),
        None => done(false),
    }
}

/// A lock that `lock.acquire` has created is held for as long as its key exists.
fn lease(target: &Target<'_, '_>) -> Result<Lease, KvError> {
    let key = target.key()?;
    let declared = key.state().lease().cloned();
    Ok(declared.unwrap_or_else(|| Lease::fenced(Millis(key.expires_at))))
}

/// The lease, if it has the token of the operation.
fn own_lease(target: &Target<'_, '_>) -> Result<Option<Lease>, KvError> {
    let token = target.arguments.text("token")?;
    Ok(Some(lease(target)?).filter(|it| !token.is_empty() && &*it.token == token))
}

fn lease_end(target: &Target<'_, '_>) -> Option<Millis> {
    let ttl_ms = target.arguments.millis("ttl_ms").unwrap_or(LEASE_MS);
    (ttl_ms > 0).then(|| target.step.now.after_ms(ttl_ms))
}

fn set_lease(target: &mut Target<'_, '_>, lease: Lease) -> Done {
    target.set_state(State::Lease(lease));
    target.space.serve_lock(target.step, target.name);
    done(true)
}

pub(crate) fn new_barrier(options: &Arguments) -> Initial {
    let target = positive(options, "target")?;
    Ok((State::Barrier { target }, None))
}

pub(crate) fn get_barrier(target: &mut Target<'_, '_>) -> Done {
    done(object! { target: parties(target)? })
}

pub(crate) fn wait(target: &mut Target<'_, '_>) -> Done {
    let others = parties(target)?.saturating_sub(1);
    let Target {
        space, step, name, ..
    } = target;
    space.time_out_waits(step, usize::MAX);
    if space.waits.count(WaitKind::Barrier, name) < others {
        return target.wait(WaitTarget::Barrier);
    }
    for _ in 0..others {
        let waiter = space.next_wait(step, WaitKind::Barrier, name);
        (step.replies).extend(waiter.map(|it| (it.0, Ok(KvReply::Bool(true)))));
    }
    done(true)
}

fn parties(target: &Target<'_, '_>) -> Result<usize, KvError> {
    let State::Barrier { target } = *target.state() else {
        return Err(KvError::NotFound);
    };
    Ok(target)
}

pub(crate) fn new_semaphore(options: &Arguments) -> Initial {
    let limit = positive(options, "limit")?;
    Ok((State::Semaphore { limit, in_use: 0 }, None))
}

pub(crate) fn permits(target: &mut Target<'_, '_>) -> Done {
    let State::Semaphore { limit, in_use } = *target.state() else {
        return Err(KvError::NotFound);
    };
    done(object! { limit: limit, in_use: in_use })
}

pub(crate) fn acquire(target: &mut Target<'_, '_>) -> Done {
    match count_permit(target.space, target.step, target.found.id, 1) {
        true => Ok(Some(KvReply::Permit(target.found.id))),
        false => target.wait(WaitTarget::Permit),
    }
}

pub(crate) fn try_acquire(target: &mut Target<'_, '_>) -> Done {
    match count_permit(target.space, target.step, target.found.id, 1) {
        true => Ok(Some(KvReply::Permit(target.found.id))),
        false => done(false),
    }
}

pub(crate) fn release(target: &mut Target<'_, '_>) -> Done {
    done(return_permit(target.space, target.step, target.found.id))
}

/// Returns a permit to the semaphore with this id. Returns whether one was in use.
pub(crate) fn return_permit(space: &mut Keyspace, step: &mut Step<'_>, id: u64) -> bool {
    let was_in_use = count_permit(space, step, id, -1);
    if let Some(name) = space.store.keys.get(id).map(|key| key.name.clone()) {
        serve_permits(space, step, &name);
    }
    was_in_use
}

/// Hands free permits to waiting clients.
pub(crate) fn serve_permits(space: &mut Keyspace, step: &mut Step<'_>, name: &str) {
    while space.waits.has(WaitKind::Permits, name)
        && let Some(key) = space.find(step.now, name)
        && matches!(key.state(), State::Semaphore { limit, in_use } if in_use < limit)
        && let id = key.id
        && let Some((reply, _)) = space.next_wait(step, WaitKind::Permits, name)
    {
        count_permit(space, step, id, 1);
        step.replies.push((reply, Ok(KvReply::Permit(id))));
    }
}

/// Changes the number of permits in use, if it stays within the limit.
fn count_permit(space: &mut Keyspace, step: &mut Step<'_>, id: u64, by: i64) -> bool {
    if let Some(key) = space.store.keys.get(id)
        && let State::Semaphore { limit, in_use } = *key.state()
        && let Some(in_use) = in_use.checked_add_signed(by).filter(|it| *it <= limit)
    {
        space.set_state(step, id, State::Semaphore { limit, in_use });
        return true;
    }
    false
}

fn positive<T: TryFrom<i64>>(options: &Arguments, name: &str) -> Result<T, KvError> {
    let number = Some(options.optional_integer(name).unwrap_or(1)).filter(|it| *it > 0);
    match number.and_then(|it| T::try_from(it).ok()) {
        Some(number) => Ok(number),
        None => options.refuse(name, "positive"),
    }
}

pub(crate) fn new_bucket(options: &Arguments) -> Initial {
    let capacity = options.number("capacity").unwrap_or(100.0).max(0.0);
    let bucket = Bucket {
        capacity,
        refill_per_second: options.number("refill_per_second").unwrap_or(10.0).max(0.0),
        tokens: capacity,
        at: Millis(0),
    };
    Ok((State::Bucket(bucket), None))
}

pub(crate) fn get_bucket(target: &mut Target<'_, '_>) -> Done {
    let it = refilled(target)?;
    done(object! {
        capacity: it.capacity,
        tokens: it.tokens,
        refill_per_second: it.refill_per_second,
    })
}

pub(crate) fn remaining(target: &mut Target<'_, '_>) -> Done {
    done(refilled(target)?.tokens)
}

pub(crate) fn allow(target: &mut Target<'_, '_>) -> Done {
    let (bucket, cost) = (
        refilled(target)?,
        target.arguments.number("cost").unwrap_or(1.0),
    );
    if 0.0 < cost && cost <= bucket.tokens {
        let tokens = bucket.tokens - cost;
        target.set_state(State::Bucket(Bucket { tokens, ..bucket }));
    }
    done(cost <= bucket.tokens)
}

fn refilled(target: &Target<'_, '_>) -> Result<Bucket, KvError> {
    let State::Bucket(bucket) = *target.state() else {
        return Err(KvError::NotFound);
    };
    let at = target.step.now.max(bucket.at);
    let seconds = core::time::Duration::from_millis(bucket.at.until(at)).as_secs_f64();
    let tokens = (bucket.tokens + seconds * bucket.refill_per_second).min(bucket.capacity);
    Ok(Bucket {
        tokens,
        at,
        ..bucket
    })
}
