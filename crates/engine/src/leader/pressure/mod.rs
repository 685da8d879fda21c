//! Restricts the queues and virtual hosts that use the most memory, so that others keep working.

pub(crate) mod lasting;
mod share;
mod usage;

use std::collections::BTreeMap;
use std::sync::Arc;

use tanda_model::ids::QueueIndex;
use tanda_model::{Limit, MemoryUser, Restriction, VhostId};

use self::share::{Share, User};
use self::usage::Usage;
use crate::leader::queue::Queue;
use crate::state::State;
use crate::state::queues::Queues;

/// The restrictions are updated whenever queues have changed by this fraction of the limit.
const STEP_FRACTION: usize = 256;

/// The users of memory that are over their share.
#[derive(Debug)]
pub(crate) struct Pressure {
    pub(crate) usage: Usage,
    /// 0 = no limit.
    limit_bytes: usize,
    /// Memory that belongs to no virtual host, as the node reported it.
    pub(crate) shared_bytes: usize,
    /// The memory of queues at the last update.
    pub(crate) queue_bytes: usize,
    /// The change of that memory which makes an update due.
    pub(crate) step_bytes: usize,
    share: Share,
    pub(crate) restricted: BTreeMap<Limit, Restricted>,
    /// Counts the restrictions that began or ended.
    pub(crate) changes: u64,
}

#[derive(Debug)]
pub(crate) struct Restricted {
    pub(crate) restriction: Restriction,
    /// The user's memory when the restriction began, or its lowest since.
    start_bytes: usize,
    /// The user has grown so much since then that messages in flight are refused too.
    is_refusing: bool,
}

impl Pressure {
    pub(crate) fn new(limit_bytes: u64) -> Self {
        let limit_bytes = usize::try_from(limit_bytes).unwrap_or(usize::MAX);
        Self {
            usage: Usage::new(Share::large_bytes(limit_bytes)),
            limit_bytes,
            shared_bytes: 0,
            queue_bytes: 0,
            step_bytes: match limit_bytes {
                0 => usize::MAX,
                bytes => bytes / STEP_FRACTION,
            },
            share: Share::new(limit_bytes, 0),
            restricted: BTreeMap::new(),
            changes: 0,
        }
    }

