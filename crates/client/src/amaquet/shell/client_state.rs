//! The state that the task shares with all handles.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;

use crate::amaquet::core::{FIRST_REQUEST_ID, Hello, Login};
use crate::amaquet::watch::ConnectionState;

#[derive(Debug, Default)]
pub(crate) struct ClientState {
    greeting: Mutex<Option<(Hello, Option<Login>)>>,
    pub(crate) state: watch::Sender<ConnectionState>,
    requests: AtomicU64,
}

impl ClientState {
    /// The result of the latest handshake.
    pub(crate) fn greeting(&self) -> MutexGuard<'_, Option<(Hello, Option<Login>)>> {
        // A panic cannot leave the value inconsistent.
        self.greeting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn next_request_id(&self) -> u64 {
        FIRST_REQUEST_ID + self.requests.fetch_add(1, Ordering::Relaxed)
    }
}
