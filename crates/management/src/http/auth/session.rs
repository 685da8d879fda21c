//! Begins and resumes the web UI's sessions.

use axum::{
    extract::Request,
    http::{HeaderMap, Method},
};
use data_encoding::BASE64URL_NOPAD;
use tanda_runtime::{listen::ClientAddr, random};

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
    sessions::{LIFETIME_SECONDS, Login},
};

/// Whether the request is answered without a login: it shows or ends a session.
pub(crate) fn is_optional(request: &Request) -> bool {
    request.uri().path() == paths::SESSION && request.method() != Method::POST
}

/// The principal of the request's session, if its credentials are still valid.
pub(crate) async fn resume(
    state: &ApiState,
    peer: Option<ClientAddr>,
    headers: &HeaderMap,
) -> Result<Option<Principal>, Problem> {
    let Some(token) = cookie::token(headers) else {
        return Ok(None);
    };
    let login = sessions::find(state, token).await?;
    let login = login.filter(|it| !it.is_loopback_only || is_loopback(peer));
    let principal = login.and_then(|it| it.credential.principal(state));
    Ok(principal.filter(|it| {
        it.stored_user()
            .is_none_or(|user| state.authenticator.check_loopback(user, peer).is_ok())
    }))
}

fn is_loopback(peer: Option<ClientAddr>) -> bool {
    peer.is_some_and(ClientAddr::is_loopback)
}

/// Begins a session. Returns the nodes without a copy of it, and the value of `Set-Cookie`.
pub(crate) async fn begin(
    state: &ApiState,
    credential: SessionCredential,
    peer: Option<ClientAddr>,
    tls: OverTls,
    headers: &HeaderMap,
) -> Result<(Missing, String), Problem> {
    let token = BASE64URL_NOPAD.encode(&random::secret().ok_or_else(Problem::busy)?);
    let login = Login {
        credential,
        // A load balancer may share its machine with one node of a cluster.
        is_loopback_only: is_loopback(peer) && cluster::is_alone(state),
    };
    let missing = sessions::begin(state, &token, login).await?;
    Ok((missing, cookie::set(headers, tls, &token, LIFETIME_SECONDS)))
}
