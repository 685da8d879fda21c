//! The state that the task publishes to all handles.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::job::Settling;
use crate::fire::error::{Rejection, RequestError};

/// Which deliveries can be settled.
#[derive(Debug, Default)]
struct Tags {
    /// Counts connections.
    generation: u64,
    /// All deliveries of this connection up to this tag are settled.
    settled_upto: u64,
}

#[derive(Debug, Default)]
pub(crate) struct ClientState {
    tags: Mutex<Tags>,
    /// Current names of renamed queues, by original name.
    names: Mutex<HashMap<String, String>>,
    async_error: Mutex<Option<Rejection>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A panic cannot leave these values inconsistent.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ClientState {
    /// Resets the tags for a new connection.
    pub(crate) fn begin(&self, generation: u64) {
        *lock(&self.tags) = Tags {
            generation,
            settled_upto: 0,
        };
    }

    /// Whether deliveries of this connection can be settled.
    pub(crate) fn is_current(&self, generation: u64) -> bool {
        lock(&self.tags).generation == generation
    }

    /// Marks a delivery as settled, with `multiple` all up to it.
    pub(crate) fn settle(&self, settling: &Settling) -> Result<(), RequestError> {
        let mut tags = lock(&self.tags);
        if tags.generation != settling.generation {
            return Err(RequestError::StaleDelivery);
        }
        if settling.tag <= tags.settled_upto {
            return Err(RequestError::AlreadySettled);
        }
        if settling.multiple {
            tags.settled_upto = settling.tag;
        }
        Ok(())
    }

    pub(crate) fn rename(&self, name: &str, current: &str) {
        lock(&self.names).insert(name.to_owned(), current.to_owned());
    }

    pub(crate) fn forget_name(&self, name: &str) {
        lock(&self.names).remove(name);
    }

    pub(crate) fn current_name(&self, name: &str) -> String {
        let names = lock(&self.names);
        names.get(name).map_or(name, String::as_str).to_owned()
    }

    pub(crate) fn set_async_error(&self, refusal: Rejection) {
        *lock(&self.async_error) = Some(refusal);
    }

    pub(crate) fn take_async_error(&self) -> Option<Rejection> {
        lock(&self.async_error).take()
    }
}
