//! Runtime parameters and global parameters, at the paths of RabbitMQ's management API.
//!
//! RabbitMQ accepts a parameter only for a component that it runs. Of those, Tanda has
//! `operator_policy` and `vhost-limits`.

use std::sync::Arc;

use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use serde::Deserialize;
use serde_json::Value;
use tanda_api::{
    broker::ClusterName,
    policy::{GlobalParameter, Parameter},
};
use tanda_model::{PolicyKind, Resource, Subject, manage::policy::ClearParameter};

use super::Policies;
use crate::definitions::{
    global::{self, CLUSTER_NAME},
    limits::{self, Changes},
    policy::{OPERATOR_COMPONENT, to_parameter},
};
use crate::http::access::quotas::change as change_limits;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::condition::Condition;
use crate::http::protocol::{Answer, EmptyAnswer, Json, Problem, bad, object, put_status, refused};
use crate::http::queries::cluster_name;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

/// The component, virtual host and name.
type ParameterPath = Path<(String, String, String)>;

pub(crate) fn routes(routes: &mut Routes) {
    for path in ["", "/{component}", "/{component}/{vhost}"] {
        routes.get(&format!("/api/parameters{path}"), "List parameters", list);
    }
    let path = "/api/parameters/{component}/{vhost}/{name}";
    routes.get(path, "Show a parameter", show);
    routes.put(path, "Set a parameter", set).body::<Parameter>();
    routes.delete(path, "Delete a parameter", clear);

    routes.get(
        "/api/global-parameters",
        "List global parameters",
        list_global,
    );
    let path = "/api/global-parameters/{name}";
    routes.get(path, "Show a global parameter", show_global);
    routes
        .put(path, "Set a global parameter", set_global)
        .body::<GlobalParameter>();
    routes.delete(path, "Delete a global parameter", clear_global);

    let path = "/api/cluster-name";
    routes.get(path, "Show the cluster name", show_cluster_name);
    routes
        .put(path, "Set the cluster name", set_cluster_name)
        .body::<ClusterName>();
}

#[derive(Deserialize)]
struct ParameterFilter {
    component: Option<String>,
    vhost: Option<String>,
}

const fn operator_policies(state: Arc<ApiState>, auth: AuthContext) -> Policies {
    let kind = PolicyKind::Operator;
    Policies { state, auth, kind }
}

async fn list(
    State(state): Api,
    auth: AuthContext,
    Path(scope): Path<ParameterFilter>,
) -> Answer<Vec<Parameter>> {
    let (quotas, principal) = (state.node.quotas().table(), auth.principal.clone());
    let policies = operator_policies(state, auth)
        .list(scope.vhost.clone().map(Path))
        .await?;
    let limits = quotas.iter().filter_map(|(subject, quota)| {
        let Subject::Vhost(vhost) = subject else {
            return None;
        };
        let is_selected = scope.vhost.as_deref().is_none_or(|it| it == &**vhost);
        (is_selected && principal.can_see_quota(subject))
            .then(|| limits::to_parameter(Some(vhost), quota))
    });
    let all = policies.into_iter().map(to_parameter).chain(limits);
    let is_selected = |it: &Parameter| scope.component.as_ref().is_none_or(|c| *c == it.component);
    Ok(Json(all.filter(is_selected).collect()))
}

async fn show(
    State(state): Api,
    auth: AuthContext,
    Path((component, vhost, name)): ParameterPath,
) -> Answer<Parameter> {
    if component == limits::COMPONENT {
        let (component, vhost) = (Some(component), Some(vhost));
        let Json(all) = list(
            State(state),
            auth,
            Path(ParameterFilter { component, vhost }),
        )
        .await?;
        let found = all.into_iter().find(|it| it.name == name);
        return found.map(Json).ok_or_else(|| not_found(&name));
    }
    let found = operator_policies(state, auth).find(vhost, &name).await?;
    if component != OPERATOR_COMPONENT {
        return Err(not_found(&name));
    }
    Ok(Json(to_parameter(found)))
}

