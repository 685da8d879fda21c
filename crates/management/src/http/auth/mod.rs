//! Authenticates HTTP requests: an API key as `Authorization: Bearer KEY` or as the password of
//! `Basic` with any user name, or a user's name and password with `Basic`. The web UI sends a
//! session cookie instead. A token goes where an API key does.
//!
//! Credentials that are presented are always checked. The request then has their permissions,
//! unless it would have full access without them: authentication is off and the `Host` is known.
//! An API key has only its grants even then.

mod context;
pub(crate) mod guard;
pub(crate) mod permission_filter;
pub(crate) mod presented;
pub(crate) mod refresh;
pub(crate) mod scope;
pub(crate) mod session;
mod vhost_requests;

use std::sync::Arc;

use axum::{
    extract::{Extension, Request, State},
    http::{HeaderValue, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use tanda_model::{Caller, CredentialError};
use tanda_runtime::{config::Config, credentials::GUEST, listen::ClientAddr};
use tanda_session::{
    access_token::{TokenError, is_jwt},
    audit::{AuditEvent, AuditOutcome},
    fila::Authentication,
    login::{GUEST_IS_LOCAL, Login, LoginError, Password, Proof},
};

pub(crate) use self::context::AuthContext;
use self::guard::UnknownHost;
pub(crate) use self::presented::{Presented, presented};
use super::{
    principal::Principal,
    protocol::{Peer, Problem, activity::Activity, cookie, paths},
    state::{Api, ApiState},
};

/// Adds an [`AuthContext`] to the request, or rejects it.
pub(crate) async fn authenticate(
    State(state): Api,
    Extension(Peer(peer)): Extension<Peer>,
    Extension(activity): Extension<Arc<Activity>>,
    mut request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let unknown_host = request.extensions().get::<UnknownHost>();
    let is_off = state.authenticator.authentication() == Authentication::Off;
    let is_unrestricted = is_off && unknown_host.is_none();
    let unknown_host = unknown_host.filter(|_| !is_health_check(path)).cloned();
    let is_open = is_off || path == paths::HEALTH;
    let presented = presented(request.headers());
    let anyone = || Principal::Caller(Caller::Anyone, state.authenticator.grants_vhost());
    let mut login = None;
    let principal = match &presented {
        None if is_open && unknown_host.is_none() => Ok(anyone()),
        None => session::resume(&state, peer, request.headers()).await,
        Some(presented)
            if unknown_host.is_some()
                && presented.is_default_login()
                && !is_guest_public(&state.config) =>
        {
            Err(AuthError::Rejected(CredentialError::Unknown))
        }
        Some(presented) if is_unrestricted => {
            match find(&state, peer, presented, &activity).await {
                Ok(principal) if principal.key().is_some() => Ok(principal),
                found => found
                    .map(|it| login = it.user_name().map(str::to_owned))
                    .or_else(AuthError::unless_correct)
                    .map(|()| anyone()),
            }
        }
        Some(presented) => find(&state, peer, presented, &activity).await,
    };
    match principal {
        Ok(principal) => {
            let _permit = vhost_requests::admit(&state, &principal, &activity).await;
            let auth = AuthContext {
                state,
                peer,
                login: login.or_else(|| Some(principal.stored_user()?.name.to_string())),
                principal,
                change: None,
            };
            if let Err(problem) = auth.require_tag(&request) {
                return problem.into_response();
            }
            request.extensions_mut().insert(auth);
            next.run(request).await
        }
        Err(AuthError::Rejected(_) | AuthError::NotRefreshed)
            if presented.is_none() && session::is_optional(&request) =>
        {
            next.run(request).await
        }
        Err(cause @ (AuthError::Rejected(error) | AuthError::LoopbackOnly(error))) => {
            let outcome = cause.outcome(error, presented.as_ref());
            audit_denial(&state, peer, &request, error, outcome);
            let unknown_host =
                unknown_host.filter(|_| presented.is_some() || !expects_login(&state, &request));
            refuse(error, presented.as_ref(), unknown_host, &request)
        }
        Err(AuthError::Token(error)) => refuse_token(&state, peer, &request, error),
        Err(AuthError::NotRefreshed) => refresh::unavailable().into_response(),
        Err(AuthError::Overloaded) => Problem::busy().into_response(),
    }
}

/// The UI, and clients such as .NET's, log in only after a 401. If the broker has no login that
/// could work under an unknown `Host`, the refusal of that name is the more useful answer.
fn expects_login(state: &ApiState, request: &Request) -> bool {
    let users = state.authenticator.newest().users;
    cookie::is_from_ui(request.headers())
        || state.authenticator.authentication() == Authentication::On
        || users.iter().any(|user| &*user.name != GUEST)
}

/// Whether the operator opened guest to the network, where clients use names of their own choice.
fn is_guest_public(config: &Config) -> bool {
    let is_named = config
        .default_user
        .as_ref()
        .is_some_and(|user| user.is_remote && user.is_default_login());
    is_named && config.bind.is_some_and(|host| !host.is_loopback())
}

/// Health checks change nothing, so they are answered under any `Host`.
fn is_health_check(path: &str) -> bool {
    path == paths::HEALTH
        || path.starts_with("/api/health/checks/")
        || path.starts_with("/api/aliveness-test/")
}

/// Why authentication failed.
pub(crate) enum AuthError {
    Rejected(CredentialError),
    /// The password is correct, but the user may not log in from this address.
    LoopbackOnly(CredentialError),
    Token(TokenError),
    /// The session's token has expired, and the provider has not yet replaced it.
    NotRefreshed,
    Overloaded,
}

impl AuthError {
    /// What the audit log says of credentials that failed with `error`.
    fn outcome(&self, error: CredentialError, presented: Option<&Presented>) -> AuditOutcome {
        match (self, presented.and_then(|it| it.user.as_deref())) {
            (Self::LoopbackOnly(_), Some(GUEST)) => AuditOutcome::DeniedBecause(GUEST_IS_LOCAL),
            _ => AuditOutcome::Denied(error),
        }
    }

    const fn unless_correct(self) -> Result<(), Self> {
        match self {
            Self::LoopbackOnly(_) => Ok(()),
            Self::Rejected(_) | Self::Token(_) | Self::NotRefreshed | Self::Overloaded => Err(self),
        }
    }
}

/// The principal that the credentials belong to.
async fn find(
    state: &ApiState,
    peer: Option<ClientAddr>,
    presented: &Presented,
    activity: &Activity,
) -> Result<Principal, AuthError> {
    let (found, name) = (verify(state, peer, presented), presented.user.as_deref());
    // A token with an unknown key ID waits for the identity provider.
    let is_token = presented
        .secret
        .as_ref()
        .is_some_and(|it| is_jwt(it.as_bytes()));
    let found = if is_token || name.is_some_and(|it| state.authenticator.is_low_priority(it)) {
        activity.evictable(found).await
    } else {
        found.await
    };
    state.authenticator.attempts.count("http", &found);
    found
}

async fn verify(
    state: &ApiState,
    peer: Option<ClientAddr>,
    presented: &Presented,
) -> Result<Principal, AuthError> {
    let Some(secret) = presented.secret.as_deref().filter(|it| !it.is_empty()) else {
        return Err(AuthError::Rejected(CredentialError::Unknown));
    };
    let secret = secret.as_bytes();
    let keys = state.authenticator.newest().keys;
    let error = match keys
        .authenticate(Some(secret), state.clock.wall_now())
        .cloned()
    {
        Ok(key) => return Ok(Principal::of_key(key, state)),
        Err(error) => error,
    };
    let token = match presented.user {
        None if is_jwt(secret) => Some(state.authenticator.verify_token(secret).await),
        _ => state.authenticator.try_token(secret).await,
    };
    if let Some(token) = token {
        return token.map(Principal::of_token).map_err(AuthError::Token);
    }
    let Some(user) = presented.user.clone() else {
        return Err(AuthError::Rejected(error));
    };
    let login = Login {
        mechanism: "HTTP",
        proof: Proof::Password {
            user,
            password: Password::new(secret.to_vec()),
        },
    };
    let admitted = match state.authenticator.admit(&login, peer).await {
        Ok(admitted) => admitted,
        Err(LoginError::Overloaded | LoginError::Stale) => return Err(AuthError::Overloaded),
        Err(LoginError::Refused | LoginError::Token(_)) => return Err(AuthError::Rejected(error)),
        Err(LoginError::LoopbackOnly) => return Err(AuthError::LoopbackOnly(error)),
    };
    let user = admitted.user().cloned().ok_or(AuthError::Rejected(error))?;
    Ok(Principal::of_user(user, state))
}

fn refuse(
    error: CredentialError,
    presented: Option<&Presented>,
    unknown_host: Option<UnknownHost>,
    request: &Request,
) -> Response {
    let is_ui = cookie::is_from_ui(request.headers());
    let mut response = match unknown_host {
        Some(host) => host.problem().into_response(),
        None => unauthorized(error, presented),
    };
    if is_ui {
        // A `Basic` challenge would open the browser's own password prompt.
        response.headers_mut().remove(header::WWW_AUTHENTICATE);
    }
    // Each guess costs a new connection.
    ([(header::CONNECTION, "close")], response).into_response()
}

fn refuse_token(
    state: &ApiState,
    peer: Option<ClientAddr>,
    request: &Request,
    error: TokenError,
) -> Response {
    let (action, reason) = (format!("HTTP {}", request.method()), error.reason());
    let outcome = AuditOutcome::DeniedBecause(reason);
    state.audit.note(
        peer,
        &AuditEvent::new(None, action, request.uri().path(), outcome),
    );
    if error == TokenError::Unavailable {
        let (status, hint) = (
            StatusCode::SERVICE_UNAVAILABLE,
            "the broker's log has the cause",
        );
        return Problem::new(status, "provider_unavailable", reason, hint).into_response();
    }
    let hint = "get a token for this broker from the identity provider";
    let headers = [
        (
            header::WWW_AUTHENTICATE,
            r#"Bearer realm="tanda", error="invalid_token""#,
        ),
        (header::CONNECTION, "close"),
    ];
    (
        headers,
        Problem::new(StatusCode::UNAUTHORIZED, "unauthorized", reason, hint),
    )
        .into_response()
}

fn audit_denial(
    state: &ApiState,
    peer: Option<ClientAddr>,
    request: &Request,
    error: CredentialError,
    outcome: AuditOutcome,
) {
    let keys = state.authenticator.newest().keys;
    let by = error.key().and_then(|key| keys.find(key));
    let action = format!("HTTP {}", request.method());
    let event = AuditEvent::new(by, action, request.uri().path(), outcome);
    state.audit.note(peer, &event);
}

fn unauthorized(error: CredentialError, presented: Option<&Presented>) -> Response {
    let has_user = presented.is_some_and(|presented| presented.user.is_some());
    let message = if has_user && error == CredentialError::Unknown {
        "the user name or password is wrong, or the user may not log in from this address"
            .to_owned()
    } else {
        error.to_string()
    };
    let problem = Problem::new(
        StatusCode::UNAUTHORIZED,
        "unauthorized",
        message,
        "send `Authorization: Bearer KEY`, the key as the password of Basic with any user, or a \
         user's name and password",
    );
    let mut response = problem.into_response();
    let headers = response.headers_mut();
    for scheme in ["Bearer realm=\"tanda\"", "Basic realm=\"tanda\""] {
        headers.append(header::WWW_AUTHENTICATE, HeaderValue::from_static(scheme));
    }
    response
}

/// An upgraded connection would outlast a logout.
pub(crate) fn deny_cookie(
    principal: &Principal,
    headers: &axum::http::HeaderMap,
) -> Result<(), &'static str> {
    let has_login = principal.subject().is_some() || principal.is_token();
    (!has_login || presented(headers).is_some())
        .ok_or("an upgrade needs an Authorization header, not a cookie")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_correct_password_from_another_machine_is_not_a_wrong_one() {
        let passes = |turned: AuthError| turned.unless_correct().is_ok();
        assert!(passes(AuthError::LoopbackOnly(CredentialError::Unknown)));
        assert!(!passes(AuthError::Rejected(CredentialError::Unknown)));
        assert!(!passes(AuthError::Overloaded));
    }
}
