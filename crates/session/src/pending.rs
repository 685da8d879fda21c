//! Unanswered engine requests, indexed by token.
//!
//! Tokens are sequential and answered nearly in order, so the entries form a ring buffer.

use std::collections::VecDeque;

/// Distinguishes consumer tokens from request tokens.
pub(crate) const CONSUMER_BIT: u32 = 1 << 31;

/// The token of requests whose reply is ignored.
pub(crate) const NO_ANSWER: u32 = u32::MAX;

/// Maximum in-flight requests per connection that may have a very large reply. No limit covers such
/// a reply until it arrives.
pub(crate) const LARGE_READS_MAX: usize = 4;

/// Allocates a consumer token that has not been used recently. `created` counts the allocations.
pub(crate) fn consumer_token(created: &mut u32, is_used: impl Fn(u32) -> bool) -> u32 {
    loop {
        *created = created.wrapping_add(1);
        let token = *created | CONSUMER_BIT;
        if token != NO_ANSWER && !is_used(token) {
            return token;
        }
    }
}

/// The state that a session keeps for a pending request.
pub(crate) trait Awaited {
    /// Message bytes in the request.
    fn published_bytes(&self) -> usize;

    /// Whether the request counts against [`LARGE_READS_MAX`].
    fn is_large_read(&self) -> bool {
        false
    }

    /// Whether the peer's later requests wait for the reply.
    fn delays_requests(&self) -> bool {
        false
    }

    /// Whether the reply must arrive before a close is confirmed to the peer.
    fn delays_close(&self) -> bool;
}

#[derive(Debug)]
pub(crate) struct Pending<W> {
    /// The token of the first entry.
    first: u32,
    entries: VecDeque<Option<W>>,
    published_bytes: usize,
    large_reads: usize,
    /// See [`Awaited::delays_requests`].
    delaying: usize,
}

impl<W> Default for Pending<W> {
    fn default() -> Self {
        Self {
            first: 0,
            entries: VecDeque::new(),
            published_bytes: 0,
            large_reads: 0,
            delaying: 0,
        }
    }
}

impl<W: Awaited> Pending<W> {
    /// The span of tokens from the oldest pending one to the newest.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Message bytes in pending requests.
    pub(crate) const fn published_bytes(&self) -> usize {
        self.published_bytes
    }

    /// Whether another large read may start.
    pub(crate) const fn may_read(&self) -> bool {
        self.large_reads < LARGE_READS_MAX
    }

    /// Whether any pending request delays the peer's later ones.
    pub(crate) const fn delays_requests(&self) -> bool {
        self.delaying > 0
    }

    /// Tracks a request and returns its token.
    pub(crate) fn insert(&mut self, waiting: W) -> u32 {
        self.published_bytes += waiting.published_bytes();
        self.large_reads += usize::from(waiting.is_large_read());
        self.delaying += usize::from(waiting.delays_requests());
        let offset = u32::try_from(self.entries.len()).unwrap_or(u32::MAX);
        self.entries.push_back(Some(waiting));
        self.first.wrapping_add(offset) & !CONSUMER_BIT
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &W> {
        self.entries.iter().flatten()
    }

    pub(crate) fn remove(&mut self, token: u32) -> Option<W> {
        if token & CONSUMER_BIT != 0 {
            return None;
        }
        let offset = token.wrapping_sub(self.first) & !CONSUMER_BIT;
        let waiting = self.entries.get_mut(offset as usize)?.take()?;
        while self.entries.front().is_some_and(Option::is_none) {
            self.entries.pop_front();
            self.first = self.first.wrapping_add(1) & !CONSUMER_BIT;
        }
        self.published_bytes -= waiting.published_bytes();
        self.large_reads -= usize::from(waiting.is_large_read());
        self.delaying -= usize::from(waiting.delays_requests());
        Some(waiting)
    }

    /// Whether any pending request delays a close.
    pub(crate) fn delays_close(&self) -> bool {
        let mut all = self.entries.iter();
        all.any(|entry| entry.as_ref().is_some_and(Awaited::delays_close))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A request with this many message bytes.
    #[derive(Debug)]
    struct Messages(usize);

    impl Awaited for Messages {
        fn published_bytes(&self) -> usize {
            self.0
        }

        fn delays_close(&self) -> bool {
            self.0 == 0
        }
    }

    #[test]
    fn tokens_are_answered_once_in_any_order() {
        let mut pending = Pending {
            first: CONSUMER_BIT - 2,
            ..Pending::default()
        };
        let tokens: Vec<u32> = (0..4).map(|_| pending.insert(Messages(1))).collect();
        assert_eq!(tokens, [0x7FFF_FFFE, 0x7FFF_FFFF, 0, 1]);
        assert!(pending.remove(0).is_some());
        assert!(pending.remove(0).is_none());
        assert_eq!(pending.len(), 4);
        assert!(pending.remove(0x7FFF_FFFE).is_some());
        assert!(pending.remove(0x7FFF_FFFF).is_some());
        assert_eq!(pending.len(), 1);
        assert!(pending.remove(NO_ANSWER).is_none());
        assert!(pending.remove(5).is_none());
        assert!(pending.remove(1).is_some());
        assert_eq!(pending.len(), 0);
    }

    #[test]
    fn consumers_have_tokens_of_their_own() {
        let mut created = CONSUMER_BIT - 3;
        assert_eq!(consumer_token(&mut created, |_| false), 0xFFFF_FFFE);
        // `NO_ANSWER` and tokens in use are skipped.
        let next = consumer_token(&mut created, |token| token == CONSUMER_BIT);
        assert_eq!(next, CONSUMER_BIT | 1);
    }

    #[test]
    fn bytes_of_messages_are_counted_while_they_wait() {
        let mut pending = Pending::default();
        let token = pending.insert(Messages(5));
        assert_eq!(pending.published_bytes(), 5);
        assert!(!pending.delays_close());
        pending.insert(Messages(0));
        assert!(pending.delays_close());
        pending.remove(token).unwrap();
        assert_eq!(pending.published_bytes(), 0);
    }
}