async fn set(
    State(state): Api,
    auth: AuthContext,
    Path((component, vhost, name)): ParameterPath,
    body: BufferedBody,
) -> EmptyAnswer {
    auth.check(
        auth.principal.can_set_policies(Some(&vhost)),
        "SetParameter",
        &name,
    )?;
    let body: Parameter = object(&body)?;
    match (component.as_str(), body.value) {
        (OPERATOR_COMPONENT, Value::Object(mut policy)) => {
            policy.extend(
                body.queue_types
                    .map(|it| ("queue-types".to_owned(), it.into())),
            );
            operator_policies(state, auth)
                .set(&vhost, name, policy, Condition::NONE)
                .await
        }
        (OPERATOR_COMPONENT, _) => Err(bad("\"value\" must be an object")),
        (limits::COMPONENT, value) if name == limits::PARAMETER => {
            let changes = limits::read(&value).map_err(bad)?;
            let existed = replace_limits(&state, &auth, &vhost, changes).await?;
            Ok(put_status(!existed))
        }
        (limits::COMPONENT, _) => Err(bad(format!(
            "the limits of a virtual host are the parameter \"limits\", not {name:?}"
        ))),
        _ => Err(bad(format!(
            "the component {component:?} is not supported; store free values as global parameters"
        ))),
    }
}

async fn clear(
    State(state): Api,
    auth: AuthContext,
    Path((component, vhost, name)): ParameterPath,
) -> EmptyAnswer {
    auth.check(
        auth.principal.can_set_policies(Some(&vhost)),
        "ClearParameter",
        &name,
    )?;
    if (component.as_str(), name.as_str()) == (limits::COMPONENT, limits::PARAMETER)
        && replace_limits(&state, &auth, &vhost, Changes::new()).await?
    {
        return Ok(StatusCode::NO_CONTENT);
    }
    if component != OPERATOR_COMPONENT {
        return Err(not_found(&name));
    }
    operator_policies(state, auth).clear(&vhost, name).await
}

/// Replaces all limits of a virtual host, and returns whether it had any.
async fn replace_limits(
    state: &ApiState,
    auth: &AuthContext,
    vhost: &str,
    limits: Changes,
) -> Result<bool, Problem> {
    let cleared = Resource::ALL.map(|it| (it, None));
    let changes = cleared.into_iter().chain(limits).collect();
    let before = change_limits(state, auth, Subject::Vhost(vhost.into()), changes).await?;
    Ok(!before.0.is_empty())
}

async fn list_global(state: Api, auth: AuthContext) -> Answer<Vec<GlobalParameter>> {
    auth.check(
        auth.principal.can_set_policies(None),
        "ListGlobalParameters",
        "",
    )?;
    Ok(Json(global::list(&state.client).await?))
}

async fn show_global(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Answer<GlobalParameter> {
    let mut all = list_global(state, auth).await?.0.into_iter();
    all.find(|it| it.name == name)
        .map(Json)
        .ok_or_else(|| not_found(&name))
}

async fn set_global(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    body: BufferedBody,
) -> EmptyAnswer {
    let body: GlobalParameter = object(&body)?;
    store(&state, &auth, name, &body.value)
        .await
        .map(put_status)
}

async fn clear_global(state: Api, auth: AuthContext, Path(name): Path<String>) -> EmptyAnswer {
    authorize(&auth, "ClearGlobalParameter", &name)?;
    let key = global::key(name.clone());
    if !state.client.ask(ClearParameter { key }).await? {
        return Err(not_found(&name));
    }
    auth.audit_success("ClearGlobalParameter", &name);
    Ok(StatusCode::NO_CONTENT)
}

async fn show_cluster_name(state: Api, auth: AuthContext) -> Answer<ClusterName> {
    auth.require_management("GetClusterName")?;
    let name = cluster_name(&state).await?;
    Ok(Json(ClusterName { name }))
}

async fn set_cluster_name(state: Api, auth: AuthContext, body: BufferedBody) -> EmptyAnswer {
    let body: ClusterName = object(&body)?;
    store(&state, &auth, CLUSTER_NAME.to_owned(), &body.name.into()).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sets a global parameter, and returns whether it is new.
async fn store(
    state: &ApiState,
    auth: &AuthContext,
    name: String,
    value: &Value,
) -> Result<bool, Problem> {
    authorize(auth, "SetGlobalParameter", &name)?;
    let request = global::set(name.clone(), value).map_err(bad)?;
    let result = state.client.ask(request).await?;
    let is_new = result.map_err(|error| refused(error, || not_found(&name)))?;
    auth.audit_success("SetGlobalParameter", &name);
    Ok(is_new)
}

/// Only an administrator may change the cluster name, by either path.
fn authorize(auth: &AuthContext, action: &str, name: &str) -> Result<(), Problem> {
    let principal = &auth.principal;
    let may = principal.is_superadmin() || name != CLUSTER_NAME && principal.can_set_policies(None);
    auth.check(may, action, name)
}

fn not_found(name: &str) -> Problem {
    Problem::not_found(format!("there is no parameter named {name:?}"))
}
