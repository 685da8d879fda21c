//! The token of one connection, and the broker's replies about it.

use std::fmt;

use super::Token;

/// The default is a connection that has logged in without a token.
#[derive(Debug, Default)]
pub(crate) struct TokenLogin {
    /// The token that the broker has accepted last.
    pub(crate) token: Option<Token>,
    /// The request ID and the token of a renewal that awaits its reply.
    pub(crate) renewal: Option<(u64, Token)>,
    /// Why the broker refused the last renewal.
    pub(crate) refusal: Option<String>,
    /// Why the broker has ended the login.
    pub(crate) end: Option<String>,
}

impl TokenLogin {
    /// Returns whether a successful reply belongs to the renewal.
    pub(crate) fn on_reply(&mut self, request_id: u64) -> bool {
        let renewal = self.renewal.take_if(|it| it.0 == request_id);
        renewal.map(|(_, token)| self.token = Some(token)).is_some()
    }

    /// Returns whether an error belongs to the renewal.
    pub(crate) fn on_error(&mut self, request_id: u64, error: &impl fmt::Display) -> bool {
        let renewal = self.renewal.take_if(|it| it.0 == request_id);
        renewal
            .map(|_| self.refusal = Some(error.to_string()))
            .is_some()
    }

    /// Returns whether the error means that a token has expired. The client then reconnects
    /// instead of passing the error on, so that its subscriptions continue.
    pub(crate) fn on_unauthenticated(&mut self, error: &impl fmt::Display) -> bool {
        self.end = self.token.as_ref().map(|_| error.to_string());
        self.end.is_some()
    }
}
