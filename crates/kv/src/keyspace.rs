//! One virtual host's keys and waits, and the helpers shared by all commands.

use ahash::RandomState;
use tanda_base::{Lsn, Millis, ReplyTo, VhostId, WallOffset};

use crate::body::{Body, Key, Map, NEVER, Set};
use crate::change::{Change, Counters};
use crate::datum::KeyType;
use crate::keyspaces::{Context, begin_kv_record};
use crate::list::List;
use crate::op::{KvError, KvReply};
use crate::ranking::Ranking;
use crate::store::Store;
use crate::typed::{Namespace, Objects, operations::concurrency};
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
    pub(crate) wall_offset: WallOffset,
    pub(crate) vhost: VhostId,
    pub(crate) objects: &'a dyn Objects,
    /// Changes are appended here.
    record: &'a mut Vec<u8>,
    append: &'a mut dyn FnMut(&[u8]) -> Lsn,
    /// Whether any change was appended.
    has_changes: bool,
    /// False while disk or memory is full.
    may_add: bool,
    keys_max: u32,
    /// Ids of the keys that the record changes, and whether it sets their version.
    touched: Vec<(u64, bool)>,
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
            vhost,
            objects: cx.objects,
            record: cx.record,
            append: cx.append,
            has_changes: false,
            may_add: cx.may_add,
            wall_offset: cx.wall_offset,
            keys_max: cx.keys_max,
            touched: Vec::new(),
            frees_names: false,
            replies: Vec::new(),
        }
    }

    /// The time for timestamps.
    pub(crate) const fn wall_now(&self) -> Millis {
        self.wall_offset.to_wall(self.now)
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
            let key = self.find_typed(now, name, KeyType::$variant)?;
            match key.map(|key| &key.body) {
                Some(Body::$variant(body)) => Ok(body),
                _ => Err(KvError::NotFound),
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
        self.find_in(now, Namespace::Keys, name)
    }

    pub(crate) fn find_in(&self, now: Millis, namespace: Namespace, name: &str) -> Option<&Key> {
        let found = self.store.find_in(namespace, name);
        found.filter(|key| !key.is_expired(now))
    }

    /// Like [`Self::find`], but fails if the key has another type.
    pub(crate) fn find_typed(
        &self,
        now: Millis,
        name: &str,
        key_type: KeyType,
    ) -> Result<Option<&Key>, KvError> {
        match self.find(now, name) {
            Some(key) if key.key_type() != key_type => Err(KvError::WrongType {
                found: key.key_type(),
            }),
            found => Ok(found),
        }
    }

    /// The log position that a reply about `name` must wait for.
    pub(crate) fn written(&self, name: &str) -> Lsn {
        let found = self.store.find(name);
        found.map_or(self.deleted_lsn, |key| key.written)
    }

    /// Appends a change to the record and applies it. The chunks of a blob end with its value.
    pub(crate) fn record_change(&mut self, step: &mut Step<'_>, id: u64, change: Change) {
        if matches!(change, Change::Value { .. } | Change::Deleted)
            && let Some(chunks) = self.store.chunks_of(id)
        {
            self.record_change(step, chunks.id, Change::Deleted);
        }
        change.encode(id, step.record);
        step.has_changes = true;
        step.frees_names |= matches!(change, Change::Deleted | Change::Renamed { .. });
        let sets_version = matches!(
            change,
            Change::Version { .. } | Change::Value { .. } | Change::Created { .. }
        );
        match step.touched.last_mut() {
            Some((last, has_version)) if *last == id => *has_version |= sets_version,
            _ => step.touched.push((id, sets_version)),
        }
        self.store.apply(id, change);
    }

    /// Appends the step's record to the log, if it has changes, and returns the new end of the log.
    pub(crate) fn commit(&mut self, step: &mut Step<'_>) -> Option<Lsn> {
        if !step.has_changes {
            return None;
        }
        for at in 0..step.touched.len() {
            // A value's version changes only with its payload, unless the command says otherwise.
            if let Some((id, false)) = step.touched.get(at).copied()
                && let Some(key) = self.store.keys.get(id)
                && key.body.storage() != KeyType::Value
            {
                self.raise_version(step, id);
            }
        }
        let end = (step.append)(step.record);
        for (id, _) in &step.touched {
            self.store.set_written(*id, end);
        }
        if step.frees_names {
            self.deleted_lsn = end;
        }
        self.newest_lsn = end;
        Some(end)
    }

    /// Adds one to a key's version, once per step.
    pub(crate) fn raise_version(&mut self, step: &mut Step<'_>, id: u64) {
        if let Some(key) = self.store.keys.get(id)
            && !step.touched.contains(&(id, true))
        {
            let version = key.version.saturating_add(1);
            self.record_change(step, id, Change::Version { version });
        }
    }

    /// A version that no deleted or renamed key has had.
    pub(crate) fn unused_version(&self) -> u64 {
        let retired = self.store.counters.version.max(self.store.retired_version);
        retired.saturating_add(1)
    }

    /// Checks the storage state and the key limit.
    pub(crate) fn check_capacity(&self, step: &Step<'_>, is_new: bool) -> Result<(), KvError> {
        if !step.may_add {
            return Err(KvError::Storage);
        }
        let max = step.keys_max;
        if is_new && self.store.count() >= max as usize {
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
        let version = self.unused_version();
        if key_type != KeyType::Value && version > 1 {
            self.record_change(step, id, Change::Version { version });
        }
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
        self.discard(step, id);
        self.serve_lock(step, &name);
    }

    /// Removes a key without passing its name on.
    pub(crate) fn discard(&mut self, step: &mut Step<'_>, id: u64) {
        self.retire_version(step, id);
        self.record_change(step, id, Change::Deleted);
    }

    pub(crate) fn remove_if_empty(&mut self, step: &mut Step<'_>, id: u64) {
        let key = self.store.keys.get(id);
        if key.is_some_and(Key::is_void) {
            self.remove(step, id);
        }
    }

    /// Retires the version of a deleted or renamed key, so that no later key reuses it.
    pub(crate) fn retire_version(&mut self, step: &mut Step<'_>, id: u64) {
        let Some(key) = self.store.keys.get(id) else {
            return;
        };
        let version = key.version;
        if key.body.storage() != KeyType::Value {
            if version > self.store.retired_version {
                self.record_change(step, 0, Change::Version { version });
            }
        } else if version > self.store.counters.version {
            let counters = Counters {
                version,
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
            if key.body.len() == 0 {
                return;
            }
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
        if !self.waits.has(WaitKind::Locks, name) {
            return;
        }
        if self.lock_end(step.now, name) == Ok(None)
            && let Some((reply, target)) = self.next_wait(step, WaitKind::Locks, name)
            && let WaitTarget::Lock { ttl_ms } = target
        {
            let granted = self.grant(step, name, ttl_ms, true);
            step.replies.push((reply, Ok(granted)));
        }
        let lease = self.find(step.now, name).and_then(|it| it.state().lease());
        let is_wanted = self.waits.has(WaitKind::Locks, name);
        let ends_at = lease.map(|it| it.until).filter(|_| is_wanted);
        self.waits.set_lease_end(name, ends_at);
    }

    /// Serves the clients that wait on a name which has a new key.
    pub(crate) fn serve_all(&mut self, step: &mut Step<'_>, name: &str) {
        self.serve_items(step, name);
        self.serve_lock(step, name);
        concurrency::serve_permits(self, step, name);
    }

    /// Times out overdue waits, then takes the first remaining one.
    pub(crate) fn next_wait(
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
    pub(crate) fn time_out_waits(&mut self, step: &mut Step<'_>, max: usize) -> bool {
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
        for _ in 0..budget {
            let Some(name) = self.waits.take_ended_lease(step.now) else {
                break;
            };
            self.remove_if_expired(step, &name);
            self.serve_lock(step, &name);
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
