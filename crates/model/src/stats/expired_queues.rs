//! The queues that have expired with messages, for the server log.

use std::sync::Arc;

/// The most queues that are named until the server takes them.
const LISTED_MAX: usize = 1_000;

/// A queue that was deleted with its messages because it was unused.
#[derive(Debug)]
pub struct ExpiredQueue {
    /// Its virtual host.
    pub vhost: Arc<str>,
    /// Its name.
    pub name: Arc<str>,
    /// The number of its messages.
    pub messages: u64,
}

/// The expired queues since the server last took them.
#[derive(Debug, Default)]
pub struct ExpiredQueues {
    /// The first queues.
    pub listed: Vec<ExpiredQueue>,
    /// The messages of all others.
    pub unlisted_messages: u64,
}

impl ExpiredQueues {
    /// Lists a queue, or only counts its messages if the list is full.
    pub fn add(&mut self, queue: ExpiredQueue) {
        if self.listed.len() < LISTED_MAX {
            self.listed.push(queue);
        } else {
            self.unlisted_messages += queue.messages;
        }
    }
}