    /// Whether any user is restricted.
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        !self.restricted.is_empty()
    }

    /// The restrictions that apply to a queue: its own, then its virtual host's.
    pub(crate) fn on_queue(
        &self,
        queues: &Queues<Queue>,
        index: QueueIndex,
    ) -> impl Iterator<Item = Limit> {
        let identity = queues.at(queues.dedup_owner(index)).identity();
        let limits = [
            Limit::QueueMemory(identity.id),
            Limit::VhostMemory(identity.vhost),
        ];
        limits
            .into_iter()
            .filter(|it| self.restricted.contains_key(it))
    }

    /// The restriction that applies to the key-value data of a virtual host.
    pub(crate) fn on_keyspace(&self, vhost: VhostId) -> Option<Limit> {
        let limits = [Limit::KeyspaceMemory(vhost), Limit::VhostMemory(vhost)];
        limits
            .into_iter()
            .find(|it| self.restricted.contains_key(it))
    }

    /// Whether a restriction refuses even the messages that are already in flight.
    pub(crate) fn is_refusing(&self, limit: Limit) -> bool {
        self.restricted.get(&limit).is_some_and(|it| it.is_refusing)
    }

    /// Whether a message may move between queues now. A queue that refuses messages takes none
    /// while its consumers have work, or its deduplication keys or open batches will expire, so the
    /// wait ends.
    pub(crate) fn allows_move(&self, queues: &Queues<Queue>, to: QueueIndex) -> bool {
        if !self.is_active() || !self.on_queue(queues, to).any(|it| self.is_refusing(it)) {
            return true;
        }
        let queue = queues.at(to);
        match queue.messages() {
            0 => queue.dedup.len() == 0 && queue.job_batches().counts().open == 0,
            messages => messages == queue.pending_dead_letters.len() as u64,
        }
    }

    pub(crate) fn restriction(&self, limit: Limit) -> Option<&Restriction> {
        self.restricted.get(&limit).map(|it| &it.restriction)
    }

    /// The text for a client of the restricted virtual host.
    pub(crate) fn describe(&self, limit: Limit) -> String {
        match self.restriction(limit) {
            Some(restriction) => format!("low on memory: {restriction}"),
            None => "low on memory".to_owned(),
        }
    }

    /// Returns the restrictions that have ended.
    pub(crate) fn update(&mut self, state: &State<Queue>, queue_bytes: usize) -> Vec<Limit> {
        let of_vhosts = vhost_bytes(state, queue_bytes);
        self.queue_bytes = queue_bytes;
        self.share = Share::new(
            self.limit_bytes,
            of_vhosts.saturating_add(self.shared_bytes),
        );
        if self.limit_bytes == 0 || (of_vhosts <= self.share.bytes() && !self.is_active()) {
            return Vec::new();
        }
        let users = self.select(state);
        let mut before = core::mem::take(&mut self.restricted);
        for (limit, restriction) in users {
            let bytes = usize::try_from(restriction.bytes).unwrap_or(usize::MAX);
            let earlier = before.remove(&limit).map(|it| it.start_bytes);
            self.changes += u64::from(earlier.is_none());
            let start_bytes = earlier.unwrap_or(usize::MAX).min(bytes);
            let restricted = Restricted {
                restriction,
                start_bytes,
                is_refusing: bytes - start_bytes > self.share.grace_bytes(),
            };
            self.restricted.insert(limit, restricted);
        }
        self.changes += before.len() as u64;
        before.into_keys().collect()
    }

    /// The users that are over their share. Visits the virtual hosts and the large queues.
    fn select(&self, state: &State<Queue>) -> Vec<(Limit, Restriction)> {
        let user = |limit, part, bytes| User {
            limit,
            part,
            bytes,
            is_restricted: self.restricted.contains_key(&limit),
        };
        let queues = &state.queues;
        let mut large = BTreeMap::<VhostId, Vec<QueueIndex>>::new();
        for index in self.usage.large.iter().map(|it| queues.dedup_owner(*it)) {
            let owners = large.entry(queues.at(index).identity().vhost).or_default();
            if !owners.contains(&index) {
                owners.push(index);
            }
        }
        let mut selected = Vec::new();
        for (&vhost, name) in state.topology.vhosts() {
            let keys = state.keyspaces.memory_bytes_of(vhost);
            let usage = self.usage.of(vhost);
            let grown = (usage.empty_bytes).saturating_sub(self.share.empty_bytes_max());
            let mut bytes = usage.occupied_bytes + keys + grown;
            if bytes <= self.share.bytes() / 2 {
                continue;
            }
            let mut parts = vec![user(
                Limit::KeyspaceMemory(vhost),
                MemoryUser::Keyspace,
                keys,
            )];
            for index in large.remove(&vhost).unwrap_or_default() {
                let both = [Some(index), queues.dead_letters_of(index)];
                let both = both.into_iter().flatten().map(|it| queues.at(it));
                let mut used = 0;
                for queue in both.filter(|it| it.is_counted_occupied) {
                    // The queue fills its free slots first, and only new messages can do that.
                    let spare = queue.state.spare_bytes().min(queue.memory_counted);
                    used += queue.memory_counted - spare;
                    bytes -= spare;
                }
                let identity = queues.at(index).identity();
                let part = MemoryUser::Queue(Arc::clone(&identity.name));
                parts.push(user(Limit::QueueMemory(identity.id), part, used));
            }
            let whole = user(Limit::VhostMemory(vhost), MemoryUser::Vhost, bytes);
            selected.extend(self.share.select(whole, parts).into_iter().map(|it| {
                let restriction = Restriction {
                    vhost: Arc::clone(name),
                    user: it.part,
                    bytes: it.bytes as u64,
                    limit_bytes: self.limit_bytes as u64,
                };
                (it.limit, restriction)
            }));
        }
        selected
    }
}

pub(crate) fn vhost_bytes(state: &State<Queue>, queue_bytes: usize) -> usize {
    let settings = state.parameters.owned().total() + state.runtime_config.memory_bytes();
    queue_bytes + state.keyspaces.memory_bytes() + state.topology.memory_bytes() + settings
}
