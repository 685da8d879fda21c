//! Replaces a connection's token before it expires.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::time::sleep;

use super::{ConnectionCore, Loss};
use crate::log::Log;
use crate::token::{RENEWAL_FAILED, Token, TokenCache, TokenError};

type Fetch = Pin<Box<dyn Future<Output = Result<Token, TokenError>> + Send>>;

pub(super) struct Renewer {
    tokens: TokenCache,
    log: Log,
    /// The last result of `fetch`, which the broker may have refused.
    latest: Option<Token>,
    /// Waits until the renewal is due, and then for a token.
    fetch: Option<Fetch>,
}

impl Renewer {
    pub(super) fn new(tokens: TokenCache, log: Log) -> Self {
        Self {
            tokens,
            log,
            latest: None,
            fetch: None,
        }
    }

    /// Returns whether it made progress. Fails once the login has ended.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        connection: &mut impl ConnectionCore,
    ) -> Result<bool, Loss> {
        let is_open = connection.is_open();
        let login = connection.token_login();
        if let Some(reason) = login.end.take() {
            return Err(Loss::new(format_args!(
                "the broker ended the login: {reason}"
            )));
        }
        let (Some(accepted), None, true) = (&login.token, &login.renewal, is_open) else {
            return Ok(false);
        };
        if let Some(refusal) = login.refusal.take() {
            self.on_failure(accepted, refusal)?;
        }
        let mut fetch = self.fetch.take().unwrap_or_else(|| self.schedule(accepted));
        match fetch.as_mut().poll(cx) {
            Poll::Pending => self.fetch = Some(fetch),
            Poll::Ready(Err(error)) => self.on_failure(accepted, error)?,
            Poll::Ready(Ok(token)) => {
                self.latest = Some(token.clone());
                if token != *accepted {
                    match connection.renew_token(token.reveal()) {
                        Ok(id) => connection.token_login().renewal = Some((id, token)),
                        Err(error) => self.log.write(RENEWAL_FAILED, error),
                    }
                }
            }
        }
        Ok(self.fetch.is_none())
    }

    fn on_failure(&self, accepted: &Token, error: impl fmt::Display) -> Result<(), Loss> {
        // An Amaquet connection outlasts its token, but only reconnects have a backoff.
        if accepted.is_expired() {
            return Err(Loss::new(format_args!("{RENEWAL_FAILED}: {error}")));
        }
        self.log.write(RENEWAL_FAILED, error);
        Ok(())
    }

    fn schedule(&self, accepted: &Token) -> Fetch {
        let (tokens, log, delay) = (
            self.tokens.clone(),
            self.log.clone(),
            accepted.renewal_delay(),
        );
        let latest = self.latest.as_ref().unwrap_or(accepted).clone();
        Box::pin(async move {
            sleep(delay).await;
            tokens.invalidate(&latest);
            tokens.current(|it| log.write(RENEWAL_FAILED, it)).await
        })
    }
}
