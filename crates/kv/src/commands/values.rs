//! Values, counters and locks.

use tanda_base::Millis;

use super::ReplyBudget;
use crate::body::{Body, Key, NEVER};
use crate::change::Change;
use crate::datum::{Datum, KeyType};
use crate::keyspace::{Keyspace, Outcome, Step};
use crate::op::{Condition, KvError, KvReply, VersionedDatum};
use crate::typed::{Declaration, Lease, State};

impl Keyspace {
    fn value(&self, now: Millis, key: &str) -> Result<Option<VersionedDatum>, KvError> {
        let found = self.find_typed(now, key, KeyType::Value)?;
        Ok(found.and_then(|key| {
            let (value, version) = (self.store.value(key)?, key.version);
            Some(VersionedDatum { value, version })
        }))
    }

    pub(crate) fn value_get(&self, now: Millis, key: &str) -> Outcome {
        let value = self.value(now, key)?.ok_or(KvError::NotFound)?;
        Ok(KvReply::Value(value))
    }

    pub(crate) fn value_get_many(
        &self,
        now: Millis,
        keys: &[Box<str>],
        mut budget: ReplyBudget,
    ) -> Outcome {
        let mut values = Vec::with_capacity(keys.len());
        for key in keys {
            let value = self.value(now, key)?;
            budget.take(value.as_ref().map_or(0, |it| it.value.bytes.len()))?;
            values.push(value);
        }
        Ok(KvReply::Values(values))
    }

    pub(crate) fn value_set(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        datum: Datum,
        ttl_ms: Option<u64>,
        condition: Condition,
    ) -> Outcome {
        let found = self.value(step.now, key)?.map(|it| it.version);
        if condition.if_absent && found.is_some() {
            return Err(KvError::Exists);
        }
        let version = found.unwrap_or_default();
        if condition.if_version.is_some_and(|wanted| wanted != version) {
            return Err(KvError::VersionConflict { found: version });
        }
        let id = self.find_or_create(step, key, KeyType::Value, ttl_ms)?;
        let expires_at = step.expiry_after(ttl_ms);
        let before = self.store.keys.get(id).map_or(NEVER, |key| key.expires_at);
        let version = self.next_version(found);
        self.record_change(step, id, Change::Value { version, datum });
        if before != expires_at {
            self.record_change(step, id, Change::Expires { expires_at });
        }
        Ok(KvReply::Version(version))
    }

    /// The next version, never one that a deleted key of any kind had.
    fn next_version(&self, before: Option<u64>) -> u64 {
        before.map_or_else(|| self.unused_version(), |it| it.saturating_add(1))
    }

    pub(crate) fn value_swap(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        datum: Datum,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        let found = self.value(step.now, key)?;
        let id = self.find_or_create(step, key, KeyType::Value, ttl_ms)?;
        let version = self.next_version(found.as_ref().map(|it| it.version));
        self.record_change(step, id, Change::Value { version, datum });
        let previous = found.map(|it| it.value);
        Ok(KvReply::Swapped { previous, version })
    }

    pub(crate) fn value_delete(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        if_version: Option<u64>,
    ) -> Outcome {
        let Some(found) = self.value(step.now, key)? else {
            return Ok(KvReply::Bool(false));
        };
        if if_version.is_some_and(|wanted| wanted != found.version) {
            let found = found.version;
            return Err(KvError::VersionConflict { found });
        }
        Ok(self.delete(step, key))
    }

    pub(crate) fn counter_add(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        by: i64,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        let value = match self.counter(step.now, key) {
            Ok(value) => *value,
            Err(KvError::NotFound) => 0,
            Err(error) => return Err(error),
        };
        let sum = value.checked_add(by).ok_or(KvError::Overflow { value })?;
        self.counter_set(step, key, sum, ttl_ms)
    }

    pub(crate) fn counter_set(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        value: i64,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        let id = self.find_or_create(step, key, KeyType::Counter, ttl_ms)?;
        self.record_change(step, id, Change::Counter { value });
        Ok(KvReply::Integer(value))
    }

    /// Until when the lock is held; `None` if it is free.
    pub(crate) fn lock_end(&self, now: Millis, key: &str) -> Result<Option<Millis>, KvError> {
        let lock = self.find_typed(now, key, KeyType::Lock)?;
        Ok(lock.and_then(|lock| match lock.state().lease() {
            Some(lease) => lease.is_held(now).then_some(lease.until),
            None => Some(Millis(lock.expires_at)),
        }))
    }

    /// Changes the state of a declared key.
    pub(crate) fn set_state(&mut self, step: &mut Step<'_>, id: u64, state: State) {
        if let Some(data_type) = self.store.keys.get(id).map(Key::data_type) {
            let declaration = Box::new(Declaration { data_type, state });
            self.record_change(step, id, Change::Declared(declaration));
        }
    }

    /// Grants a free lock.
    pub(crate) fn grant(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        ttl_ms: u64,
        waited: bool,
    ) -> KvReply {
        let expires_at = step.expiry_after(Some(ttl_ms));
        let id = match self.find(step.now, key).map(|key| key.id) {
            Some(id) => {
                self.set_state(step, id, State::Lease(Lease::fenced(Millis(expires_at))));
                id
            }
            None => self.create(step, key, KeyType::Lock, expires_at),
        };
        let token = self.store.counters.token.saturating_add(1);
        self.record_change(step, id, Change::Lock { token });
        KvReply::Locked {
            key: key.into(),
            token,
            expires_at: Millis(expires_at),
            waited,
        }
    }

    /// The id and the lease of the lock, if it is held with `token`.
    fn held_lock(
        &self,
        now: Millis,
        key: &str,
        token: u64,
    ) -> Result<(u64, Option<Lease>), KvError> {
        let found = self.lock_end(now, key)?.and_then(|_| self.find(now, key));
        let lock = found.ok_or(KvError::NotFound)?;
        let is_token = matches!(lock.body, Body::Lock { token: held } if held == token);
        let held = is_token.then(|| (lock.id, lock.state().lease().cloned()));
        held.ok_or(KvError::StaleToken)
    }

    pub(crate) fn lock_renew(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        token: u64,
        ttl_ms: u64,
    ) -> Outcome {
        let (id, Some(lease)) = self.held_lock(step.now, key, token)? else {
            return self.set_expiry(step, key, ttl_ms);
        };
        let until = Millis(step.expiry_after(Some(ttl_ms)));
        self.set_state(step, id, State::Lease(Lease { until, ..lease }));
        self.serve_lock(step, key);
        Ok(KvReply::ExpiresAt(until))
    }

    pub(crate) fn lock_release(&mut self, step: &mut Step<'_>, key: &str, token: u64) -> Outcome {
        match self.held_lock(step.now, key, token)? {
            (id, None) => self.remove(step, id),
            (id, Some(_)) => {
                self.set_state(step, id, State::Lease(Lease::default()));
                self.serve_lock(step, key);
            }
        }
        Ok(KvReply::Bool(true))
    }
}
