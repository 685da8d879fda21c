//! Begins and resumes the web UI's sessions.

use std::sync::Arc;

use axum::{
    extract::Request,
    http::{HeaderMap, Method},
};
use data_encoding::BASE64URL_NOPAD;
use tanda_model::CredentialError;
use tanda_runtime::{host::random, listen::ClientAddr, login::oauth::RefreshToken};

use super::{AuthError, refresh::find_refreshed};
use crate::http::cluster;
use crate::http::peers::{Missing, sessions};
use crate::http::principal::{Principal, credential::SessionCredential};
use crate::http::protocol::{
    Problem,
    cookie::{self, OverTls},
    paths,
};
use crate::http::state::{
    ApiState,
    refresh::Refresh,
    sessions::{LIFETIME_SECONDS, Login},
};

/// Whether the request is answered without a login: it shows or ends a session.
pub(crate) fn is_optional(request: &Request) -> bool {
    request.uri().path() == paths::SESSION && request.method() != Method::POST
}

/// The principal of the request's session, if its credentials are still valid.
pub(crate) async fn resume(
    state: &Arc<ApiState>,
    peer: Option<ClientAddr>,
    headers: &HeaderMap,
) -> Result<Principal, AuthError> {
    let login = match cookie::token(headers) {
        Some(token) => find_refreshed(state, token, peer).await?,
        None => None,
    };
    let login = login.filter(|it| !it.is_loopback_only || is_loopback(peer));
    let principal = login.and_then(|it| it.credential.principal(state));
    let principal = principal.filter(|it| {
        it.stored_user()
            .is_none_or(|user| state.authenticator.check_loopback(user, peer).is_ok())
    });
    principal.ok_or(AuthError::Rejected(CredentialError::Missing))
}

fn is_loopback(peer: Option<ClientAddr>) -> bool {
    peer.is_some_and(ClientAddr::is_loopback)
}

/// Begins a session. Returns the nodes without a copy of it, and the value of `Set-Cookie`.
pub(crate) async fn begin(
    state: &ApiState,
    credential: SessionCredential,
    refresh_token: Option<RefreshToken>,
    peer: Option<ClientAddr>,
    tls: OverTls,
    headers: &HeaderMap,
) -> Result<(Missing, String), Problem> {
    let token = BASE64URL_NOPAD.encode(&random::secret().ok_or_else(Problem::busy)?);
    let refresh = match (&credential, refresh_token.and_then(|it| it.seal(&token))) {
        (SessionCredential::Token(access), Some(sealed)) => {
            Some(Refresh::new(sealed, access, state.clock.wall_now()))
        }
        _ => None,
    };
    let login = Login {
        refresh,
        credential,
        // A load balancer may share its machine with one node of a cluster.
        is_loopback_only: is_loopback(peer) && cluster::is_alone(state),
    };
    let missing = sessions::begin(state, &token, login).await?;
    Ok((missing, cookie::set(headers, tls, &token, LIFETIME_SECONDS)))
}
