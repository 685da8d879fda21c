//! How much of the log a member keeps for the others. Followers keep it too, since any of them may
//! become the leader.

use tanda_model::{Millis, NodeId, NodeRole};
use tanda_node::{Entries, Store};
use tanda_wal::Disk;

use crate::network::packet::Outbox;
use crate::network::peers::Peers;

/// Converts the byte limit to a limit on the number of entries, each of which takes 36 bytes of
/// memory.
const ENTRY_BYTES_MIN: u64 = 2 << 10;
const ENTRIES_MIN: u64 = 1 << 19;
/// Multiplies the limits for a reachable node, so that it can finish catching up.
const REACHABLE_FACTOR: u64 = 4;
/// The limit while the disk is short of space.
const DISK_SHORT_BYTES: u64 = 16 << 20;

/// Drops the entries that no node needs or that exceed the limits, and returns the index of the
/// last one dropped. `pinned` is a node that is receiving a snapshot, with the index after which it
/// will need the log.
pub(super) fn compact<D: Disk>(
    now: Millis,
    store: &mut Store<D>,
    peers: &Peers,
    mut bytes_max: u64,
    pinned: Option<(NodeId, u64)>,
    out: &mut Outbox,
) -> u64 {
    let Some(entries) = store.entries() else {
        return 0;
    };
    let count_max = (bytes_max / ENTRY_BYTES_MIN).max(ENTRIES_MIN);
    if store.is_disk_short() {
        bytes_max = bytes_max.min(DISK_SHORT_BYTES);
    }
    let base = entries.base().1;
    let needs = peers.ids().filter_map(|id| {
        let pinned = pinned.filter(|it| it.0 == id).map(|it| it.1.max(base));
        let needed = pinned
            .max(peers.status(id).map(|it| it.applied))
            .unwrap_or(base);
        let factor = if peers.is_reachable(now, id) {
            REACHABLE_FACTOR
        } else {
            1
        };
        // A node that has applied less than `base` may still have those entries in its log, so keep
        // the later ones unless it reports that it needs a snapshot.
        let is_behind = peers
            .status(id)
            .is_some_and(|it| it.role == NodeRole::CatchingUp);
        let oldest = oldest_within(
            entries,
            bytes_max.saturating_mul(factor),
            count_max.saturating_mul(factor),
        );
        if factor > 1 && (base..oldest).contains(&needed) {
            let node = peers.describe(id);
            out.note(format!(
                "{node} is too far behind for the log, and needs a snapshot; if it never \
                 catches up, raise cluster.log_retention or cluster.snapshot_rate"
            ));
        }
        (needed >= base || !is_behind).then(|| needed.max(oldest))
    });
    let target = needs.min().unwrap_or(u64::MAX);
    store.replicated_log().compact(target);
    store.entries().map_or(0, |entries| entries.base().1)
}

/// The oldest entry after which the log is within both limits.
fn oldest_within(entries: &Entries, bytes_max: u64, count_max: u64) -> u64 {
    let (mut low, mut high) = (
        entries
            .base()
            .1
            .max(entries.last().saturating_sub(count_max)),
        entries.last(),
    );
    while low < high {
        let middle = low.midpoint(high);
        if entries.bytes_from(middle + 1) <= bytes_max {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    low
}
