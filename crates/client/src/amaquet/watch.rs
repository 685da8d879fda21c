//! Observing the connection state.

use std::sync::Arc;

use tokio::sync::watch;

/// The state of a client's connection.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum ConnectionState {
    /// Connected.
    #[default]
    Up,
    /// Disconnected; the client is reconnecting.
    Lost {
        /// The cause of the disconnect.
        reason: Arc<str>,
    },
    /// The client has stopped permanently.
    Ended {
        /// Why the client stopped.
        reason: Arc<str>,
    },
}

/// Watches the connection state for changes.
#[derive(Debug)]
pub struct ConnectionWatch {
    state: watch::Receiver<ConnectionState>,
    /// `ConnectionState::Ended` has been returned.
    is_over: bool,
}

impl ConnectionWatch {
    pub(crate) const fn new(state: watch::Receiver<ConnectionState>) -> Self {
        Self {
            state,
            is_over: false,
        }
    }

    /// Returns the current state.
    #[must_use]
    pub fn now(&self) -> ConnectionState {
        self.state.borrow().clone()
    }

    /// Waits for a state change and returns the latest state, skipping intermediate ones. Returns
    /// `None` once the state is final.
    pub async fn changed(&mut self) -> Option<ConnectionState> {
        if self.is_over {
            return None;
        }
        self.state.changed().await.ok()?;
        let state = self.state.borrow_and_update().clone();
        self.is_over = matches!(state, ConnectionState::Ended { .. });
        Some(state)
    }
}
