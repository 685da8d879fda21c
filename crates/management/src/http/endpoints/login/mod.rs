//! Login and logout for the web UI, and what the caller may do. Documented in
//! `docs/operations/web-ui.md`.

pub(crate) mod oauth;

use axum::{
    Extension,
    extract::Path,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use tanda_api::session::{Access, Account, AccountKind, Session};
use tanda_model::{Caller, Permission};

use crate::http::auth::scope::Scope;
use crate::http::auth::{AuthContext, session::begin};
use crate::http::peers::{Missing, sessions};
use crate::http::principal::{Principal, credential::SessionCredential};
use crate::http::protocol::{
    Json, Peer, Problem, bad,
    cookie::{self, OverTls},
    paths,
};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

pub(super) fn routes(routes: &mut Routes) {
    routes.get(paths::SESSION, "Show the caller's account, if any", show);
    routes
        .post(
            paths::SESSION,
            "Exchange credentials for a session cookie",
            log_in,
        )
        .returns::<Session>();
    routes.delete(paths::SESSION, "End the session", log_out);
    routes.get(
        "/api/tanda/vhosts/{vhost}/access/{name}",
        "Show the caller's permissions on a queue or exchange",
        access,
    );
}

async fn show(state: Api, auth: Option<Extension<AuthContext>>) -> Json<Session> {
    let account = auth.map(|auth| account(&state, &auth.principal));
    let login_url = oauth::login_url(&state);
    Json(Session { account, login_url })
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
    let (missing, cookie) = begin(&state, credential, None, peer, tls, &headers).await?;
    auth.audit_success("Login", "");
    Ok((
        missing,
        ([(header::SET_COOKIE, cookie)], body).into_response(),
    ))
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
                    .filter(|(_, granted)| !matches!(&*granted.configure, "" | "^$"));
                allowed.map(|(vhost, _)| vhost.to_string()).collect()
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
        needs_finalize: state.client.cluster_version() < tanda_model::CLUSTER_VERSION,
    }
}

/// Evaluates patterns only, so the answer does not reveal whether the object exists.
async fn access(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
) -> Json<Access> {
    let may = |permission, name: &str| auth.principal.has_permission(permission, &vhost, name);
    let scope = Scope::new(auth.clone(), "ShowAccess", &vhost, &name);
    Json(Access {
        configure: may(Permission::Admin, &name),
        write: may(Permission::Produce, &name),
        read: may(Permission::Consume, &name),
        publish_to_queue: scope.may_publish(&name).is_ok(),
        scripts: may(Permission::Admin, &name) && auth.principal.can_set_scripts(),
        automatic_dead_letter_queue: name.ends_with(".dlq")
            && auth.principal.has_any_permission(&vhost, &name)
            && parent_of(&state, &vhost, name.clone()).await.is_some(),
    })
}

async fn parent_of(state: &ApiState, vhost: &str, name: String) -> Option<String> {
    let vhost = vhosts::id_of(state, vhost).await.ok()?;
    let request = tanda_model::admin::admin_call::InspectQueue { vhost, name };
    state.client.ask(request).await.ok()?.ok()?.parent
}
