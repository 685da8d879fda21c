//! Dispatches key-value commands. A command validates its input, then records its changes.

mod collections;
mod keys;
mod lists;
mod values;

use tanda_base::{Lsn, Millis, ReplyTo};

use crate::body::Key;
use crate::datum::KeyType;
use crate::keyspace::{Keyspace, Outcome, Step};
use crate::op::{
    AddedPart, KeyFilter, KvError, KvOp, KvRead, KvReply, KvWrite, ListSide, RemovedPart,
};
use crate::typed::{self, Namespace, State, operations::concurrency};
use crate::waits::WaitTarget;

/// Minimum size charged per reply entry, since short and empty entries cost work too.
const ENTRY_BYTES_MIN: usize = 16;

/// The remaining size of a reply.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplyBudget {
    left: usize,
    max: usize,
}

impl ReplyBudget {
    pub(crate) const fn new(max: usize) -> Self {
        Self { left: max, max }
    }

    /// Charges one entry.
    pub(crate) fn take(&mut self, bytes: usize) -> Result<(), KvError> {
        let left = self.left.checked_sub(bytes.max(ENTRY_BYTES_MIN));
        self.left = left.ok_or(KvError::AnswerTooLarge {
            bytes_max: self.max,
        })?;
        Ok(())
    }
}

impl Keyspace {
    /// Executes a command; `None` if it blocks. It may also complete other clients' waits.
    pub(crate) fn execute(
        &mut self,
        step: &mut Step<'_>,
        reply: ReplyTo,
        op: KvOp<impl KeyFilter>,
        budget: ReplyBudget,
    ) -> Option<Outcome> {
        Some(match op {
            KvOp::Read { key, read } => self.read(step.now, &key, &read, budget),
            KvOp::Write { key, write } => {
                // Log the removal of an expired key before writing to it.
                self.remove_if_expired(step, &key);
                self.write(step, &key, write)
            }
            KvOp::GetMany { keys } => self.value_get_many(step.now, &keys, budget),
            KvOp::Scan(scan) => {
                let is_listed = |key: &Key| key.namespace() == Namespace::Keys;
                self.scan(step.now, &scan, budget, &is_listed)
            }
            KvOp::Typed(command) => {
                return typed::execute(self, step, reply, *command, budget).transpose();
            }
            KvOp::Pop { key, side, wait_ms } => {
                return self.list_pop(step, reply, key, side, wait_ms);
            }
            KvOp::Acquire {
                key,
                ttl_ms,
                wait_ms,
            } => return self.lock_acquire(step, reply, key, ttl_ms, wait_ms),
        })
    }

    /// Undoes the pop or lock grant that `undelivered` reports.
    pub(crate) fn undo(&mut self, step: &mut Step<'_>, undelivered: KvReply) {
        if let KvReply::Taken { item, origin } = undelivered {
            self.restore_item(step, item, *origin);
        } else if let KvReply::Permit(id) = undelivered {
            concurrency::return_permit(self, step, id);
        } else if let KvReply::Locked {
            key,
            token,
            waited: true,
            ..
        } = undelivered
        {
            self.remove_if_expired(step, &key);
            // An error means that the token no longer holds the lock.
            drop(self.lock_release(step, &key, token));
        }
    }

    fn write(&mut self, step: &mut Step<'_>, key: &str, write: KvWrite) -> Outcome {
        match write {
            KvWrite::Delete => Ok(self.delete(step, key)),
            KvWrite::Expire { ttl_ms } => self.set_expiry(step, key, ttl_ms),
            KvWrite::Persist => self.persist(step, key),
            KvWrite::Rename { to } => self.rename(step, key, to),
            KvWrite::SetValue {
                value,
                ttl_ms,
                condition,
            } => self.value_set(step, key, value, ttl_ms, condition),
            KvWrite::DeleteValue { if_version } => self.value_delete(step, key, if_version),
            KvWrite::SwapValue { value, ttl_ms } => self.value_swap(step, key, value, ttl_ms),
            KvWrite::AddCounter { by, ttl_ms } => self.counter_add(step, key, by, ttl_ms),
            KvWrite::SetCounter { value, ttl_ms } => self.counter_set(step, key, value, ttl_ms),
            KvWrite::RenewLock { token, ttl_ms } => self.lock_renew(step, key, token, ttl_ms),
            KvWrite::ReleaseLock { token } => self.lock_release(step, key, token),
            KvWrite::Add { part, ttl_ms } => self.add(step, key, part, ttl_ms),
            KvWrite::Remove(part) => self.remove_part(step, key, part),
        }
    }

    fn add(
        &mut self,
        step: &mut Step<'_>,
        key: &str,
        part: AddedPart,
        ttl_ms: Option<u64>,
    ) -> Outcome {
        match part {
            AddedPart::Field { field, value } => self.map_set(step, key, field, value, ttl_ms),
            AddedPart::ToField { field, by } => self.map_add(step, key, field, by, ttl_ms),
            AddedPart::Items { values, side } => self.list_push(step, key, values, side, ttl_ms),
            AddedPart::Members(members) => self.set_add(step, key, members, ttl_ms),
            AddedPart::Score { member, score } => {
                self.ranking_add(step, key, member, score, ttl_ms)
            }
        }
    }

