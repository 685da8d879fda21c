//! Login and logout for the web UI, and what the caller may do. Documented in `docs/web-ui.md`.

use std::{net::SocketAddr, sync::Arc};

use axum::{
    Extension,
    extract::{Path, Request, State},
    http::{HeaderMap, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use data_encoding::BASE64URL_NOPAD;
use tanda_api::session::{Access, Account, AccountKind, Session};
use tanda_engine::{Caller, Permission};

use super::{
    ApiState,
    auth::{AuthContext, Peer},
    body::{Json, bad},
    cookie::{self, OverTls},
    principal::Principal,
    problem::Problem,
    routes::Routes,
    sessions::{LIFETIME_SECONDS, Login},
};
use crate::random;

pub(super) const PATH: &str = "/api/tanda/session";

pub(super) fn routes(routes: &mut Routes) {
    routes.get(PATH, "Show the caller's account, if any", show);
    routes
        .post(PATH, "Exchange credentials for a session cookie", log_in)
        .returns::<Session>();
    routes.delete(PATH, "End the session", log_out);
    routes.get(
        "/api/tanda/vhosts/{vhost}/access/{name}",
        "Show the caller's permissions on a queue or exchange",
        access,
    );
}

/// Whether the request is answered without a login: it shows or ends a session.
pub(super) fn is_optional(request: &Request) -> bool {
    request.uri().path() == PATH && request.method() != Method::POST
}

/// The principal of the request's session, if its credentials are still valid.
pub(super) fn resume(
    state: &ApiState,
    peer: Option<SocketAddr>,
    headers: &HeaderMap,
) -> Option<Principal> {
    let token = cookie::token(headers)?;
    let login = state.sessions.find(token, state.clock.now())?;
    if login.is_loopback && !is_loopback(peer) {
        return None;
    }
    login.principal.renew(state)
}

fn is_loopback(peer: Option<SocketAddr>) -> bool {
    peer.is_some_and(|peer| peer.ip().to_canonical().is_loopback())
}

async fn show(
    State(state): State<Arc<ApiState>>,
    auth: Option<Extension<AuthContext>>,
) -> Json<Session> {
    let account = auth.map(|auth| account(&state, &auth.principal));
    Json(Session { account })
}

/// `authenticate` has checked the `Authorization` header, as for any other request.
async fn log_in(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Extension(Peer(peer)): Extension<Peer>,
    Extension(tls): Extension<OverTls>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    // Otherwise a session could extend itself forever.
    let credentials = headers.get(header::AUTHORIZATION);
    if credentials.is_none_or(|it| it.is_empty()) {
        return Err(bad("a login needs an Authorization header"));
    }
    let account = account(&state, &auth.principal);
    if !auth.principal.can_manage() {
        return Err(Problem::new(
            StatusCode::FORBIDDEN,
            "forbidden",
            format!("the user {:?} has no management access", account.name),
            "ask an administrator for the tag management, policymaker or monitoring",
        ));
    }
    let is_anonymous = account.kind == AccountKind::Anonymous;
    let body = Json(Session {
        account: Some(account),
    });
    if is_anonymous {
        return Ok(body.into_response());
    }
    let token = BASE64URL_NOPAD.encode(&random::secret().ok_or_else(Problem::busy)?);
    let login = Login {
        principal: auth.principal.clone(),
        is_loopback: is_loopback(peer),
    };
    state.sessions.insert(&token, login, state.clock.now());
    auth.audit_success("Login", "");
    let cookie = cookie::set(&headers, tls, &token, LIFETIME_SECONDS);
    Ok(([(header::SET_COOKIE, cookie)], body).into_response())
}

async fn log_out(
    State(state): State<Arc<ApiState>>,
    auth: Option<Extension<AuthContext>>,
    Extension(tls): Extension<OverTls>,
    headers: HeaderMap,
) -> Response {
    if let Some(token) = cookie::token(&headers) {
        state.sessions.remove(token);
        if let Some(auth) = auth {
            auth.audit_success("Logout", "");
        }
    }
    let cookie = cookie::set(&headers, tls, "", 0);
    (StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response()
}

fn account(state: &ApiState, principal: &Principal) -> Account {
    let (kind, name, is_policymaker) = match principal {
        Principal::Caller(Caller::Anyone, _) => (AccountKind::Anonymous, "", false),
        Principal::Caller(Caller::Key(key), _) => (AccountKind::Key, &*key.name, false),
        Principal::User { user, .. } => {
            (AccountKind::User, &*user.name, user.has_tag("policymaker"))
        }
    };
    let grants_vhost = state.authenticator.grants_vhost();
    Account {
        kind,
        name: name.to_owned(),
        is_administrator: principal.is_superadmin(),
        can_monitor: principal.can_monitor(),
        can_set_policies: is_policymaker || principal.can_set_policies(Some(&grants_vhost)),
        grants_vhost: grants_vhost.to_string(),
    }
}

/// Evaluates patterns only, so the answer does not reveal whether the object exists.
async fn access(auth: AuthContext, Path((vhost, name)): Path<(String, String)>) -> Json<Access> {
    let may = |permission, name: &str| auth.principal.has_permission(permission, &vhost, name);
    let publishes_to = match auth.principal {
        Principal::Caller(..) => &name,
        Principal::User { .. } => "amq.default",
    };
    Json(Access {
        configure: may(Permission::Admin, &name),
        write: may(Permission::Produce, &name),
        read: may(Permission::Consume, &name),
        publish_to_queue: may(Permission::Produce, publishes_to),
    })
}
