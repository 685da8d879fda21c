//! One publisher or consumer, which stays with its node and reconnects after any error.

use std::{
    collections::BTreeMap,
    error::Error,
    ops::Range,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use super::ledger::Ledger;

const RECONNECT_PAUSE: Duration = Duration::from_millis(200);

/// Uses one connection until it fails.
pub(super) type Role = fn(&Client) -> Ended;
pub(super) type Ended = Result<(), Box<dyn Error>>;

#[derive(Default)]
pub(super) struct Controls {
    /// By node and protocol.
    pub(super) addresses: Mutex<BTreeMap<(usize, &'static str), String>>,
    pub(super) first_failed_publish: OnceLock<String>,
    pub(super) has_stopped_publishing: AtomicBool,
    pub(super) has_ended: AtomicBool,
}

pub(super) struct Client {
    pub(super) node: usize,
    pub(super) queue: &'static str,
    pub(super) ledger: Arc<Mutex<Ledger>>,
    pub(super) controls: Arc<Controls>,
    /// Set by each confirm and delivery.
    pub(super) has_progressed: AtomicBool,
    pub(super) awaits_confirms: AtomicBool,
    pub(super) last_error: Mutex<String>,
}

impl Client {
    pub(super) fn run(&self, role: Role) {
        while !self.controls.has_ended.load(Relaxed) {
            if let Err(error) = role(self) {
                if self.awaits_confirms.load(Relaxed) {
                    let failure = || format!("{} at index {}: {error}", self.queue, self.node);
                    self.controls.first_failed_publish.get_or_init(failure);
                }
                *self.last_error.lock().unwrap() = error.to_string();
            }
            self.awaits_confirms.store(false, Relaxed);
            thread::sleep(RECONNECT_PAUSE);
        }
    }

    pub(super) fn address(&self, protocol: &'static str) -> Result<String, &'static str> {
        let addresses = self.controls.addresses.lock().unwrap();
        let address = addresses.get(&(self.node, protocol));
        address.cloned().ok_or("the node is down")
    }

    /// Blocks until the next batch is due; `None` once publishing has stopped.
    pub(super) fn next_batch(&self) -> Option<Range<usize>> {
        while !self.controls.has_stopped_publishing.load(Relaxed) {
            self.awaits_confirms.store(true, Relaxed);
            let (batch, wait) = self.ledger.lock().unwrap().next_batch();
            thread::sleep(wait);
            if !batch.is_empty() {
                return Some(batch);
            }
        }
        None
    }

    pub(super) fn on_confirmed(&self, numbers: impl IntoIterator<Item = usize>) {
        let mut ledger = self.ledger.lock().unwrap();
        for number in numbers {
            ledger.on_confirmed(number);
            self.on_progress();
        }
    }

    pub(super) fn on_received(&self, body: &[u8]) {
        self.ledger.lock().unwrap().on_received(body);
        self.on_progress();
    }

    pub(super) fn on_progress(&self) {
        self.has_progressed.store(true, Relaxed);
    }
}
