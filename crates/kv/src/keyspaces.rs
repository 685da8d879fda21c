//! The public entry point: the keyspaces of all virtual hosts.

use std::collections::BTreeMap;

use ahash::RandomState;
use tanda_base::encode::begin_record;
use tanda_base::{ConnId, Lsn, Millis, Reader, ReplayError, ReplyTo, VhostId, WallOffset};

use crate::change::Change;
use crate::commands::ReplyBudget;
use crate::keyspace::{Keyspace, Outcome, Step};
use crate::op::{KeyFilter, KvError, KvReply, KvRequest};
use crate::snapshot::Slice;
use crate::store::Store;
use crate::typed::{DataType, Namespace, Objects};

/// The kind byte in the header of key-value records.
pub const RECORD_KIND: u8 = 28;

/// Expired keys, timed-out waits and elements of deleted collections handled per pass.
const TIMER_BUDGET: usize = 1_024;

/// The key-value stores of all virtual hosts.
///
/// A new value is in recovery: [`apply`](Self::apply) the records of the snapshot and the log,
/// then call [`start`](Self::start) before executing requests.
#[derive(Debug)]
pub struct Keyspaces {
    spaces: BTreeMap<VhostId, Keyspace>,
    /// The virtual hosts that the snapshot in progress has not finished; the next one is last.
    unwritten: Vec<VhostId>,
    /// The keys of a virtual host that was deleted while the snapshot was writing it. The snapshot
    /// finishes them, because a partly written key would be invalid.
    deleted: Option<Store>,
    hasher: RandomState,
    is_live: bool,
    /// The end of the log at startup.
    start: Lsn,
}

/// The time, the limits and the log for a call that may write.
pub struct Context<'a> {
    /// The current time.
    pub now: Millis,
    /// Converts the times that clients send and see.
    pub wall_offset: WallOffset,
    /// False while disk or memory is full; commands that need space then fail.
    pub may_add: bool,
    /// Maximum keys per virtual host.
    pub keys_max: u32,
    /// The broker's queues and exchanges.
    pub objects: &'a dyn Objects,
    /// A reusable buffer for the record being written.
    pub record: &'a mut Vec<u8>,
    /// Appends a record to the log and returns the new end of the log.
    pub append: &'a mut dyn FnMut(&[u8]) -> Lsn,
}

/// The reply to a request.
#[derive(Clone, Debug, PartialEq)]
pub struct Reply {
    /// The request.
    pub to: ReplyTo,
    /// The virtual host of the request.
    pub vhost: VhostId,
    /// The reply may be sent once the log is durable up to this position.
    pub after: Lsn,
    /// The result of the command.
    pub result: Result<KvReply, KvError>,
}

impl Keyspaces {
    /// Creates an empty store.
    #[must_use]
    pub fn new(hasher: &RandomState) -> Self {
        Self {
            spaces: BTreeMap::new(),
            unwritten: Vec::new(),
            deleted: None,
            hasher: hasher.clone(),
            is_live: false,
            start: Lsn::ZERO,
        }
    }

    /// Executes a command and writes at most one record. Returns the command's reply, unless it
    /// blocks, followed by the replies to the waits that it completed.
    pub fn execute<F: KeyFilter>(
        &mut self,
        cx: &mut Context<'_>,
        to: ReplyTo,
        request: KvRequest<F>,
    ) -> impl Iterator<Item = Reply> + use<F> {
        let (vhost, op) = (request.vhost, request.op);
        let budget = ReplyBudget::new(request.answer_bytes_max);
        let space = self.find_or_create(vhost);
        let depends_on = space.depends_on(&op);
        let mut step = Step::begin(cx, vhost);
        let result = space.execute(&mut step, to, op, budget);
        let written = space.commit(&mut step);
        let reply = result.map(|result| Reply {
            to,
            vhost,
            after: written.unwrap_or(depends_on),
            result,
        });
        reply
            .into_iter()
            .chain(wait_replies(step.replies, vhost, written))
    }

    /// Undoes a pop or lock grant whose reply never reached the client on `conn`, and drops that
    /// connection's waits. Returns the replies to the waits that receive the item or lock.
    pub fn undo(
        &mut self,
        cx: &mut Context<'_>,
        conn: ConnId,
        vhost: VhostId,
        undelivered: KvReply,
    ) -> impl Iterator<Item = Reply> + use<> {
        // Do not hand the item or lock to another wait on the same connection.
        self.forget_conn(conn);
        let space = self.find_or_create(vhost);
        let mut step = Step::begin(cx, vhost);
        space.undo(&mut step, undelivered);
        let written = space.commit(&mut step);
        wait_replies(step.replies, vhost, written)
    }

