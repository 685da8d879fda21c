//! Consumers that read as fast as they can and never acknowledge, each on its own thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::consumer::Consumer;
use crate::error::BenchError;

#[derive(Debug, Default)]
pub(super) struct Readers {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<Result<Consumer, BenchError>>>,
}

#[derive(Debug, Default)]
struct Shared {
    delivered: AtomicU64,
    /// Set whenever a consumer reads.
    has_read: AtomicBool,
    is_stopping: AtomicBool,
}

#[derive(Debug, Default)]
pub(super) struct Stopped {
    /// The consumers that are still connected.
    pub(super) consumers: Vec<Consumer>,
    /// Why the others are not.
    pub(super) disconnects: Vec<String>,
    pub(super) delivered: u64,
}

impl Readers {
    pub(super) fn spawn(&mut self, mut consumer: Consumer) {
        let shared = Arc::clone(&self.shared);
        self.threads.push(thread::spawn(move || {
            while !shared.is_stopping.load(Relaxed) {
                let mut count = 0;
                if consumer.receive(|_| count += 1)? {
                    shared.delivered.fetch_add(count, Relaxed);
                    shared.has_read.store(true, Relaxed);
                }
            }
            Ok(consumer)
        }));
    }

    /// Waits for `goal` deliveries, or until nothing has arrived for `quiet`. A consumer that loses
    /// its connection shortens that to a second.
    pub(super) fn wait(&self, goal: u64, mut quiet: Duration) {
        let mut read_at = Instant::now();
        while self.shared.delivered.load(Relaxed) < goal && read_at.elapsed() < quiet {
            thread::sleep(Duration::from_millis(5));
            if self.shared.has_read.swap(false, Relaxed) {
                read_at = Instant::now();
            }
            if self.threads.iter().any(JoinHandle::is_finished) {
                quiet = quiet.min(Duration::from_secs(1));
            }
        }
    }

    pub(super) fn stop(mut self) -> Stopped {
        self.shared.is_stopping.store(true, Relaxed);
        let mut stopped = Stopped::default();
        for thread in self.threads.drain(..) {
            match thread.join() {
                Ok(Ok(consumer)) => stopped.consumers.push(consumer),
                Ok(Err(error)) => stopped.disconnects.push(error.to_string()),
                Err(_) => stopped.disconnects.push("the consumer panicked".to_owned()),
            }
        }
        stopped.delivered = self.shared.delivered.load(Relaxed);
        stopped
    }
}

impl Drop for Readers {
    fn drop(&mut self) {
        self.shared.is_stopping.store(true, Relaxed);
    }
}