    fn remove_part(&mut self, step: &mut Step<'_>, key: &str, part: RemovedPart) -> Outcome {
        match part {
            RemovedPart::Field(field) => self.map_remove(step, key, field),
            RemovedPart::ItemsBut(range) => self.list_trim(step, key, range),
            RemovedPart::Members(members) => self.set_remove(step, key, members),
            RemovedPart::Score(member) => self.ranking_remove(step, key, member),
        }
    }

    fn read(&self, now: Millis, key: &str, read: &KvRead, budget: ReplyBudget) -> Outcome {
        match read {
            KvRead::Exists => Ok(KvReply::Bool(self.find(now, key).is_some())),
            KvRead::Kind => self.kind(now, key),
            KvRead::Ttl => self.ttl(now, key),
            KvRead::Value => self.value_get(now, key),
            KvRead::Counter => self.counter(now, key).copied().map(KvReply::Integer),
            KvRead::Field(field) => self.map_get(now, key, field),
            KvRead::Fields => self.map_all(now, key, budget),
            KvRead::Items(range) => self.list_range(now, key, *range, budget),
            KvRead::Contains(member) => {
                let set = self.set(now, key)?;
                Ok(KvReply::Bool(set.members().contains(member.as_bytes())))
            }
            KvRead::Members => self.set_members(now, key, budget),
            KvRead::Score(member) => self.ranking_score(now, key, member),
            KvRead::Rank { member, reverse } => self.ranking_rank(now, key, member, *reverse),
            KvRead::Range(part) => self.ranking_range(now, key, *part, budget),
            KvRead::Length(key_type) => {
                let found = self.find_typed(now, key, *key_type)?;
                let key = found.ok_or(KvError::NotFound)?;
                Ok(count(key.body.len()))
            }
        }
    }

    /// The newest record affecting the keys of `op`.
    pub(crate) fn depends_on(&self, op: &KvOp<impl KeyFilter>) -> Lsn {
        match op {
            KvOp::Scan(_) => self.newest_lsn,
            KvOp::Typed(command) => {
                let key = command.key().and_then(|it| self.store.find(it));
                key.map_or(self.newest_lsn, |it| it.written)
            }
            KvOp::GetMany { keys } => {
                let written = keys.iter().map(|key| self.written(key));
                written.max().unwrap_or(Lsn::ZERO)
            }
            KvOp::Write {
                key,
                write: KvWrite::Rename { to },
            } => self.written(key).max(self.written(to)),
            KvOp::Read { key, .. }
            | KvOp::Write { key, .. }
            | KvOp::Pop { key, .. }
            | KvOp::Acquire { key, .. } => self.written(key),
        }
    }

    /// Registers a wait; returns false if `wait_ms` is zero.
    pub(crate) fn wait(
        &mut self,
        step: &Step<'_>,
        reply: ReplyTo,
        key: Box<str>,
        target: WaitTarget,
        wait_ms: u64,
    ) -> bool {
        if wait_ms == 0 {
            return false;
        }
        let deadline = step.now.after_ms(wait_ms);
        self.waits.add(reply, key, target, deadline);
        true
    }

    fn list_pop(
        &mut self,
        step: &mut Step<'_>,
        reply: ReplyTo,
        key: Box<str>,
        side: ListSide,
        wait_ms: u64,
    ) -> Option<Outcome> {
        self.remove_if_expired(step, &key);
        let found = self.find_typed(step.now, &key, KeyType::List);
        match found {
            Err(error) => Some(Err(error)),
            Ok(Some(key)) if key.body.len() > 0 => Some(self.pop_item(step, key.id, side)),
            Ok(Some(key)) if *key.state() == State::Closed => Some(Err(KvError::NotFound)),
            Ok(_) => {
                let is_waiting = self.wait(step, reply, key, WaitTarget::Item { side }, wait_ms);
                (!is_waiting).then_some(Err(KvError::NotFound))
            }
        }
    }

    fn lock_acquire(
        &mut self,
        step: &mut Step<'_>,
        reply: ReplyTo,
        key: Box<str>,
        ttl_ms: u64,
        wait_ms: u64,
    ) -> Option<Outcome> {
        self.remove_if_expired(step, &key);
        match self.lock_end(step.now, &key) {
            Err(error) => Some(Err(error)),
            Ok(None) => {
                let has_room = self.check_capacity(step, self.store.find(&key).is_none());
                Some(has_room.map(|()| self.grant(step, &key, ttl_ms, false)))
            }
            Ok(Some(until)) => {
                let target = WaitTarget::Lock { ttl_ms };
                let is_waiting = self.wait(step, reply, key.clone(), target, wait_ms);
                self.serve_lock(step, &key);
                (!is_waiting).then_some(Err(KvError::Held { until }))
            }
        }
    }
}

pub(crate) const fn count(len: usize) -> KvReply {
    KvReply::Count(len as u64)
}
