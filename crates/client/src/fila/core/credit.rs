//! Delivery credit of one subscription (`Flow Control`): how much to grant, and when, so that
//! unsettled messages never exceed the prefetch.
//!
//! With `released` the messages settled or dropped and `granted` the total credit, `granted <=
//! prefetch + released` holds, except for one message after a reconnect (see
//! [`CreditWindow::reopen`]). The difference is due to the server. It is granted when it reaches
//! half the prefetch, or when the consumer is waiting and the server has no credit, since waiting
//! for more releases could then deadlock. Grants never exceed the subscription's total message
//! limit.
//!
//! The counters are atomic because any task can settle messages while one task owns the connection.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The credit of one subscription with a prefetch.
#[derive(Debug)]
pub struct CreditWindow {
    prefetch: u64,
    /// The limit on total credit.
    total_max: u64,
    /// The due credit that triggers a `Credit` frame; `1 <= batch <= prefetch`.
    batch: u64,
    released: AtomicU64,
    granted: AtomicU64,
    /// The release count that triggers the next grant.
    grant_at: AtomicU64,
    /// The consumer is waiting and the server has no credit.
    is_starved: AtomicBool,
}

impl CreditWindow {
    /// Creates a window with the full prefetch already granted, as `Consume` does. A prefetch of 0
    /// counts as 1, because 0 means unlimited on the wire.
    #[must_use]
    pub fn new(prefetch: u32) -> Self {
        let prefetch = u64::from(prefetch.max(1));
        let batch = prefetch.div_ceil(2);
        Self {
            prefetch,
            total_max: u64::MAX,
            batch,
            released: AtomicU64::new(0),
            granted: AtomicU64::new(prefetch),
            grant_at: AtomicU64::new(batch),
            is_starved: AtomicBool::new(false),
        }
    }

    /// Creates a window that grants at most `messages` in total, so that no message is delivered
    /// without being read. 0 counts as 1.
    #[must_use]
    pub fn with_total(prefetch: u32, messages: u64) -> Self {
        let messages = messages.max(1);
        let prefetch = u32::try_from(messages).map_or(prefetch, |messages| messages.min(prefetch));
        Self {
            total_max: messages,
            ..Self::new(prefetch)
        }
    }

    /// The credit of the `Consume` request.
    #[must_use]
    pub fn prefetch(&self) -> u32 {
        u32::try_from(self.prefetch).unwrap_or(u32::MAX)
    }

    /// Records settled or dropped messages. Returns `true` if the connection's owner should now
    /// call [`take_grant`](Self::take_grant).
    #[must_use]
    pub fn release(&self, messages: u64) -> bool {
        let before = self.released.fetch_add(messages, Ordering::SeqCst);
        let grant_at = self.grant_at.load(Ordering::SeqCst);
        let reached = before < grant_at && before.saturating_add(messages) >= grant_at;
        reached || self.is_starved.load(Ordering::SeqCst)
    }

    /// Records that the consumer is waiting on an empty buffer after taking `taken` messages in
    /// total. Returns `true` if the connection's owner should now call
    /// [`take_grant`](Self::take_grant).
    #[must_use]
    pub fn wait(&self, taken: u64) -> bool {
        let granted = self.granted.load(Ordering::SeqCst);
        if granted > taken {
            return false;
        }
        // Store the flag before loading the release count. `release` does the reverse, so at least
        // one side sees the other.
        self.is_starved.store(true, Ordering::SeqCst);
        self.due(granted) > 0
    }

    /// Returns the credit to grant now and marks it granted. Call from one task only.
    #[must_use]
    pub fn take_grant(&self) -> Option<u32> {
        let granted = self.granted.load(Ordering::SeqCst);
        let mut total = 0;
        loop {
            let due = self.due(granted + total);
            total += due;
            if due == 0 {
                break;
            }
            self.set_granted(granted + total);
            // A release between `due` and `set_granted` saw the old threshold, so check again.
            if self.due(granted + total) < self.batch {
                break;
            }
        }
        let grant = u32::try_from(total).unwrap_or(u32::MAX);
        (grant > 0).then_some(grant)
    }

    /// Returns the credit for resubscribing after a reconnect, given the messages delivered so far.
    /// Credit unused by the lost connection is granted again.
    ///
    /// If the entire prefetch is unsettled this returns 1, because 0 would mean unlimited; the
    /// extra message is deducted from the next grant.
    #[must_use]
    pub fn reopen(&self, delivered: u64) -> u32 {
        let credit = self.due(delivered).max(1);
        self.set_granted(delivered + credit);
        u32::try_from(credit).unwrap_or(u32::MAX)
    }

    pub(crate) fn granted(&self) -> u64 {
        self.granted.load(Ordering::SeqCst)
    }

    pub(crate) fn released(&self) -> u64 {
        self.released.load(Ordering::SeqCst)
    }

    /// The credit still due after `granted` in total.
    fn due(&self, granted: u64) -> u64 {
        let wanted = self.prefetch + self.released.load(Ordering::SeqCst);
        wanted.min(self.total_max).saturating_sub(granted)
    }

