//! Decides when a name is looked up, and which of its IP addresses a link uses. It does no I/O.

use std::{net::SocketAddr, time::Duration};

use tokio::time::Instant;

use super::identity::Match;

/// A look-up that takes longer counts as failed. Its answer is still used when it arrives.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a look-up may delay a link that has an IP address to fall back to.
const FALLBACK_AFTER: Duration = Duration::from_millis(100);
/// The time between look-ups while no link dials.
const REFRESH_AFTER: Duration = Duration::from_secs(10);
/// A link to an alias ends after this long, because another node behind it may be more useful.
const ALIAS_LIFETIME: Duration = Duration::from_secs(3);

/// What the look-ups of one name have found.
#[derive(Debug, Default)]
pub(super) struct Resolution {
    /// The answer of the last look-up that succeeded.
    answer: Vec<SocketAddr>,
    /// The address to try first: the last that worked, or the next one of an alias.
    preferred: Option<SocketAddr>,
    /// Why the last look-up failed, if it did.
    error: Option<String>,
    running_since: Option<Instant>,
    finished_at: Option<Instant>,
}

impl Resolution {
    /// Returns whether the caller must start a look-up. Only one runs at a time, because each
    /// blocks a thread and cannot be cancelled.
    pub(super) fn begin_lookup(&mut self, now: Instant) -> bool {
        let is_idle = self.running_since.is_none();
        self.running_since.get_or_insert(now);
        is_idle
    }

    pub(super) fn on_lookup(&mut self, now: Instant, outcome: Result<Vec<SocketAddr>, String>) {
        self.running_since = None;
        self.finished_at = Some(now);
        self.error = outcome.map(|answer| self.answer = answer).err();
    }

    pub(super) fn is_refresh_due(&self, now: Instant) -> bool {
        self.error.is_some() || self.finished_at.is_none_or(|at| at + REFRESH_AFTER <= now)
    }

    /// Until when a link waits for the running look-up; `None` if it does not wait.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let since = self.running_since?;
        if self.answer.is_empty() {
            return Some(since + TIMEOUT);
        }
        self.error.is_none().then(|| since + FALLBACK_AFTER)
    }

    /// Why the name does not resolve, if it does not.
    pub(super) fn problem(&self, now: Instant) -> Option<&str> {
        let is_late = self.running_since.is_some_and(|at| at + TIMEOUT <= now);
        (self.error.as_deref()).or_else(|| is_late.then_some("the look-up timed out"))
    }

    /// The addresses to try, in order.
    pub(super) fn candidates(&self, now: Instant) -> Vec<SocketAddr> {
        let is_usable = |it: &SocketAddr| self.answer.contains(it) || self.problem(now).is_some();
        let first = self.preferred.filter(is_usable);
        let others = self.answer.iter().copied().filter(|it| Some(*it) != first);
        first.into_iter().chain(others).collect()
    }

    pub(super) fn on_connected(&mut self, addr: SocketAddr, matched: Match) {
        self.preferred = match matched {
            Match::Exact | Match::Unidentified => Some(addr),
            Match::Alias => self
                .answer
                .iter()
                .copied()
                .skip_while(|it| *it != addr)
                .nth(1),
        };
    }

    /// Whether a link to `addr` that has been open for `age` should close and dial again.
    pub(super) fn is_outdated(&self, addr: SocketAddr, matched: Match, age: Duration) -> bool {
        match matched {
            Match::Exact => false,
            Match::Alias => age >= ALIAS_LIFETIME,
            Match::Unidentified => self.error.is_none() && !self.answer.contains(&addr),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(host: u8) -> SocketAddr {
        ([127, 0, 0, host], 1).into()
    }

    /// A name with two addresses, of which the second has worked.
    fn connected(now: Instant) -> Resolution {
        let mut it = Resolution::default();
        it.on_lookup(now, Ok(vec![ip(1), ip(2)]));
        it.on_connected(ip(2), Match::Exact);
        it
    }

    #[test]
    fn a_lookup_that_hangs_times_out_and_is_not_repeated_until_it_ends() {
        let now = Instant::now();
        let mut it = Resolution::default();
        assert!(it.begin_lookup(now));
        assert_eq!(it.problem(now), None);
        let later = now + TIMEOUT;
        assert!(!it.begin_lookup(later));
        assert_eq!(it.deadline(), Some(later));
        assert!(it.problem(later).is_some() && it.candidates(later).is_empty());
        it.on_lookup(later, Ok(vec![ip(1)]));
        assert_eq!(
            (it.problem(later), it.candidates(later)),
            (None, vec![ip(1)])
        );
        assert!(it.begin_lookup(later));
    }

    #[test]
    fn an_outage_delays_only_the_first_redial() {
        let now = Instant::now();
        let mut it = connected(now);
        for at in [now, now + TIMEOUT] {
            it.begin_lookup(at);
            assert_eq!(it.deadline(), Some(now + FALLBACK_AFTER));
            assert_eq!(it.candidates(at), [ip(2), ip(1)]);
        }
        it.on_lookup(now + TIMEOUT, Err("down".to_owned()));
        it.begin_lookup(now + TIMEOUT);
        assert_eq!(it.deadline(), None);
    }

    #[test]
    fn an_address_that_the_name_has_lost_is_tried_only_during_an_outage() {
        let now = Instant::now();
        let mut it = connected(now);
        it.on_lookup(now, Ok(vec![ip(3)]));
        assert_eq!(it.candidates(now), [ip(3)]);
        it.on_lookup(now, Err("down".to_owned()));
        assert_eq!(it.candidates(now), [ip(2), ip(3)]);
    }

    #[test]
    fn a_link_to_an_unidentified_node_follows_the_name() {
        let now = Instant::now();
        let mut it = connected(now);
        assert!(!it.is_refresh_due(now) && it.is_refresh_due(now + REFRESH_AFTER));
        it.on_lookup(now, Err("down".to_owned()));
        assert!(it.is_refresh_due(now));
        assert!(!it.is_outdated(ip(2), Match::Unidentified, Duration::MAX));
        it.on_lookup(now, Ok(vec![ip(3)]));
        assert!(it.is_outdated(ip(2), Match::Unidentified, Duration::ZERO));
        assert!(!it.is_outdated(ip(3), Match::Unidentified, Duration::MAX));
        assert!(!it.is_outdated(ip(2), Match::Exact, Duration::MAX));
    }

    #[test]
    fn the_addresses_of_an_alias_take_turns() {
        let now = Instant::now();
        let mut it = connected(now);
        for addr in [2, 1, 2].map(ip) {
            assert_eq!(it.candidates(now)[0], addr);
            it.on_connected(addr, Match::Alias);
            assert!(!it.is_outdated(addr, Match::Alias, Duration::ZERO));
            assert!(it.is_outdated(addr, Match::Alias, ALIAS_LIFETIME));
        }
    }
}
