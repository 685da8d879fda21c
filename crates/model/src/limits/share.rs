//! Divides a broker-wide limit among the virtual hosts (docs/reference/limits.md).

use std::collections::BTreeMap;

use crate::VhostId;

/// The reserves of all virtual hosts together are 1/N of a limit.
const RESERVES_OF_LIMIT: usize = 10;
/// A virtual host may use this multiple of what stays free, so the largest one stops first.
const SHARE_OF_FREE: usize = 10;

/// A limit on what all virtual hosts use together.
#[derive(Clone, Copy, Debug, Default)]
pub struct SharedLimit {
    /// The limit.
    pub max: usize,
    /// The number of virtual hosts that exist.
    pub vhosts: usize,
}

/// The use of one resource by each virtual host.
#[derive(Debug, PartialEq, Eq)]
pub struct UsageByVhost<K = VhostId> {
    total: usize,
    /// Holds no zeros.
    by_vhost: BTreeMap<K, usize>,
}

/// Why a [`SharedLimit`] refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitReached {
    /// The whole limit is in use.
    Total,
    /// The rest is kept for other virtual hosts.
    Share {
        /// The use of the refused virtual host.
        used: usize,
    },
}

impl SharedLimit {
    /// Checks that a virtual host may use `more`, which is at least 1.
    ///
    /// # Errors
    /// The limit or the virtual host's share is reached.
    pub fn check<K: Ord>(
        self,
        counts: &UsageByVhost<K>,
        vhost: &K,
        more: usize,
    ) -> Result<(), LimitReached> {
        let free = self.max.checked_sub(counts.total + more);
        if self.vhosts <= 1 {
            return free.map(drop).ok_or(LimitReached::Total);
        }
        let (used, reserve) = (counts.of(vhost) + more - 1, self.reserve());
        // The reserve holds even if others filled the limit before this virtual host existed.
        if used < reserve {
            return Ok(());
        }
        let free = free.ok_or(LimitReached::Total)?;
        let fits = |reserved: usize| reserved + used.div_ceil(SHARE_OF_FREE) <= free;
        let reserved = reserve * (self.vhosts - 1);
        let others = counts.by_vhost.iter().filter(|(other, _)| *other != vhost);
        let taken = others.map(|(_, used)| reserve.min(*used));
        // The first test saves the sum while the limit is far away.
        if fits(reserved) || fits(reserved.saturating_sub(taken.sum())) {
            return Ok(());
        }
        Err(LimitReached::Share { used })
    }

    /// What each virtual host can always use.
    fn reserve(self) -> usize {
        let equal_part = self.max / self.vhosts;
        (equal_part / RESERVES_OF_LIMIT).max(usize::from(equal_part >= 2))
    }
}

impl LimitReached {
    /// The text for the option `limits.{noun}s_max`, whose value is `max`.
    #[must_use]
    pub fn describe(self, noun: &str, max: impl core::fmt::Display) -> String {
        let limit = format!("{noun} limit of {max} (limits.{noun}s_max) is reached");
        match self {
            Self::Total => limit,
            Self::Share { used } => format!(
                "the vhost's share of the {limit}, with {used} in use; use fewer or raise the limit"
            ),
        }
    }
}

impl<K> Default for UsageByVhost<K> {
    fn default() -> Self {
        Self {
            total: 0,
            by_vhost: BTreeMap::new(),
        }
    }
}

impl<K: Ord> UsageByVhost<K> {
    /// The use of all virtual hosts.
    #[must_use]
    pub const fn total(&self) -> usize {
        self.total
    }

    /// The use of one virtual host.
    pub fn of(&self, vhost: &K) -> usize {
        self.by_vhost.get(vhost).copied().unwrap_or(0)
    }

    /// Adds to a virtual host's use.
    pub fn add(&mut self, vhost: K, amount: usize) {
        if amount > 0 {
            self.total += amount;
            *self.by_vhost.entry(vhost).or_default() += amount;
        }
    }

    /// Subtracts an amount that was added.
    pub fn remove(&mut self, vhost: &K, amount: usize) {
        self.total -= amount;
        if let Some(used) = self.by_vhost.get_mut(vhost) {
            *used -= amount;
            if *used == 0 {
                self.by_vhost.remove(vhost);
            }
        }
    }
}
