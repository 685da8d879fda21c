//! Removes runtime configuration entries, for which Fila has no request.

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
};
use tanda_model::admin::admin_call::UnsetConfig;

use crate::http::auth::AuthContext;
use crate::http::protocol::{EmptyAnswer, Problem, Query};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::Api;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .delete(
            "/api/tanda/config/{key}",
            "Remove a runtime configuration entry",
            unset,
        )
        .query(&[("vhost", "By default a bound key's, or else `fila.vhost`")]);
}

async fn unset(
    state: Api,
    auth: AuthContext,
    Path(key): Path<String>,
    RawQuery(query): RawQuery,
) -> EmptyAnswer {
    let query = Query::read(query.as_deref())?;
    let name = query.text("vhost").unwrap_or_else(|| auth.default_vhost());
    let principal = &auth.principal;
    let is_admin_key = principal.key().is_some() && principal.can_monitor_vhost(name);
    auth.check(
        principal.is_superadmin() || is_admin_key,
        "UnsetConfig",
        name,
    )?;
    let vhost = vhosts::id_of(&state, name).await?;
    let removed = state.client.ask(UnsetConfig { vhost, key }).await?;
    removed.ok().ok_or_else(Problem::storage_full)?;
    Ok(StatusCode::NO_CONTENT)
}