    /// Whether a client's key has this name.
    #[must_use]
    pub fn contains(&self, now: Millis, vhost: VhostId, name: &str) -> bool {
        let space = self.spaces.get(&vhost);
        space.is_some_and(|it| it.find(now, name).is_some())
    }

    /// Deletes the marker of a deleted queue or exchange, if it has one.
    pub fn forget_object(
        &mut self,
        cx: &mut Context<'_>,
        vhost: VhostId,
        name: &str,
        data_type: DataType,
        id: u64,
    ) {
        if let Some(space) = self.spaces.get_mut(&vhost)
            && let Some(marker) = space.store.find_in(Namespace::Markers, name)
            && marker.data_type().is_broker_queue() == data_type.is_broker_queue()
            && marker.state().object_id() == Some(id)
        {
            let (mut step, id) = (Step::begin(cx, vhost), marker.id);
            space.discard(&mut step, id);
            space.commit(&mut step);
        }
    }

    /// Expires keys, times out waits and frees deleted collections, up to a fixed budget. Call it
    /// while [`has_work`](Self::has_work) is true.
    #[must_use]
    pub fn run_timers(&mut self, cx: &mut Context<'_>) -> Vec<Reply> {
        let mut replies = Vec::new();
        if !self.has_work(cx.now) {
            return replies;
        }
        for (vhost, space) in &mut self.spaces {
            let mut step = Step::begin(cx, *vhost);
            space.run_timers(&mut step, TIMER_BUDGET);
            let written = space.commit(&mut step);
            replies.extend(wait_replies(step.replies, *vhost, written));
        }
        replies
    }

    /// Frees about `budget` elements of deleted collections, for a replica, which runs no timers.
    /// Returns false if there were none.
    pub fn free_garbage(&mut self, budget: usize) -> bool {
        let space = self.spaces.values_mut().find(|it| it.store.has_garbage());
        space.map(|it| it.store.free_garbage(budget)).is_some()
    }

    /// Cancels a blocked command and returns its `Cancelled` reply; `None` if there is none.
    #[must_use]
    pub fn cancel(&mut self, to: ReplyTo) -> Option<Reply> {
        self.spaces.iter_mut().find_map(|(vhost, space)| {
            space.waits.take(to).map(|_| Reply {
                to,
                vhost: *vhost,
                after: Lsn::ZERO,
                result: Err(KvError::Cancelled),
            })
        })
    }

    /// Drops a closed connection's waits.
    pub fn forget_conn(&mut self, conn: ConnId) {
        for space in self.spaces.values_mut() {
            space.waits.remove_conn(conn);
        }
    }

    /// Fails the waits of a virtual host that is about to be deleted. The replies wait for `after`.
    #[must_use]
    pub fn fail_waits(&mut self, vhost: VhostId, after: Lsn) -> Vec<Reply> {
        let Some(space) = self.spaces.get_mut(&vhost) else {
            return Vec::new();
        };
        let waits = core::iter::from_fn(|| space.waits.take_timed_out(Millis::NEVER));
        let replies = waits.map(|wait| Reply {
            to: wait.reply,
            vhost,
            after,
            result: Err(KvError::VhostNotFound),
        });
        replies.collect()
    }

    /// Replays a record of [`RECORD_KIND`]; `reader` is positioned after the header.
    ///
    /// # Errors
    /// The record is malformed.
    pub fn apply(&mut self, reader: &mut Reader<'_>) -> Result<(), ReplayError> {
        let space = self.find_or_create(VhostId(reader.u32()?));
        while reader.has_more() {
            let (id, change) = Change::decode(reader)?;
            space.store.apply(id, change);
        }
        Ok(())
    }

    /// Drops a deleted virtual host's keyspace.
    pub fn apply_vhost_deleted(&mut self, vhost: VhostId) {
        if let Some(space) = self.spaces.remove(&vhost)
            && space.store.is_partly_written()
        {
            self.deleted = Some(space.store);
        }
    }

    /// Begins a snapshot of the present keys. Call [`Self::snapshot`] until it is complete.
    pub fn begin_snapshot(&mut self) {
        self.unwritten = self.spaces.keys().rev().copied().collect();
        self.deleted = None;
        for space in self.spaces.values_mut() {
            space.store.begin_snapshot();
        }
    }

    /// Appends the records of about `budget` more keys and elements to `out`, and reduces `budget`
    /// accordingly. Returns true when the snapshot is complete.
    #[must_use]
    pub fn snapshot(&mut self, now: Millis, budget: &mut usize, out: &mut Vec<Vec<u8>>) -> bool {
        let Some(vhost) = self.unwritten.last().copied() else {
            return true;
        };
        let mut slice = Slice::new(now, vhost, *budget, out);
        let present = self.spaces.get_mut(&vhost).map(|it| &mut it.store);
        let store = self.deleted.as_mut().or(present);
        if store.is_none_or(|it| it.write_snapshot(&mut slice)) {
            self.unwritten.pop();
            self.deleted = None;
        }
        *budget = slice.finish();
        self.unwritten.is_empty()
    }

