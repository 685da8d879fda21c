//! The state of a client's connection, and the application's listener for it.

use std::fmt;
use std::sync::Arc;

use crate::log::Log;
use crate::panic;

/// What a client reports to its `on_state_change` listener. A new client is connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionState {
    /// The connection was lost. Requests wait while the client reconnects.
    Reconnecting,
    /// The client has reconnected.
    Connected,
    /// The client was closed, or has stopped reconnecting. This state is final.
    Closed,
}

#[derive(Clone, Default)]
pub(crate) struct StateListener(Option<Arc<dyn Fn(ConnectionState) + Send + Sync>>);

impl StateListener {
    pub(crate) fn new(listener: impl Fn(ConnectionState) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(listener)))
    }

    pub(crate) fn report(&self, state: ConnectionState, log: &Log) {
        if let Some(listener) = &self.0
            && let Err(message) = panic::catch(|| listener(state))
        {
            let detail = format_args!("on_state_change panicked: {message}");
            log.write("a callback failed", detail);
        }
    }
}

impl fmt::Debug for StateListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateListener").finish_non_exhaustive()
    }
}
