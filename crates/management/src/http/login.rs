//! Login and logout for the web UI, and what the caller may do. Documented in `docs/web-ui.md`.

use axum::{
    Extension,
    extract::{Path, Request},
    http::{HeaderMap, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use data_encoding::BASE64URL_NOPAD;
use tanda_api::session::{Access, Account, AccountKind, Session};
use tanda_model::{Caller, Feature, Permission};
use tanda_runtime::{listen::ClientAddr, random};

use super::{
    Api, ApiState,
    auth::{AuthContext, Peer},
    body::{Json, bad},
    cookie::{self, OverTls},
    credential::SessionCredential,
    oauth,
    peers::{self, Missing},
    principal::Principal,
    problem::Problem,
    routes::Routes,
    sessions::{self, LIFETIME_SECONDS, Login},
};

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
pub(super) async fn resume(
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

async fn show(state: Api, auth: Option<Extension<AuthContext>>) -> (Missing, Json<Session>) {
    let account = auth.map(|auth| account(&state, &auth.principal));
    let login_url = oauth::login_url(&state);
    (
        Missing::until_finalized(&state),
        Json(Session { account, login_url }),
    )
}

/// `authenticate` has checked the `Authorization` header, as for any other request.
async fn log_in(
    state: Api,
    auth: AuthContext,
    Extension(Peer(peer)): Extension<Peer>,
    Extension(tls): Extension<OverTls>,
    headers: HeaderMap,
) -> Result<(Missing, Response), Problem> {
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
    let body = Json(Session {
        account: Some(account),
        login_url: None,
    });
    let Some(credential) = SessionCredential::of(&auth.principal) else {
        return Ok((Missing::default(), body.into_response()));
    };
    let (missing, cookie) = begin(&state, credential, peer, tls, &headers).await?;
    auth.audit_success("Login", "");
    Ok((
        missing,
        ([(header::SET_COOKIE, cookie)], body).into_response(),
    ))
}

/// Begins a session. Returns the nodes without a copy of it, and the value of `Set-Cookie`.
pub(super) async fn begin(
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
        is_loopback_only: is_loopback(peer) && peers::is_alone(state),
    };
    let missing = sessions::begin(state, &token, login).await?;
    Ok((missing, cookie::set(headers, tls, &token, LIFETIME_SECONDS)))
}

async fn log_out(
    state: Api,
    auth: Option<Extension<AuthContext>>,
    Extension(tls): Extension<OverTls>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    if let Some(token) = cookie::token(&headers) {
        let audit = auth.as_ref().map(|it| it.audit_attempt("Logout", ""));
        sessions::end(&state, token).await?;
        if let Some(audit) = audit {
            audit.succeed();
        }
    }
    let cookie = cookie::set(&headers, tls, "", 0);
    Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response())
}

fn account(state: &ApiState, principal: &Principal) -> Account {
    let (kind, name, is_policymaker) = match principal {
        Principal::Caller(Caller::Anyone, _) => (AccountKind::Anonymous, "", false),
        Principal::Caller(Caller::Key(key), _) => (AccountKind::Key, &*key.name, false),
        Principal::User { user, identity } => {
            (AccountKind::User, identity.name(), user.is_policymaker())
        }
    };
    let grants_vhost = match principal {
        Principal::Caller(_, vhost) => &**vhost,
        Principal::User { .. } => &state.config.fila_vhost,
    };
    let can_set_policies = is_policymaker || principal.can_set_policies(Some(grants_vhost));
    let permissions = principal.stored_user().map(|it| &it.permissions);
    let configure_vhosts: Option<Vec<_>> =
        permissions
            .filter(|_| !principal.is_superadmin())
            .map(|all| {
                let allowed = all
                    .iter()
                    .filter(|it| !matches!(&*it.1.configure, "" | "^$"));
                allowed.map(|it| it.0.to_string()).collect()
            });
    Account {
        kind,
        name: name.to_owned(),
        is_administrator: principal.is_superadmin(),
        can_monitor: principal.can_monitor(),
        can_set_policies,
        policy_vhosts: match permissions {
            _ if !can_set_policies => Some(Vec::new()),
            _ if principal.is_superadmin() || principal.is_token() => None,
            Some(all) => Some(all.keys().map(ToString::to_string).collect()),
            None => Some(vec![grants_vhost.to_owned()]),
        },
        can_configure: principal.can_set_scripts()
            || principal.is_token()
            || configure_vhosts.as_ref().is_some_and(|it| !it.is_empty()),
        configure_vhosts,
        grants_vhost: grants_vhost.to_owned(),
        needs_finalize: !state.client.supports(Feature::AllSettings),
    }
}

/// Evaluates patterns only, so the answer does not reveal whether the object exists.
async fn access(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
) -> Json<Access> {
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
        scripts: may(Permission::Admin, &name) && auth.principal.can_set_scripts(),
        automatic_dead_letter_queue: name.ends_with(".dlq")
            && auth.principal.has_any_permission(&vhost, &name)
            && parent_of(&state, &vhost, name.clone()).await.is_some(),
    })
}

async fn parent_of(state: &ApiState, vhost: &str, name: String) -> Option<String> {
    let vhost = super::vhosts::id_of(state, vhost).await.ok()?;
    let request = tanda_model::admin::admin_call::InspectQueue { vhost, name };
    state.client.ask(request).await.ok()?.ok()?.parent
}
