//! Decides which users of memory are over their share.
//!
//! The share is a multiple of the memory that is still free, as in the dynamic thresholds of
//! shared-buffer switches. It shrinks as memory fills, so it reaches the largest user first, and
//! each restricted user leaves room for the others.

use tanda_model::{Limit, MemoryUser};

/// Memory counts as free up to this percentage of the limit, which is below the alarm.
const CEILING_PERCENT: usize = 85;
/// The share as a multiple of the free memory. A single user gets three quarters of the room.
const FREE_MULTIPLE: usize = 3;
/// The share is never below this fraction of the limit.
const FLOOR_FRACTION: usize = 64;
/// A queue is restricted in place of its virtual host if it has this fraction of the host's memory.
const DOMINANT_FRACTION: usize = 4;

/// The memory that one user may hold at the moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    limit_bytes: usize,
    free_bytes: usize,
}

/// A queue, a keyspace or a virtual host.
#[derive(Debug)]
pub(super) struct User {
    pub(super) limit: Limit,
    pub(super) part: MemoryUser,
    pub(super) bytes: usize,
    pub(super) is_restricted: bool,
}

impl Share {
    pub(super) const fn new(limit_bytes: usize, used_bytes: usize) -> Self {
        Self {
            limit_bytes,
            free_bytes: (limit_bytes / 100 * CEILING_PERCENT).saturating_sub(used_bytes),
        }
    }

    /// The size below which a queue is never restricted by itself.
    pub(super) const fn large_bytes(limit_bytes: usize) -> usize {
        match limit_bytes / FLOOR_FRACTION / 2 {
            0 => usize::MAX,
            bytes => bytes,
        }
    }

    pub(super) fn bytes(self) -> usize {
        self.at_least_floor(self.free_bytes.saturating_mul(FREE_MULTIPLE))
    }

    /// What a virtual host's [`super::lasting::Lasting`] state may use. It is less than the share,
    /// so that the queues still have room for messages.
    pub(super) fn lasting_bytes(self) -> usize {
        self.at_least_floor(self.bytes() / 4)
    }

    /// More than [`Self::lasting_bytes`] ever allows. Empty queues exceed it only through traffic,
    /// which leaves statistics, cooldowns and ended batches, so the excess restricts publishers.
    pub(super) const fn empty_bytes_max(self) -> usize {
        self.limit_bytes / 8 * 3
    }

    pub(super) const fn floor_bytes(self) -> usize {
        self.limit_bytes / FLOOR_FRACTION
    }

    /// How much a restricted user may grow through messages that were already in flight: two thirds
    /// of what was free when the restriction began.
    pub(super) fn grace_bytes(self) -> usize {
        let least = self.limit_bytes / FLOOR_FRACTION / 2;
        self.free_bytes.saturating_mul(2).max(least)
    }

    /// Selects the users to restrict in one virtual host: its dominant `parts`, and the host itself
    /// if the remainder is still too large.
    pub(super) fn select(self, mut vhost: User, mut parts: Vec<User>) -> Vec<User> {
        parts.sort_unstable_by_key(|it| (core::cmp::Reverse(it.bytes), it.limit));
        parts.retain(|part| {
            let fraction = DOMINANT_FRACTION << usize::from(part.is_restricted);
            let is_over = vhost.bytes > self.of(part) && part.bytes >= vhost.bytes / fraction;
            if is_over {
                vhost.bytes = vhost.bytes.saturating_sub(part.bytes);
            }
            is_over
        });
        parts.extend((vhost.bytes > self.of(&vhost)).then_some(vhost));
        parts
    }

    /// A restriction ends at three quarters of the share, so that it does not flap.
    fn of(self, user: &User) -> usize {
        if user.is_restricted {
            self.bytes() / 4 * 3
        } else {
            self.bytes()
        }
    }

    fn at_least_floor(self, bytes: usize) -> usize {
        bytes.max(self.floor_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tanda_model::{QueueId, VhostId};

    const LIMIT: usize = 6400;
    const VHOST: Limit = Limit::VhostMemory(VhostId::DEFAULT);

    const fn queue(id: u32) -> Limit {
        Limit::QueueMemory(QueueId(id))
    }

    /// The restricted users of a virtual host with these queues and `rest` bytes in smaller ones.
    fn select(queues: &[usize], rest: usize, others: usize, restricted: &[Limit]) -> Vec<Limit> {
        let user = |limit, bytes| User {
            limit,
            part: MemoryUser::Vhost,
            bytes,
            is_restricted: restricted.contains(&limit),
        };
        let total = queues.iter().sum::<usize>() + rest;
        let parts = (0..).zip(queues).map(|(id, it)| user(queue(id), *it));
        let share = Share::new(LIMIT, total + others);
        let selected = share.select(user(VHOST, total), parts.collect());
        selected.iter().map(|it| it.limit).collect()
    }

    #[test]
    fn the_largest_user_is_restricted_first() {
        assert_eq!(select(&[100, 3300], 50, 800, &[]), []);
        assert_eq!(select(&[100, 3400], 50, 800, &[]), [queue(1)]);
        assert_eq!(select(&[900, 3400], 50, 900, &[]), [queue(1), queue(0)]);
        assert_eq!(select(&[100, 100], 3400, 800, &[]), [VHOST]);
    }

    #[test]
    fn a_small_user_is_never_restricted() {
        assert_eq!(select(&[60], 40, 10 * LIMIT, &[]), []);
        assert_eq!(select(&[5000], 100, 10 * LIMIT, &[]), [queue(0)]);
    }

    #[test]
    fn a_restriction_ends_below_where_it_began() {
        assert_eq!(select(&[3300], 0, 800, &[]), []);
        assert_eq!(select(&[3300], 0, 800, &[queue(0)]), [queue(0)]);
        assert_eq!(select(&[3200], 0, 800, &[queue(0)]), []);
    }
}
