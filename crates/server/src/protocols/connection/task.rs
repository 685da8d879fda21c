//! Runs a connection on its task, and lends it to the shard while it is idle (ADR-0033).
//!
//! The task's waker stays registered with the socket, the timer and the mailbox meanwhile. The
//! task therefore needs a wakeup only if the shard leaves the connection with other work.

use std::{
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    task::{Context, Poll, Waker, ready},
};

use parking_lot::Mutex;
use tanda_runtime::shard::{Mailbox, Recipient};
use tokio::runtime::Handle;

/// Why a connection ends.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The session is done and all its output is written.
    Finished,
    /// The socket failed or was closed.
    Gone,
}

/// The steps of a connection, none of which blocks.
pub(super) trait Steps: Send + 'static {
    /// Handles input, events and timers until none is ready.
    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<End>;

    /// Whether the connection only waits for input and events, so that an event causes little work.
    fn is_idle(&mut self) -> bool;

    /// Handles the events of the mailbox, and writes the replies.
    fn receive(&mut self) -> Option<End>;
}

struct Task<C> {
    state: Mutex<State<C>>,
    runtime: Handle,
}

struct State<C> {
    /// `None` while the shard has the connection. The shard does not keep the lock meanwhile,
    /// because its write often gives its core to the client.
    connection: Option<Box<C>>,
    /// Set if the task was polled while the shard had the connection.
    waiting: Option<Waker>,
    /// Set if the connection ended on the shard's thread.
    end: Option<End>,
}

/// Runs `connection` to its end.
pub(super) async fn run<C: Steps>(connection: Box<C>, mailbox: &Mailbox) -> (Box<C>, End) {
    let task = Arc::new(Task::new(connection));
    mailbox.set_recipient(Arc::<Task<C>>::downgrade(&task));
    poll_fn(|cx| task.poll(cx)).await
}

impl<C: Steps> Task<C> {
    fn new(connection: Box<C>) -> Self {
        Self {
            state: Mutex::new(State {
                connection: Some(connection),
                waiting: None,
                end: None,
            }),
            runtime: Handle::current(),
        }
    }

    fn poll(&self, cx: &mut Context<'_>) -> Poll<(Box<C>, End)> {
        let state = &mut *self.state.lock();
        match &mut state.connection {
            None => state.waiting = Some(cx.waker().clone()),
            Some(it) if state.end.is_none() => state.end = Some(ready!(it.poll_end(cx))),
            Some(_) => {}
        }
        let ended = state.connection.take().zip(state.end.take());
        ended.map_or(Poll::Pending, Poll::Ready)
    }
}

impl<C: Steps> Recipient for Task<C> {
    fn try_receive(&self) -> bool {
        let state = self.state.try_lock().filter(|it| it.end.is_none());
        let idle = state.and_then(|mut it| it.connection.take_if(|it| it.is_idle()));
        let Some(mut connection) = idle else {
            return false;
        };
        let _runtime = self.runtime.enter();
        let end = catch_unwind(AssertUnwindSafe(|| connection.receive())).unwrap_or_else(|_| {
            tracing::error!("bug: a connection panicked; other connections continue");
            Some(End::Gone)
        });
        let is_done = end.is_none() && connection.is_idle();
        let waiting = {
            let mut state = self.state.lock();
            (state.connection, state.end) = (Some(connection), end);
            state.waiting.take()
        };
        if let Some(task) = waiting {
            task.wake();
        }
        is_done
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, thread};

    use super::*;

    /// Ends at its first poll. `receive` may change whether it is idle.
    struct Scripted<F> {
        is_idle: bool,
        receive: F,
    }

    impl<F: FnMut(&mut bool) + Send + 'static> Steps for Scripted<F> {
        fn poll_end(&mut self, _: &mut Context<'_>) -> Poll<End> {
            Poll::Ready(End::Finished)
        }

        fn is_idle(&mut self) -> bool {
            self.is_idle
        }

        fn receive(&mut self) -> Option<End> {
            (self.receive)(&mut self.is_idle);
            None
        }
    }

    fn task(is_idle: bool, receive: impl FnMut(&mut bool) + Send + 'static) -> Task<impl Steps> {
        Task::new(Box::new(Scripted { is_idle, receive }))
    }

    #[tokio::test]
    async fn the_task_keeps_all_work_of_a_connection_that_is_not_idle() {
        assert!(task(true, |_| {}).try_receive());
        assert!(!task(true, |is_idle| *is_idle = false).try_receive());
        assert!(!task(false, |is_idle| *is_idle = true).try_receive());
    }

    #[tokio::test]
    async fn a_panic_ends_only_the_connection() {
        let task = task(true, |_| panic!("in a session"));
        assert!(!task.try_receive());
        assert_eq!(poll_fn(|cx| task.poll(cx)).await.1, End::Gone);
    }

    #[tokio::test]
    async fn a_task_that_finds_its_connection_lent_is_woken_again() {
        let ((lend, lent), (poll, polled)) = (mpsc::channel(), mpsc::channel());
        let task = Arc::new(task(true, move |_| {
            lend.send(()).unwrap();
            polled.recv().unwrap();
        }));
        let shared = Arc::clone(&task);
        let shard = thread::spawn(move || shared.try_receive());
        lent.recv().unwrap();
        let ended = poll_fn(|cx| {
            let outcome = task.poll(cx);
            poll.send(()).unwrap();
            outcome
        });
        assert_eq!(ended.await.1, End::Finished);
        assert!(shard.join().unwrap());
    }
}
