//! Chooses a new session's settings by whether authentication is on.

use std::sync::Arc;

use tanda_runtime::login::users::Authenticator;
use tanda_session::login::Authentication;

/// The settings of a protocol whose clients need no credentials while authentication is off.
#[derive(Debug)]
pub(crate) struct SessionConfigs<T> {
    authenticator: Arc<Authenticator>,
    on: Arc<T>,
    off: Arc<T>,
}

impl<T> SessionConfigs<T> {
    pub(crate) fn new(
        authenticator: &Arc<Authenticator>,
        config: impl Fn(Authentication) -> T,
    ) -> Self {
        Self {
            authenticator: Arc::clone(authenticator),
            on: Arc::new(config(Authentication::On)),
            off: Arc::new(config(Authentication::Off)),
        }
    }

    pub(super) fn current(&self) -> Arc<T> {
        Arc::clone(match self.authenticator.authentication() {
            Authentication::On => &self.on,
            Authentication::Off => &self.off,
        })
    }
}
