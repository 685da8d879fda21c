//! Replaces the access token of a session from single sign-on, when a request uses the session.
//!
//! A provider that rotates refresh tokens revokes the login if it gets one twice. So each attempt
//! is first claimed in the cluster, and runs in a task that the browser cannot cancel.

use std::{sync::Arc, time::Duration};

use axum::http::StatusCode;
use tanda_runtime::{
    listen::ClientAddr,
    login::oauth::{CodeFlow, GrantError, Token},
};
use tanda_session::{
    access_token::TokenError,
    audit::{AuditEvent, AuditOutcome},
    login::{Identity, Role},
};
use tokio::time::{Instant, sleep, timeout_at};

use super::AuthError;
use crate::http::peers::sessions;
use crate::http::principal::credential::SessionCredential;
use crate::http::protocol::Problem;
use crate::http::state::{ApiState, refresh::Refresh, sessions::Login};

/// How long a request waits for a new token after the old one has expired.
const WAIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Finds a session, and starts its refresh if that is due. Waits only if its token has expired.
pub(super) async fn find_refreshed(
    state: &Arc<ApiState>,
    cookie: &str,
    peer: Option<ClientAddr>,
) -> Result<Option<Login>, AuthError> {
    let deadline = Instant::now() + WAIT;
    loop {
        let found = sessions::find(state, cookie).await.ok();
        let login = found.ok_or(AuthError::Overloaded)?;
        let Some(Login {
            credential: SessionCredential::Token(access),
            refresh: Some(refresh @ Refresh { token: Some(_), .. }),
            ..
        }) = login.as_ref().filter(|_| code_flow(state).is_some())
        else {
            return Ok(login);
        };
        let now = state.clock.wall_now();
        let task = (refresh.due_at <= now).then(|| {
            let attempt = Attempt {
                state: Arc::clone(state),
                cookie: cookie.to_owned(),
                peer,
                access: Arc::clone(access),
                refresh: refresh.clone(),
            };
            tokio::spawn(attempt.run())
        });
        if now < access.expires_at() {
            return Ok(login);
        }
        let task = task.filter(|_| Instant::now() < deadline);
        match timeout_at(deadline, task.ok_or(AuthError::NotRefreshed)?).await {
            Ok(Ok(Progress::Finished)) => {}
            Ok(Ok(Progress::NotClaimed)) => sleep(POLL_INTERVAL).await,
            Ok(Err(_)) | Err(_) => return Err(AuthError::NotRefreshed),
        }
    }
}

pub(super) fn unavailable() -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "provider_unavailable",
        "the session's token has expired, and the identity provider has not replaced it",
        "try again; the audit log has the cause, unless this node cannot reach a majority",
    )
}

pub(crate) fn code_flow(state: &ApiState) -> Option<&CodeFlow> {
    state.authenticator.tokens.as_ref()?.code_flow.as_ref()
}

struct Attempt {
    state: Arc<ApiState>,
    cookie: String,
    peer: Option<ClientAddr>,
    access: Arc<Token>,
    refresh: Refresh,
}

enum Progress {
    Finished,
    NotClaimed,
}

impl Attempt {
    async fn run(mut self) -> Progress {
        if !sessions::claim_refresh(&self.state, &self.cookie, self.refresh.version).await {
            return Progress::NotClaimed;
        }
        let outcome = self.request_token().await;
        let now = self.state.clock.wall_now();
        match outcome {
            Ok(access) => {
                self.refresh.on_verified(&access, now);
                self.access = access;
            }
            Err(GrantError::Unavailable(detail)) => {
                self.audit("provider", &detail);
                self.refresh.on_failed(now);
            }
            Err(GrantError::Refused(detail)) => {
                self.audit("refused", &detail);
                // The other nodes also learn of the end when they next use the session.
                drop(sessions::end(&self.state, &self.cookie).await);
                return Progress::Finished;
            }
        }
        sessions::store_refresh(&self.state, &self.cookie, self.access, self.refresh).await;
        Progress::Finished
    }

    async fn request_token(&mut self) -> Result<Arc<Token>, GrantError> {
        let sealed = self.refresh.token.as_ref();
        let usable = code_flow(&self.state).zip(sealed.and_then(|it| it.open(&self.cookie)));
        let unreadable = || GrantError::Refused("the refresh token is unreadable".to_owned());
        let (flow, token) = usable.ok_or_else(unreadable)?;
        let issued = flow.refresh(&token).await?;
        self.refresh.on_issued(issued.refresh_token, &self.cookie);
        let secret = issued.access_token.as_bytes();
        let problem = match self.state.authenticator.verify_token(secret).await {
            Err(error @ TokenError::Unavailable) => {
                return Err(GrantError::Unavailable(error.to_string()));
            }
            Err(error) => error.to_string(),
            Ok(access) if access.name() != self.access.name() => {
                format!("the new token has the user name {}", access.name())
            }
            Ok(access) if access.role() < Role::Management => {
                "the new token has no management tag".to_owned()
            }
            Ok(access) => return Ok(access),
        };
        Err(GrantError::Refused(problem))
    }

    fn audit(&self, reason: &'static str, detail: &str) {
        let outcome = AuditOutcome::DeniedBecause(reason);
        let event = AuditEvent::new(None, "RefreshSession", detail, outcome);
        let event = event.by_user(Some(self.access.name()));
        self.state.audit.note(self.peer, &event);
    }
}
