//! Switches a connection to Fila, FireMQ or Amaquet, with the request's login (ADR 18).
//!
//! A web page cannot use this route, because browsers ask for no upgrade but `websocket`.

use std::{pin::Pin, sync::Arc};

use axum::{
    Extension,
    http::{HeaderMap, StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use hyper::upgrade::OnUpgrade;
use tanda_api::upgrade::{PATH, Protocol};
use tanda_model::VhostInfo;
use tanda_runtime::listen::connection_limit::{ConnectionLimit, Permit};
use tanda_runtime::{listen::ConnectionSlot, login::users::Authenticated};
use tanda_session::Actor;
use tokio::sync::watch;

use crate::http::auth::{self, AuthContext};
use crate::http::principal::{Principal, UserSource};
use crate::http::protocol::{Problem, Query, bad, cookie::OverTls};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

/// Serves the messaging protocols on upgraded connections.
pub trait SessionEndpoint: Send + Sync {
    /// Takes over a connection.
    ///
    /// # Errors
    /// The response that refuses it.
    fn accept(
        &self,
        upgrade: SessionUpgrade,
        slot: Arc<ConnectionSlot>,
        stop: watch::Receiver<bool>,
    ) -> Result<UpgradedConnection, Problem>;
}

/// A permitted upgrade.
#[derive(Clone, Debug)]
pub struct SessionUpgrade {
    /// The protocol to switch to.
    pub protocol: Protocol,
    /// Replaces the protocol's own login.
    pub login: SessionLogin,
    /// Yields the socket once the response is sent.
    pub socket: OnUpgrade,
}

/// The login of an upgraded connection.
#[derive(Clone, Debug)]
pub struct SessionLogin {
    /// The principal of the request.
    pub actor: Actor,
    /// The credentials to watch; `None` for an anonymous client.
    pub admitted: Option<Authenticated>,
    /// A virtual host that the principal may open.
    pub vhost: VhostInfo,
}

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get(
            PATH,
            "Switch the connection to a messaging protocol",
            upgrade,
        )
        .query(&[("vhost", "The connection's virtual host")]);
}

async fn upgrade(
    state: Api,
    auth: AuthContext,
    Extension(tls): Extension<OverTls>,
    mut request: Parts,
) -> Result<Response, Problem> {
    state.check_upgrades()?;
    let asked = requested(&request.headers).zip(request.extensions.remove::<OnUpgrade>());
    let (protocol, socket) = asked.ok_or_else(|| {
        Problem::new(
            StatusCode::UPGRADE_REQUIRED,
            "upgrade_required",
            "the request has no Upgrade header with fila, firemq or amaquet",
            "send that header over HTTP/1.1, and let any proxy pass it on",
        )
    })?;
    check_listener(&state, protocol, tls)?;
    let query = Query::read(request.uri.query())?;
    let vhost = open_vhost(&state, &auth, protocol, query.text("vhost")).await?;
    let login = log_in(&state, auth.principal, &request.headers, vhost)?;
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, protocol.token()),
    ];
    let upgrade = Extension(SessionUpgrade {
        protocol,
        login,
        socket,
    });
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers, upgrade).into_response())
}

/// Counts an HTTP connection against the messaging limit instead of its own.
///
/// # Errors
/// If that limit is reached.
pub fn transfer(slot: &ConnectionSlot, limit: &Arc<ConnectionLimit>) -> Result<Permit, Problem> {
    let permit = limit.try_acquire().ok_or_else(|| {
        Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "connections_max",
            "the broker has reached its connection limit",
            "try again later, or raise limits.connections_max",
        )
    })?;
    drop(slot.take_permit());
    Ok(permit)
}

fn requested(headers: &HeaderMap) -> Option<Protocol> {
    let token = headers.get(header::UPGRADE)?.to_str().ok()?;
    Protocol::ALL
        .into_iter()
        .find(|it| it.token().eq_ignore_ascii_case(token))
}

/// Serves a protocol only as its own listeners do. All TLS listeners ask for the same client
/// certificates.
fn check_listener(state: &ApiState, protocol: Protocol, tls: OverTls) -> Result<(), Problem> {
    let name = protocol.token();
    let has = |suffix| {
        state
            .listeners
            .iter()
            .any(|it| it.name.strip_prefix(name) == Some(suffix))
    };
    let (code, message, hint) = match (has(""), has(" tls"), tls) {
        (true, _, _) | (_, true, OverTls(true)) => return Ok(()),
        (false, true, OverTls(false)) => (
            "tls_required",
            format!("this broker serves {name} only over TLS"),
            "use https:// and the broker's HTTPS port",
        ),
        (false, false, _) => (
            "protocol_disabled",
            format!("this broker does not serve {name}, because no_{name} is set"),
            "enable that listener; a loopback address is enough",
        ),
    };
    Err(Problem::new(StatusCode::FORBIDDEN, code, message, hint))
}

/// Checks the permission first, so that a client cannot learn which virtual hosts exist.
async fn open_vhost(
    state: &ApiState,
    auth: &AuthContext,
    protocol: Protocol,
    named: Option<&str>,
) -> Result<VhostInfo, Problem> {
    let (principal, mut default) = (&auth.principal, auth.default_vhost());
    let is_amaquet = protocol == Protocol::Amaquet;
    if is_amaquet && principal.bound_vhost().is_none() {
        default = &state.config.amaquet_vhost;
    }
    let name = named.unwrap_or(default).to_owned();
    let may_open = match principal {
        Principal::Caller(caller, _) => caller.is_superadmin() || name == default,
        Principal::User { identity, .. } => principal.can_monitor() || identity.may_open(&name),
    };
    let message = if !may_open {
        format!("this login has no access to the virtual host {name:?}")
    } else if is_amaquet && !principal.can_manage() && !principal.is_token() {
        // Such a user has no other access to the key-value store either.
        "a user needs a management tag for Amaquet".to_owned()
    } else {
        let id = vhosts::id_of(state, &name).await?;
        return Ok(VhostInfo { id, name });
    };
    drop(auth.check(false, "Upgrade", &name));
    let hint = "check the virtual host, or ask an administrator for access";
    Err(Problem::new(
        StatusCode::FORBIDDEN,
        "forbidden",
        message,
        hint,
    ))
}

fn log_in(
    state: &ApiState,
    principal: Principal,
    headers: &HeaderMap,
    vhost: VhostInfo,
) -> Result<SessionLogin, Problem> {
    let (presented, authenticator) = (auth::presented(headers), &state.authenticator);
    auth::deny_cookie(&principal, headers).map_err(bad)?;
    let (admitted, actor) = match principal {
        Principal::Caller(caller, _) => {
            let admitted = caller
                .key()
                .map(|it| Authenticated::by_key(it, authenticator));
            (admitted, Actor::Caller(caller))
        }
        Principal::User {
            user: UserSource::Token(token),
            identity,
        } => (
            Some(Authenticated::by_token(token)),
            Actor::of_token(identity, &vhost.name),
        ),
        Principal::User {
            user: UserSource::Stored(user),
            identity,
        } => {
            let is_default = presented.is_some_and(|it| it.is_default_login());
            let admitted = Authenticated::by_password(user, is_default, authenticator);
            (
                Some(admitted),
                Actor::User(identity, vhost.name.as_str().into()),
            )
        }
    };
    Ok(SessionLogin {
        actor,
        admitted,
        vhost,
    })
}

/// Serves the other protocol, once the response to the handshake is sent.
pub type UpgradedConnection = Pin<Box<dyn Future<Output = ()> + Send>>;
