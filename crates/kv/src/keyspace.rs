//! One virtual host's keys and waits, and the helpers shared by all commands.

use ahash::RandomState;
use tanda_base::{Lsn, Millis, ReplyTo, VhostId};

use crate::body::{Body, Key, Map, NEVER, Set};
use crate::change::{Change, Counters};
use crate::datum::KeyType;
use crate::keyspaces::{Context, begin_kv_record};
use crate::list::List;
use crate::op::{KvError, KvReply};
use crate::ranking::Ranking;
use crate::store::Store;
use crate::waits::{WaitKind, WaitTarget, Waits};

/// The result of a command.
pub(crate) type Outcome = Result<KvReply, KvError>;

/// The key-value store of one virtual host.
#[derive(Debug)]
pub(crate) struct Keyspace {
    pub(crate) store: Store,
    pub(crate) waits: Waits,
    /// The newest record that deleted or renamed a key.
    pub(crate) deleted_lsn: Lsn,
    /// The newest record of this keyspace.
    pub(crate) newest_lsn: Lsn,
}

/// The record and the replies that one request or timer pass produces.
pub(crate) struct Step<'a> {
    pub(crate) now: Millis,
    /// Changes are appended here.
    record: &'a mut Vec<u8>,
    append: &'a mut dyn FnMut(&[u8]) -> Lsn,
    /// Whether any change was appended.
    has_changes: bool,
    /// False while disk or memory is full.
    may_add: bool,
    keys_max: u32,
    /// Ids of the keys that the record changes.
    touched: Vec<u64>,
    /// The record deletes or renames a key.
    frees_names: bool,
    /// Replies to waits that this step completed.
    pub(crate) replies: Vec<(ReplyTo, Outcome)>,
}

impl<'a> Step<'a> {
    pub(crate) fn begin(cx: &'a mut Context<'_>, vhost: VhostId) -> Self {
        begin_kv_record(cx.record, cx.now, vhost);
        Self {
            now: cx.now,
            record: cx.record,
            append: cx.append,
            has_changes: false,
            may_add: cx.may_add,
            keys_max: cx.keys_max,
            touched: Vec::new(),
            frees_names: false,
            replies: Vec::new(),
        }
    }

    /// When a key with this TTL expires. A huge TTL still counts as a TTL, not as `NEVER`.
    pub(crate) const fn expiry_after(&self, ttl_ms: Option<u64>) -> u64 {
        match ttl_ms {
            Some(ttl_ms) => {
                let at = self.now.after_ms(ttl_ms).0;
                if at == NEVER { NEVER - 1 } else { at }
            }
            None => NEVER,
        }
    }
}

/// Defines an accessor that returns a key's body if it has the given type.
macro_rules! typed {
    ($name:ident, $variant:ident, $type:ty) => {
        pub(crate) fn $name(&self, now: Millis, name: &str) -> Result<&$type, KvError> {
            let key = self.find(now, name).ok_or(KvError::NotFound)?;
            match &key.body {
                Body::$variant(body) => Ok(body),
                other => Err(KvError::WrongType {
                    found: other.key_type(),
                }),
            }
        }
    };
}

impl Keyspace {
    pub(crate) fn new(hasher: &RandomState) -> Self {
        Self {
            store: Store::new(hasher),
            waits: Waits::default(),
            deleted_lsn: Lsn::ZERO,
            newest_lsn: Lsn::ZERO,
        }
    }

    typed!(counter, Counter, i64);
    typed!(map, Map, Map);
    typed!(list, List, List);
    typed!(set, Set, Set);
    typed!(ranking, Ranking, Ranking);

    /// Finds a key that has not expired.
    pub(crate) fn find(&self, now: Millis, name: &str) -> Option<&Key> {
        self.store.find(name).filter(|key| !key.is_expired(now))
    }

    /// Like [`Self::find`], but fails if the key has another type.
    pub(crate) fn find_typed(
        &self,
        now: Millis,
        name: &str,
        key_type: KeyType,
    ) -> Result<Option<&Key>, KvError> {
        match self.find(now, name) {
            Some(key) if key.body.key_type() != key_type => Err(KvError::WrongType {
                found: key.body.key_type(),
            }),
            found => Ok(found),
        }
    }

    /// The log position that a reply about `name` must wait for.
    pub(crate) fn written(&self, name: &str) -> Lsn {
        let found = self.store.find(name);
        found.map_or(self.deleted_lsn, |key| key.written)
    }

    /// Appends a change to the record and applies it.
    pub(crate) fn record_change(&mut self, step: &mut Step<'_>, id: u64, change: Change) {
        change.encode(id, step.record);
        step.has_changes = true;
        step.frees_names |= matches!(change, Change::Deleted | Change::Renamed { .. });
        if step.touched.last() != Some(&id) {
            step.touched.push(id);
        }
        self.store.apply(id, change);
    }

    /// Appends the step's record to the log, if it has changes, and returns the new end of the log.
    pub(crate) fn commit(&mut self, step: &mut Step<'_>) -> Option<Lsn> {
        if !step.has_changes {
            return None;
        }
        let end = (step.append)(step.record);
        for id in &step.touched {
            self.store.set_written(*id, end);
        }
        if step.frees_names {
            self.deleted_lsn = end;
        }
        self.newest_lsn = end;
        Some(end)
    }

