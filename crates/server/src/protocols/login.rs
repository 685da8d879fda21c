//! Checks a login outside the connection's task, because password hashing is deliberately slow.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tanda_model::{ClusterView, OwnState};
use tanda_runtime::{
    listen::ClientAddr,
    login::users::{Authenticated, Authenticator},
};
use tanda_session::login::{Login, LoginError, Proof};
use tokio::{
    sync::{oneshot, watch},
    time::timeout,
};

/// How long a login waits for its node to become current; longer than an election.
const CURRENT_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) type LoginResult = Result<Authenticated, LoginError>;

/// A connection's login check, if one is in progress.
#[derive(Debug, Default)]
pub(super) struct LoginCheck {
    answer: Option<oneshot::Receiver<LoginResult>>,
}

impl LoginCheck {
    pub(super) fn begin(
        &mut self,
        authenticator: Arc<Authenticator>,
        cluster: Option<watch::Receiver<Arc<ClusterView>>>,
        login: Login,
        peer: Option<ClientAddr>,
    ) {
        let (mut sender, answer) = oneshot::channel();
        tokio::spawn(async move {
            let check = async {
                // A token depends on no replicated state, and its renewal must outlast an election.
                if let Some(cluster) = cluster.filter(|_| !matches!(login.proof, Proof::Token(_))) {
                    until_current(cluster).await?;
                }
                authenticator.admit(&login, peer).await
            };
            let admitted = tokio::select! {
                admitted = check => admitted,
                // The connection has closed; make way for other waiting logins.
                () = sender.closed() => return,
            };
            drop(sender.send(admitted));
        });
        self.answer = Some(answer);
    }

    pub(super) fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<LoginResult> {
        let Some(answer) = &mut self.answer else {
            return Poll::Pending;
        };
        let answer = ready!(Pin::new(answer).poll(cx));
        self.answer = None;
        Poll::Ready(answer.unwrap_or(Err(LoginError::Overloaded)))
    }
}

/// Waits until the node's users and keys include every confirmed change.
async fn until_current(mut cluster: watch::Receiver<Arc<ClusterView>>) -> Result<(), LoginError> {
    let current = cluster.wait_for(|view| view.own_state == OwnState::Current);
    let is_current = matches!(timeout(CURRENT_TIMEOUT, current).await, Ok(Ok(_)));
    is_current.ok_or(LoginError::Stale)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_login_waits_for_its_node_to_become_current_but_not_for_ever() {
        let (view, cluster) = watch::channel(Arc::<ClusterView>::default());
        assert_eq!(until_current(cluster.clone()).await, Err(LoginError::Stale));
        let waiting = tokio::spawn(until_current(cluster));
        tokio::task::yield_now().await;
        view.send_modify(|view| Arc::make_mut(view).own_state = OwnState::Current);
        assert_eq!(waiting.await.unwrap(), Ok(()));
    }
}