    /// Removes the keys that [`Self::start`] would reject, and appends the records of their
    /// deletion to `out`. Returns their names, except those of internal keys.
    pub fn repair(&mut self, now: Millis, out: &mut Vec<Vec<u8>>) -> Vec<(VhostId, Box<str>)> {
        let mut names = Vec::new();
        for (vhost, space) in &mut self.spaces {
            for (id, name) in space.store.repair() {
                let mut record = Vec::new();
                begin_kv_record(&mut record, now, *vhost);
                Change::Deleted.encode(id, &mut record);
                out.push(record);
                names.extend(name.map(|it| (*vhost, it)));
            }
        }
        names
    }

    /// Ends recovery and builds the name index and timers. `end` is the end of the log.
    ///
    /// # Errors
    /// Two keys have the same name, a collection is empty or a blob is incomplete, which an intact
    /// log never causes.
    pub fn start(&mut self, end: Lsn) -> Result<(), ReplayError> {
        (self.is_live, self.start) = (true, end);
        for (vhost, space) in &mut self.spaces {
            let started = space.store.start();
            started.map_err(|problem| ReplayError {
                problem: format!("virtual host {}: {problem}", vhost.0),
            })?;
            (space.deleted_lsn, space.newest_lsn) = (end, end);
            space.store.keys.change_all(|key| key.written = end);
        }
        Ok(())
    }

    /// Virtual hosts that have a keyspace.
    pub fn vhosts(&self) -> impl Iterator<Item = VhostId> + '_ {
        self.spaces.keys().copied()
    }

    /// The next key expiry or wait timeout.
    #[inline]
    #[must_use]
    pub fn next_time(&self) -> Option<Millis> {
        let times = self.spaces.values().filter_map(Keyspace::next_time);
        times.min()
    }

    /// Whether [`run_timers`](Self::run_timers) has anything to do.
    #[inline]
    #[must_use]
    pub fn has_work(&self, now: Millis) -> bool {
        let is_due = |space: &Keyspace| space.next_time().is_some_and(|at| at <= now);
        let mut spaces = self.spaces.values();
        spaces.any(|space| space.store.has_garbage() || is_due(space))
    }

    /// Approximate memory usage.
    #[inline]
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.spaces.values().map(Keyspace::memory_bytes).sum()
    }

    /// Approximate memory usage of one virtual host.
    #[must_use]
    pub fn memory_bytes_of(&self, vhost: VhostId) -> usize {
        self.spaces.get(&vhost).map_or(0, Keyspace::memory_bytes)
    }

    /// Number of keys in a virtual host, including expired ones not yet removed.
    #[must_use]
    pub fn count(&self, vhost: VhostId) -> usize {
        let space = self.spaces.get(&vhost);
        space.map_or(0, |space| space.store.count())
    }

    /// Checks indexes, timers and memory accounting against the keys.
    ///
    /// # Panics
    /// An invariant does not hold.
    pub fn assert_invariants(&self) {
        for space in self.spaces.values() {
            space.assert_invariants();
        }
    }

    fn find_or_create(&mut self, vhost: VhostId) -> &mut Keyspace {
        let (hasher, is_live, start) = (&self.hasher, self.is_live, self.start);
        self.spaces.entry(vhost).or_insert_with(|| {
            let mut space = Keyspace::new(hasher);
            (space.deleted_lsn, space.newest_lsn) = (start, start);
            if is_live {
                // Cannot fail: an empty store has no duplicate names.
                drop(space.store.start());
            }
            space
        })
    }
}

/// Starts a key-value record for a virtual host.
pub(crate) fn begin_kv_record(out: &mut Vec<u8>, now: Millis, vhost: VhostId) {
    begin_record(out, RECORD_KIND, 0, now);
    out.extend_from_slice(&vhost.0.to_be_bytes());
}

/// `written` is the end of the step's record, if it wrote one.
fn wait_replies(
    completed: Vec<(ReplyTo, Outcome)>,
    vhost: VhostId,
    written: Option<Lsn>,
) -> impl Iterator<Item = Reply> {
    completed.into_iter().map(move |(to, result)| Reply {
        to,
        vhost,
        // A timeout reveals no state, so it need not wait for the log.
        after: (written.filter(|_| result != Err(KvError::TimedOut))).unwrap_or(Lsn::ZERO),
        result,
    })
}