    /// Checks the storage state and the key limit.
    pub(crate) fn check_capacity(&self, step: &Step<'_>, is_new: bool) -> Result<(), KvError> {
        if !step.may_add {
            return Err(KvError::Storage);
        }
        let max = step.keys_max;
        if is_new && self.store.keys.len() >= max as usize {
            return Err(KvError::TooManyKeys { max });
        }
        Ok(())
    }

    /// Creates an empty key. The name must be unused.
    pub(crate) fn create(
        &mut self,
        step: &mut Step<'_>,
        name: &str,
        key_type: KeyType,
        expires_at: u64,
    ) -> u64 {
        let id = self.store.counters.id.saturating_add(1);
        let name = name.into();
        let change = Change::Created {
            key_type,
            expires_at,
            name,
        };
        self.record_change(step, id, change);
        id
    }

    /// Finds a key of type `key_type`, or creates it with `ttl_ms`.
    pub(crate) fn find_or_create(
        &mut self,
        step: &mut Step<'_>,
        name: &str,
        key_type: KeyType,
        ttl_ms: Option<u64>,
    ) -> Result<u64, KvError> {
        let found = self.find_typed(step.now, name, key_type)?.map(|key| key.id);
        self.check_capacity(step, found.is_none())?;
        Ok(match found {
            Some(id) => id,
            None => self.create(step, name, key_type, step.expiry_after(ttl_ms)),
        })
    }

    /// Removes a key and grants the lock of that name to the next waiter.
    pub(crate) fn remove(&mut self, step: &mut Step<'_>, id: u64) {
        let Some(key) = self.store.keys.get(id) else {
            return;
        };
        let name = key.name.clone();
        self.retire_version(step, id);
        self.record_change(step, id, Change::Deleted);
        self.serve_lock(step, &name);
    }

    pub(crate) fn remove_if_empty(&mut self, step: &mut Step<'_>, id: u64) {
        let key = self.store.keys.get(id);
        if key.is_some_and(|key| key.body.len() == 0) {
            self.remove(step, id);
        }
    }

    /// Retires the version of a deleted or renamed value, so that no later value reuses it.
    pub(crate) fn retire_version(&mut self, step: &mut Step<'_>, id: u64) {
        let body = self.store.keys.get(id).map(|key| &key.body);
        if let Some(Body::Value { version, .. }) = body
            && *version > self.store.counters.version
        {
            let counters = Counters {
                version: *version,
                ..Counters::default()
            };
            self.record_change(step, 0, Change::Counters(counters));
        }
    }

    /// Removes the key if it has expired, so that a write does not find it.
    pub(crate) fn remove_if_expired(&mut self, step: &mut Step<'_>, name: &str) {
        let found = self.store.find(name);
        if let Some(id) = found
            .filter(|key| key.is_expired(step.now))
            .map(|key| key.id)
        {
            self.remove(step, id);
        }
    }

    /// Hands list items to waiting clients.
    pub(crate) fn serve_items(&mut self, step: &mut Step<'_>, name: &str) {
        while self.waits.has(WaitKind::Items, name) {
            let Ok(Some(key)) = self.find_typed(step.now, name, KeyType::List) else {
                return;
            };
            let id = key.id;
            let Some((reply, target)) = self.next_wait(step, WaitKind::Items, name) else {
                return;
            };
            let WaitTarget::Item { side } = target else {
                continue;
            };
            let taken = self.pop_item(step, id, side);
            step.replies.push((reply, taken));
        }
    }

    /// Grants a free lock to the next waiter.
    pub(crate) fn serve_lock(&mut self, step: &mut Step<'_>, name: &str) {
        let is_wanted = self.waits.has(WaitKind::Locks, name);
        if !is_wanted || self.find(step.now, name).is_some() {
            return;
        }
        if let Some((reply, target)) = self.next_wait(step, WaitKind::Locks, name)
            && let WaitTarget::Lock { ttl_ms } = target
        {
            let granted = self.grant(step, name, ttl_ms, true);
            step.replies.push((reply, Ok(granted)));
        }
    }

    /// Times out overdue waits, then takes the first remaining one.
    fn next_wait(
        &mut self,
        step: &mut Step<'_>,
        kind: WaitKind,
        name: &str,
    ) -> Option<(ReplyTo, WaitTarget)> {
        self.time_out_waits(step, usize::MAX);
        let wait = self.waits.take_first(kind, name)?;
        Some((wait.reply, wait.target))
    }

    /// Times out at most `max` overdue waits. Returns true if more may be due.
    fn time_out_waits(&mut self, step: &mut Step<'_>, max: usize) -> bool {
        for _ in 0..max {
            let Some(wait) = self.waits.take_timed_out(step.now) else {
                return false;
            };
            step.replies.push((wait.reply, Err(KvError::TimedOut)));
        }
        true
    }

    /// Background work: times out waits, expires keys and frees deleted collections.
    pub(crate) fn run_timers(&mut self, step: &mut Step<'_>, budget: usize) {
        self.time_out_waits(step, budget);
        for _ in 0..budget {
            let due = self.store.first_expiry();
            let Some((_, id)) = due.filter(|(at, _)| *at <= step.now.0) else {
                break;
            };
            self.remove(step, id);
        }
        self.store.free_garbage(budget);
    }

    /// The next key expiry or wait timeout.
    pub(crate) fn next_time(&self) -> Option<Millis> {
        let expiry = self.store.first_expiry().map(|(at, _)| Millis(at));
        [expiry, self.waits.first_deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.store.memory_bytes() + self.waits.memory_bytes()
    }

    pub(crate) fn assert_invariants(&self) {
        self.store.assert_invariants();
        self.waits.assert_invariants();
    }
}
