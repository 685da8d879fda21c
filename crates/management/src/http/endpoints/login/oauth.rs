//! Logs in to the web UI through the identity provider. The browser never gets the token.

use std::sync::Arc;

use axum::{
    Extension, Router,
    http::{HeaderMap, Uri, header},
    response::{AppendHeaders, IntoResponse, Redirect, Response},
    routing::get,
};
use tanda_runtime::login::oauth::{CodeFlow, CodeVerifier, RefreshToken, Token};
use tanda_session::{
    audit::{AuditEvent, AuditOutcome},
    login::{Identity, Role},
};

use crate::http::auth::{refresh, session};
use crate::http::principal::credential::SessionCredential;
use crate::http::protocol::{
    Peer, Problem, Query,
    cookie::{self, OverTls},
};
use crate::http::state::{Api, ApiState};

const LOGIN_PATH: &str = "/api/tanda/oauth/login";
/// How long a user may take at the provider.
const LOGIN_SECONDS: u64 = 15 * 60;

/// Browsers navigate to these routes without credentials.
pub(crate) fn router() -> Router<Arc<ApiState>> {
    Router::new()
        .route(LOGIN_PATH, get(begin))
        .route(CodeFlow::CALLBACK_PATH, get(finish))
}

/// Absolute, because the cookie must be set for the host to which the provider redirects.
pub(super) fn login_url(state: &ApiState) -> Option<String> {
    Some(format!("{}{LOGIN_PATH}", flow(state).ok()?.public_url))
}

/// A failed login: the code for which the UI has a text, and the detail for the audit log.
struct Failure(&'static str, String);

impl Failure {
    fn respond(self, state: &ApiState, flow: &CodeFlow, peer: Peer) -> Response {
        let Self(code, detail) = self;
        let event = AuditEvent::new(None, "Login", &detail, AuditOutcome::DeniedBecause(code));
        state.audit.note(peer.0, &event);
        Redirect::to(&format!("{}/?login_error={code}", flow.public_url)).into_response()
    }
}

async fn begin(
    state: Api,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let flow = flow(&state)?;
    let verifier = CodeVerifier::generate().ok_or_else(Problem::busy)?;
    Ok(match flow.authorization_url(&verifier).await {
        Ok(url) => {
            let cookie = cookie::set_verifier(&headers, tls(flow), &verifier.0, LOGIN_SECONDS);
            ([(header::SET_COOKIE, cookie)], Redirect::to(&url)).into_response()
        }
        Err(detail) => Failure("provider", detail).respond(&state, flow, peer),
    })
}

async fn finish(
    state: Api,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let flow = flow(&state)?;
    let query = Query::read(uri.query())?;
    let (token, refresh) = match redeem(&state, flow, peer, &headers, &query).await {
        Ok(tokens) => tokens,
        Err(failure) => return Ok(failure.respond(&state, flow, peer)),
    };
    let event = AuditEvent::new(None, "Login", "", AuditOutcome::Done).by_user(Some(token.name()));
    let credential = SessionCredential::Token(token);
    let (_, session) =
        session::begin(&state, credential, refresh, peer.0, tls(flow), &headers).await?;
    state.audit.note(peer.0, &event);
    let cookies = [session, cookie::set_verifier(&headers, tls(flow), "", 0)];
    let cookies = AppendHeaders(cookies.map(|it| (header::SET_COOKIE, it)));
    Ok((cookies, Redirect::to(&format!("{}/", flow.public_url))).into_response())
}

async fn redeem(
    state: &ApiState,
    flow: &CodeFlow,
    Peer(peer): Peer,
    headers: &HeaderMap,
    query: &Query<'_>,
) -> Result<(Arc<Token>, Option<RefreshToken>), Failure> {
    let verifier = cookie::verifier(headers).map(|it| CodeVerifier(it.to_owned()));
    let Some(verifier) = verifier.filter(|it| query.text("state") == Some(&it.state())) else {
        return Err(Failure(
            "state",
            "the state does not match the browser's cookie".to_owned(),
        ));
    };
    let Some(code) = query.text("code") else {
        let texts = ["error", "error_description"].map(|it| query.text(it));
        let texts: Vec<_> = texts.into_iter().flatten().collect();
        return Err(Failure("denied", texts.join(": ")));
    };
    let issued = flow
        .exchange(code, &verifier, peer.map(|it| it.addr.ip()))
        .await;
    let issued = issued.map_err(|error| Failure("provider", error.to_string()))?;
    let secret = issued.access_token.as_bytes();
    let token = state.authenticator.verify_token(secret).await;
    state.authenticator.attempts.count("http", &token);
    let token = token.map_err(|error| Failure("token", error.to_string()))?;
    if token.role() < Role::Management {
        return Err(Failure(
            "tag",
            format!("the token of {} has no management tag", token.name()),
        ));
    }
    Ok((token, issued.refresh_token))
}

fn flow(state: &ApiState) -> Result<&CodeFlow, Problem> {
    let flow = refresh::code_flow(state);
    flow.ok_or_else(|| Problem::not_found("this node has no single sign-on: set oauth.client_id"))
}

/// A proxy may terminate TLS, and a navigation has no `Origin` that would show it.
fn tls(flow: &CodeFlow) -> OverTls {
    OverTls(flow.public_url.starts_with("https://"))
}
