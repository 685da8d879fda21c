//! Checks a login outside the connection's task, because password hashing is deliberately slow.

use std::{
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use tanda_session::login::{Login, LoginError};
use tokio::sync::oneshot;

use crate::users::{Authenticated, Authenticator};

pub(super) type Answer = Result<Authenticated, LoginError>;

/// A connection's login check, if one is in progress.
#[derive(Debug, Default)]
pub(super) struct LoginCheck {
    answer: Option<oneshot::Receiver<Answer>>,
}

impl LoginCheck {
    pub(super) fn begin(
        &mut self,
        authenticator: Arc<Authenticator>,
        login: Login,
        peer: Option<SocketAddr>,
    ) {
        let (mut sender, answer) = oneshot::channel();
        tokio::spawn(async move {
            let admitted = tokio::select! {
                admitted = authenticator.admit(&login, peer) => admitted,
                // The connection has closed; make way for other waiting logins.
                () = sender.closed() => return,
            };
            drop(sender.send(admitted));
        });
        self.answer = Some(answer);
    }

    pub(super) fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Answer> {
        let Some(answer) = &mut self.answer else {
            return Poll::Pending;
        };
        let answer = ready!(Pin::new(answer).poll(cx));
        self.answer = None;
        Poll::Ready(answer.unwrap_or(Err(LoginError::Overloaded)))
    }
}
