//! A connection's mailbox: events from the shard's thread to the connection's task.

use std::{
    future::poll_fn,
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use tanda_model::Event;

/// Pending events for one connection. The session bounds them by limiting its unanswered requests
/// and the bytes of its deliveries in flight.
#[derive(Debug, Default)]
pub struct Mailbox {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    events: Vec<Event>,
    /// The task was woken by a broadcast, without an event.
    called: bool,
    waiting: Option<Waker>,
}

impl Mailbox {
    /// Adds all of `events` in order and wakes the connection once.
    pub(crate) fn deliver(&self, events: &mut Vec<Event>) {
        let mut state = lock(&self.state);
        if state.events.is_empty() {
            std::mem::swap(&mut state.events, events);
        } else {
            state.events.append(events);
        }
        wake(state);
    }

    /// Wakes the connection without an event.
    pub fn call(&self) {
        let mut state = lock(&self.state);
        state.called = true;
        wake(state);
    }

    /// Takes all pending events. `into` must be empty; its allocation is reused.
    pub fn take(&self, into: &mut Vec<Event>) {
        debug_assert!(
            into.is_empty(),
            "previously taken events must have been consumed"
        );
        std::mem::swap(&mut lock(&self.state).events, into);
    }

    /// Ready when events are pending or after a broadcast. Only one task may wait at a time.
    pub fn poll_arrived(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = lock(&self.state);
        if std::mem::take(&mut state.called) || !state.events.is_empty() {
            return Poll::Ready(());
        }
        match &mut state.waiting {
            Some(waiting) => waiting.clone_from(cx.waker()),
            None => state.waiting = Some(cx.waker().clone()),
        }
        Poll::Pending
    }

    /// Async version of [`Mailbox::poll_arrived`].
    pub(crate) async fn arrived(&self) {
        poll_fn(|cx| self.poll_arrived(cx)).await;
    }
}

/// Wakes after unlocking, so that the task does not wake only to block on the mutex.
fn wake(mut state: MutexGuard<'_, State>) {
    let waiting = state.waiting.take();
    drop(state);
    if let Some(waiting) = waiting {
        waiting.wake();
    }
}

/// Ignores poisoning, because every critical section here leaves consistent state.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
        task::Wake,
    };

    use super::*;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn events_wake_once_and_stay_until_taken() {
        let wakes = Arc::<Wakes>::default();
        let waker = Waker::from(Arc::clone(&wakes));
        let cx = Context::from_waker(&waker);
        let woken = || wakes.0.swap(0, Ordering::Relaxed);
        let mailbox = Mailbox::default();
        let event = || vec![Event::StorageFailed { token: 1 }];
        let mut taken = Vec::new();

        // Deliver twice before the task waits.
        mailbox.deliver(&mut event());
        mailbox.deliver(&mut event());
        assert!(mailbox.poll_arrived(&cx).is_ready());
        mailbox.take(&mut taken);
        assert_eq!((taken.len(), woken()), (2, 0));
        taken.clear();

        // Deliver while the task waits.
        assert!(mailbox.poll_arrived(&cx).is_pending());
        assert!(mailbox.poll_arrived(&cx).is_pending());
        mailbox.deliver(&mut event());
        mailbox.deliver(&mut event());
        assert_eq!(woken(), 1);
        assert!(mailbox.poll_arrived(&cx).is_ready());
        mailbox.take(&mut taken);
        assert_eq!(taken.len(), 2);
    }

    #[test]
    fn a_broadcast_wakes_once() {
        let wakes = Arc::<Wakes>::default();
        let waker = Waker::from(Arc::clone(&wakes));
        let cx = Context::from_waker(&waker);
        let mailbox = Mailbox::default();
        mailbox.call();
        assert!(mailbox.poll_arrived(&cx).is_ready());
        assert!(mailbox.poll_arrived(&cx).is_pending());
        mailbox.call();
        mailbox.call();
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
        assert!(mailbox.poll_arrived(&cx).is_ready());
        assert!(mailbox.poll_arrived(&cx).is_pending());
    }
}