    fn set_granted(&self, granted: u64) {
        self.is_starved.store(false, Ordering::SeqCst);
        self.granted.store(granted, Ordering::SeqCst);
        self.grant_at.store(
            granted.saturating_sub(self.prefetch) + self.batch,
            Ordering::SeqCst,
        );
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn grants_come_in_halves_of_the_prefetch() {
        let window = CreditWindow::new(100);
        let mut grants = Vec::new();
        for _ in 0..1_000 {
            if window.release(1) {
                grants.extend(window.take_grant());
            }
        }
        assert_eq!(grants, [50; 20]);
    }

    #[test]
    fn a_release_past_the_threshold_is_granted_in_full() {
        let window = CreditWindow::new(100);
        assert!(!window.release(49));
        assert!(window.release(40));
        assert_eq!(window.take_grant(), Some(89));
        assert_eq!(window.take_grant(), None);
        assert!(!window.release(49));
        assert!(window.release(1));
    }

    #[test]
    fn a_prefetch_of_one_grants_each() {
        for prefetch in [0, 1] {
            let window = CreditWindow::new(prefetch);
            assert_eq!(window.prefetch(), 1);
            assert!(window.release(1));
            assert_eq!(window.take_grant(), Some(1));
        }
    }

    #[test]
    fn a_waiting_consumer_gets_less_than_a_batch() {
        let window = CreditWindow::new(100);
        assert!(!window.wait(99), "the server may still send one");
        assert!(!window.wait(100), "nothing was released, so nothing is due");
        assert!(
            window.release(1),
            "the consumer waits, and the server has no credit"
        );
        assert_eq!(window.take_grant(), Some(1));
        assert!(!window.release(1), "the server has credit again");
        assert!(window.wait(101), "one was released before");
        assert_eq!(window.take_grant(), Some(1));
    }

    #[test]
    fn the_total_limit_is_never_exceeded() {
        let window = CreditWindow::with_total(4, 7);
        assert_eq!(window.prefetch(), 4);
        assert!(!window.release(1));
        assert!(window.release(1));
        assert_eq!(window.take_grant(), Some(2));
        assert!(!window.release(1));
        assert!(window.release(1));
        assert_eq!(window.take_grant(), Some(1), "seven in all");
        for _ in 0..3 {
            let _asked = window.release(1);
            assert_eq!(window.take_grant(), None);
        }
        assert!(!window.wait(7), "nothing more is due");
        assert_eq!(CreditWindow::with_total(100, 3).prefetch(), 3);
    }

    #[test]
    fn a_reconnect_grants_what_is_not_unsettled() {
        let window = CreditWindow::new(10);
        assert!(!window.release(3));
        // 7 delivered, 3 released: 4 are unsettled, so 6 more are allowed.
        assert_eq!(window.reopen(7), 6);
        assert_eq!(window.take_grant(), None);
        assert!(!window.release(4));
        assert!(window.release(1));
        assert_eq!(window.take_grant(), Some(5));
    }

    #[test]
    fn a_reconnect_with_all_unsettled_borrows_one() {
        let window = CreditWindow::new(2);
        assert_eq!(window.reopen(2), 1);
        assert!(!window.release(1));
        assert_eq!(
            window.take_grant(),
            None,
            "the borrowed message is paid back"
        );
        assert!(window.release(1));
        assert_eq!(window.take_grant(), Some(1));
    }

    /// A server spends credit, a reader holds on to the first messages, and workers settle the rest
    /// in any order. All messages must arrive without exceeding the prefetch, even though the held
    /// messages leave less than a batch to settle.
    #[test]
    fn no_interleaving_stalls_or_exceeds_the_prefetch() {
        for prefetch in [1, 2, 3, 10, 64] {
            deliver_all(prefetch, 5_000);
        }
    }

    fn deliver_all(prefetch: u32, messages: u64) {
        let window = &CreditWindow::new(prefetch);
        let kept = u64::from(prefetch / 2 + 1).min(u64::from(prefetch) - 1);
        let released = &AtomicU64::new(0);
        let (tell, told) = mpsc::channel();
        let (deliver, delivered) = mpsc::channel();
        std::thread::scope(move |scope| {
            let reader_tell = tell.clone();
            scope.spawn(move || {
                let workers: Vec<mpsc::Sender<()>> = (0..3)
                    .map(|_| {
                        let (work, todo) = mpsc::channel();
                        let tell = tell.clone();
                        scope.spawn(move || {
                            while todo.recv().is_ok() {
                                released.fetch_add(1, Ordering::SeqCst);
                                // The server is gone once all messages are delivered.
                                if window.release(1) && tell.send(()).is_err() {
                                    return;
                                }
                            }
                        });
                        work
                    })
                    .collect();
                for (taken, worker) in (0..messages).zip((0..3).cycle()) {
                    if delivered.try_recv().is_err() {
                        if window.wait(taken) {
                            reader_tell.send(()).unwrap();
                        }
                        delivered.recv().unwrap();
                    }
                    if taken >= kept {
                        workers[worker].send(()).unwrap();
                    }
                }
            });
            let mut credit = window.prefetch();
            let mut sent = 0;
            while sent < messages {
                while credit > 0 && sent < messages {
                    sent += 1;
                    credit -= 1;
                    let unsettled = sent - released.load(Ordering::SeqCst);
                    assert!(
                        unsettled <= u64::from(prefetch),
                        "{unsettled} of {prefetch}"
                    );
                    deliver.send(()).unwrap();
                }
                if sent < messages {
                    let patience = std::time::Duration::from_mins(2);
                    told.recv_timeout(patience)
                        .expect("nobody asks for credit: it stalls");
                    credit += window.take_grant().unwrap_or(0);
                }
            }
        });
    }
}
