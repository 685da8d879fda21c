//! The settings that all three clients share.

use std::time::Duration;

use super::dial::KEEPALIVE_DEFAULT;
use crate::log::Log;
use crate::policy::ReconnectPolicy;
use crate::state::StateListener;
use crate::token::TokenCache;

/// Connection and reconnection settings.
#[derive(Debug, Clone)]
pub(crate) struct TaskConfig<C> {
    pub(crate) connection: C,
    pub(crate) tokens: Option<TokenCache>,
    pub(crate) connect_timeout_ms: u64,
    pub(crate) request_timeout_ms: u64,
    pub(crate) tcp_keepalive: Duration,
    pub(crate) reconnect: ReconnectPolicy,
    pub(crate) listener: StateListener,
    pub(crate) log: Log,
}

impl<C: Default> Default for TaskConfig<C> {
    fn default() -> Self {
        Self {
            connection: C::default(),
            tokens: None,
            connect_timeout_ms: 5_000,
            request_timeout_ms: 60_000,
            tcp_keepalive: KEEPALIVE_DEFAULT,
            reconnect: ReconnectPolicy::default(),
            listener: StateListener::default(),
            log: Log::default(),
        }
    }
}

impl<C> TaskConfig<C> {
    pub(crate) fn check(&self) -> Result<(), String> {
        let idle = self.tcp_keepalive;
        if idle > Duration::from_hours(9) {
            return Err(format!("tcp_keepalive is {idle:?}: use at most 9 hours"));
        }
        Ok(())
    }
}
