//! One virtual host's keys and waits, and the helpers shared by all commands.

use ahash::RandomState;

use super::body::{Body, Key, Map, NEVER, Set};
use super::change::{Change, Counters};
use super::datum::KeyType;
use super::list::List;
use super::op::{KvError, KvReply};
use super::ranking::Ranking;
use super::store::Store;
use super::waits::{WaitKind, Waits, Wanted};
use crate::{Lsn, Millis, ReplyTo};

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
    pub(crate) newest: Lsn,
}

/// The record and replies produced by one step.
#[derive(Debug)]
pub(crate) struct Step<'a> {
    pub(crate) now: Millis,
    /// Changes are appended here.
    pub(crate) record: &'a mut Vec<u8>,
    /// Whether any change was appended.
    pub(crate) has_changes: bool,
    /// False while disk or memory is full.
    pub(crate) may_add: bool,
    pub(crate) keys_max: u32,
    /// Ids of the keys that the record changes.
    touched: Vec<u64>,
    /// The record deletes or renames a key.
    frees_names: bool,
    /// Replies to waits that this step completed.
    pub(crate) replies: Vec<(ReplyTo, Outcome)>,
}

impl<'a> Step<'a> {
    pub(crate) const fn new(now: Millis, record: &'a mut Vec<u8>) -> Self {
        Self {
            now,
            record,
            has_changes: false,
            may_add: true,
            keys_max: u32::MAX,
            touched: Vec::new(),
            frees_names: false,
            replies: Vec::new(),
        }
    }

    pub(crate) const fn ends_at(&self, ttl_ms: Option<u64>) -> u64 {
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
            let key = self.live(now, name).ok_or(KvError::NotFound)?;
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
            newest: Lsn::ZERO,
        }
    }

    typed!(counter, Counter, i64);
    typed!(map, Map, Map);
    typed!(list, List, List);
    typed!(set, Set, Set);
    typed!(ranking, Ranking, Ranking);

    /// Finds a key that has not expired.
    pub(crate) fn live(&self, now: Millis, name: &str) -> Option<&Key> {
        self.store.find(name).filter(|key| !key.is_expired(now))
    }

    /// Like [`Self::live`], but fails if the key has another type.
    pub(crate) fn live_of(
        &self,
        now: Millis,
        name: &str,
        of: KeyType,
    ) -> Result<Option<&Key>, KvError> {
        match self.live(now, name) {
            Some(key) if key.body.key_type() != of => Err(KvError::WrongType {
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
    pub(crate) fn put(&mut self, step: &mut Step<'_>, id: u64, change: Change) {
        change.encode(id, step.record);
        step.has_changes = true;
        step.frees_names |= matches!(change, Change::Deleted | Change::Renamed { .. });
        if step.touched.last() != Some(&id) {
            step.touched.push(id);
        }
        self.store.apply(id, change);
    }

    /// Sets the log position of the keys that the step changed.
    pub(crate) fn note_written(&mut self, step: &Step<'_>, at: Lsn) {
        for id in &step.touched {
            self.store.note_written(*id, at);
        }
        if step.frees_names {
            self.deleted_lsn = at;
        }
        self.newest = at;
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
        of: KeyType,
        expires_at: u64,
    ) -> u64 {
        let id = self.store.counters.id.saturating_add(1);
        let name = name.into();
        let change = Change::Created {
            of,
            expires_at,
            name,
        };
        self.put(step, id, change);
        id
    }

    /// Finds a key of type `of`, or creates it with `ttl_ms`.
    pub(crate) fn open(
        &mut self,
        step: &mut Step<'_>,
        name: &str,
        of: KeyType,
        ttl_ms: Option<u64>,
    ) -> Result<u64, KvError> {
        let found = self.live_of(step.now, name, of)?.map(|key| key.id);
        self.check_capacity(step, found.is_none())?;
        Ok(match found {
            Some(id) => id,
            None => self.create(step, name, of, step.ends_at(ttl_ms)),
        })
    }

    /// Removes a key and grants the lock of that name to the next waiter.
    pub(crate) fn remove(&mut self, step: &mut Step<'_>, id: u64) {
        let Some(key) = self.store.keys.get(id) else {
            return;
        };
        let name = key.name.clone();
        self.keep_version(step, id);
        self.put(step, id, Change::Deleted);
        self.serve_lock(step, &name);
    }

    pub(crate) fn remove_if_empty(&mut self, step: &mut Step<'_>, id: u64) {
        let key = self.store.keys.get(id);
        if key.is_some_and(|key| key.body.len() == 0) {
            self.remove(step, id);
        }
    }

    /// Retires the version of a deleted or renamed value, so that no later value reuses it.
    pub(crate) fn keep_version(&mut self, step: &mut Step<'_>, id: u64) {
        let body = self.store.keys.get(id).map(|key| &key.body);
        if let Some(Body::Value { version, .. }) = body
            && *version > self.store.counters.version
        {
            let counters = Counters {
                version: *version,
                ..Counters::default()
            };
            self.put(step, 0, Change::Counters(counters));
        }
    }

    /// Removes the key if it has expired, so that a write does not find it.
    pub(crate) fn expire(&mut self, step: &mut Step<'_>, name: &str) {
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
            let Ok(Some(key)) = self.live_of(step.now, name, KeyType::List) else {
                return;
            };
            let id = key.id;
            let Some(wait) = self.next_wait(step, WaitKind::Items, name) else {
                return;
            };
            let Wanted::Item { side } = wait.1 else {
                continue;
            };
            let taken = self.take_item(step, id, side);
            step.replies.push((wait.0, taken));
        }
    }

    /// Grants a free lock to the next waiter.
    pub(crate) fn serve_lock(&mut self, step: &mut Step<'_>, name: &str) {
        let is_wanted = self.waits.has(WaitKind::Locks, name);
        if !is_wanted || self.live(step.now, name).is_some() {
            return;
        }
        if let Some((reply, wanted)) = self.next_wait(step, WaitKind::Locks, name)
            && let Wanted::Lock { ttl_ms } = wanted
        {
            let granted = self.grant(step, name, ttl_ms, true);
            step.replies.push((reply, Ok(granted)));
        }
    }

    /// Times out overdue waits, then takes the first remaining one.
    fn next_wait(
        &mut self,
        step: &mut Step<'_>,
        line: WaitKind,
        name: &str,
    ) -> Option<(ReplyTo, Wanted)> {
        self.end_waits(step, usize::MAX);
        let wait = self.waits.take_first(line, name)?;
        Some((wait.reply, wait.wanted))
    }

    /// Times out at most `max` overdue waits. Returns true if more may be due.
    fn end_waits(&mut self, step: &mut Step<'_>, max: usize) -> bool {
        for _ in 0..max {
            let Some(wait) = self.waits.take_timed_out(step.now) else {
                return false;
            };
            step.replies.push((wait.reply, Err(KvError::TimedOut)));
        }
        true
    }

    /// Background work: times out waits, expires keys and frees deleted collections.
    pub(crate) fn run(&mut self, step: &mut Step<'_>, budget: usize) {
        self.end_waits(step, budget);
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
        [expiry, self.waits.first_end()].into_iter().flatten().min()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.store.memory_bytes() + self.waits.memory_bytes()
    }

    pub(crate) fn assert_invariants(&self) {
        self.store.assert_invariants();
        self.waits.assert_invariants();
    }
}
