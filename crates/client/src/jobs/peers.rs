//! Passes each job to the worker of the client that has its handler.
//!
//! Every worker has its own subscription. A passed job keeps the credit of the subscription that
//! received it, so the workers of a queue lease no more than the sum of their concurrencies.

use std::collections::BTreeSet;
use std::iter::from_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::join_all;
use tanda_wire::fila::REQUEUE_ERROR;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::timeout;

use super::message::NAME_HEADER;
use crate::Delivery;
use crate::log::Log;
use crate::worker::{REQUEUE_TIMEOUT, Router};

/// The running workers of one client on one queue.
#[derive(Default)]
pub(super) struct Peers(Mutex<Vec<Entry>>);

struct Entry {
    names: BTreeSet<&'static str>,
    /// Closed once the worker stops.
    inbox: UnboundedSender<Delivery>,
}

/// One of the [`Peers`].
pub(super) struct Peer {
    peers: Arc<Peers>,
    names: BTreeSet<&'static str>,
    /// The credit of the other subscriptions limits its length.
    inbox: Mutex<UnboundedReceiver<Delivery>>,
}

impl Peers {
    /// Adds a worker that has handlers for `names`.
    pub(super) fn join(
        self: &Arc<Self>,
        queue: &str,
        names: BTreeSet<&'static str>,
        log: &Log,
    ) -> Peer {
        let (sender, receiver) = unbounded_channel();
        let mut entries = lock(&self.0);
        entries.retain(|it| !it.inbox.is_closed());
        let has_other_handlers = entries.iter().any(|it| it.names != names);
        entries.push(Entry {
            names: names.clone(),
            inbox: sender,
        });
        drop(entries);
        if has_other_handlers {
            let detail = format!(
                "a backlog of one worker's jobs in the queue {queue:?} delays those of the \
                 other; give one worker's jobs another queue"
            );
            log.write("workers with different handlers share a queue", detail);
        }
        Peer {
            peers: Arc::clone(self),
            names,
            inbox: Mutex::new(receiver),
        }
    }
}

impl Peer {
    /// Requeues the passed jobs without using an attempt, for a worker that could not subscribe.
    pub(super) async fn requeue_passed(&self) {
        let passed = self.take_passed();
        let requeues = passed
            .iter()
            .map(|it| it.retry_after(Duration::ZERO, REQUEUE_ERROR));
        // If that fails, the leases expire.
        drop(timeout(REQUEUE_TIMEOUT, join_all(requeues)).await);
    }
}

impl Router for Peer {
    fn route(&self, mut delivery: Delivery) -> Option<Delivery> {
        let name = delivery.header(NAME_HEADER);
        let Some(name) = name
            .filter(|it| !self.names.contains(it))
            .map(str::to_owned)
        else {
            return Some(delivery);
        };
        let entries = lock(&self.peers.0);
        for entry in entries.iter().filter(|it| it.names.contains(&*name)) {
            delivery = entry.inbox.send(delivery).err()?.0;
        }
        Some(delivery)
    }

    fn poll_passed(&self, cx: &mut Context<'_>) -> Poll<Option<Delivery>> {
        lock(&self.inbox).poll_recv(cx)
    }

    fn close(&self) {
        // With this lock, no send can complete after the inbox was emptied.
        let _entries = lock(&self.peers.0);
        lock(&self.inbox).close();
    }

    fn take_passed(&self) -> Vec<Delivery> {
        let mut inbox = lock(&self.inbox);
        from_fn(|| inbox.try_recv().ok()).collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
