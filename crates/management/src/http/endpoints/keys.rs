//! Manages API keys. Fila manages keys too, but accepts no password, so this is how an
//! administrator gets the first key.

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
};
use tanda_api::{
    Field,
    key::{self, CreateKey, CreatedKey, PutGrants},
    topology::Listing,
};
use tanda_model::{
    ApiKey, CreateApiKeyError, Grant, Millis, NewApiKey, Permission, SetAclError, admin::admin_call,
};
use tanda_runtime::host::random;
use tanda_session::secret::Secret;

use crate::admin::Admin;
use crate::http::access::users::removed;
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{
    Answer, EmptyAnswer, Json, LIST_OPTIONS, Pages, Problem, bad, no_key, object, text,
};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

const GRANTS_EXPECTED: &str = "grants must be a list of {kind, pattern}";

pub(super) fn routes(routes: &mut Routes) {
    routes
        .post("/api/tanda/keys", "Create an API key", create)
        .body::<CreateKey>();
    routes
        .get("/api/tanda/keys", "List API keys", list)
        .query(LIST_OPTIONS);
    routes.delete("/api/tanda/keys/{id}", "Revoke an API key", revoke);
    routes
        .put(
            "/api/tanda/keys/{id}/grants",
            "Set a key's grants",
            set_grants,
        )
        .body::<PutGrants>();
}

async fn list(
    state: Api,
    auth: AuthContext,
    RawQuery(query): RawQuery,
) -> Answer<Listing<key::ApiKey>> {
    auth.require_superadmin("ListApiKeys")?;
    let pages = Pages::read(query.as_deref())?;
    let table = state.authenticator.newest().keys;
    let keys: Vec<_> = table.iter().map(|key| key_json(key)).collect();
    Ok(Json(pages.of(keys, |key| &key.name)?))
}

fn key_json(key: &ApiKey) -> key::ApiKey {
    let grant = |grant: &Grant| key::Grant {
        kind: kind(grant.permission).to_owned(),
        pattern: grant.pattern.to_string(),
    };
    key::ApiKey {
        key_id: key.id.to_string(),
        name: key.name.to_string(),
        created_at_ms: key.created_at.0,
        expires_at_ms: key.expires_at.map(|at| at.0),
        is_superadmin: key.is_superadmin,
        grants: key.grants.iter().map(grant).collect(),
        vhost: key.vhost.as_ref().map(|it| it.name.clone()),
    }
}

async fn revoke(state: Api, auth: AuthContext, Path(id): Path<String>) -> EmptyAnswer {
    auth.require_superadmin("RevokeApiKey")?;
    let request = admin_call::RevokeApiKey { id };
    let key = removed(state.client.ask(request).await?, no_key)?;
    auth.audit_success("RevokeApiKey", &format!("{} {}", key.id, key.name));
    Ok(StatusCode::NO_CONTENT)
}

async fn set_grants(
    state: Api,
    auth: AuthContext,
    Path(id): Path<String>,
    body: BufferedBody,
) -> EmptyAnswer {
    auth.require_superadmin("SetAcl")?;
    let Field::Valid(grants) = object::<PutGrants>(&body)?.grants else {
        return Err(bad(GRANTS_EXPECTED));
    };
    let grants = grants.into_iter().map(|it| grant(&state, it));
    let grants = grants.collect::<Result<_, _>>()?;
    let outcome = state.client.ask(admin_call::SetAcl { id, grants }).await?;
    let key = outcome.map_err(|error| grants_refused(&error))?;
    auth.audit_success("SetAcl", &key.id.to_string());
    Ok(StatusCode::NO_CONTENT)
}

async fn create(
    state: Api,
    auth: AuthContext,
    body: BufferedBody,
) -> Result<(StatusCode, Json<CreatedKey>), Problem> {
    auth.require_superadmin("CreateApiKey")?;
    let request: CreateKey = object(&body)?;
    let grants = optional(request.grants, GRANTS_EXPECTED)?;
    let grants = grants.into_iter().map(|it| grant(&state, it));
    let grants = grants.collect::<Result<Vec<_>, _>>()?;
    let expires_at = optional(request.expires_at_ms, "expires_at_ms must be a Unix time")?;
    let secret = Secret::of(random::secret().ok_or_else(Problem::busy)?);
    let new = NewApiKey {
        name: text(&request.name, "name")?.to_owned(),
        expires_at: expires_at.map(Millis),
        is_superadmin: optional(request.is_superadmin, "is_superadmin must be true or false")?,
        hash: secret.hash(),
    };
    let vhost = optional(request.vhost, "vhost must be a virtual host's name")?;
    let created = if let Some(vhost) = vhost.clone() {
        let new = Box::new(new);
        state
            .client
            .ask(admin_call::CreateBoundApiKey { new, vhost })
            .await?
    } else {
        state.client.ask(admin_call::CreateApiKey { new }).await?
    };
    let created = created.map_err(key_refused)?;
    let key_id = created.id.to_string();
    if !grants.is_empty() {
        let id = key_id.clone();
        if let Err(error) = state.client.ask(admin_call::SetAcl { id, grants }).await? {
            // The client never learns the secret, so the key would only take up room.
            let revoke = admin_call::RevokeApiKey { id: key_id };
            drop(state.client.ask(revoke).await?);
            return Err(grants_refused(&error));
        }
    }
    let kind = if created.is_superadmin {
        "superadmin "
    } else {
        ""
    };
    let mut object = format!("{kind}{key_id} {}", created.name);
    object.extend(vhost.as_ref().map(|it| format!(" in {it}")));
    auth.audit_success("CreateApiKey", &object);
    let key = secret.reveal().to_owned();
    Ok((StatusCode::CREATED, Json(CreatedKey { key_id, key, vhost })))
}

fn optional<T: Default>(field: Field<T>, expected: &str) -> Result<T, Problem> {
    match field {
        Field::Absent => Ok(T::default()),
        Field::Valid(value) => Ok(value),
        Field::Invalid(_) => Err(bad(expected)),
    }
}

const fn kind(permission: Permission) -> &'static str {
    match permission {
        Permission::Produce => "produce",
        Permission::Consume => "consume",
        Permission::Admin => "admin",
        Permission::Track => "track",
    }
}

fn grant(state: &ApiState, grant: key::Grant) -> Result<Grant, Problem> {
    let name = grant.kind;
    let Some(permission) = Permission::ALL.into_iter().find(|it| kind(*it) == name) else {
        return Err(bad(format!(
            "a grant's kind must be produce, consume, track or admin, not {name:?}"
        )));
    };
    if permission == Permission::Track {
        (state.client).require(tanda_model::Feature::Reports, "the grant `track`")?;
    }
    let pattern = grant.pattern.into();
    Ok(Grant {
        permission,
        pattern,
    })
}

fn key_refused(error: CreateApiKeyError) -> Problem {
    match error {
        CreateApiKeyError::BadName { problem } | CreateApiKeyError::BadVhost { problem } => {
            bad(problem)
        }
        CreateApiKeyError::TooMany { max } => Problem::new(
            StatusCode::BAD_REQUEST,
            "bad_request",
            format!("the limit of {max} API keys is reached"),
            "revoke a key, or raise limits.api_keys_max",
        ),
        // Another attempt draws another secret.
        CreateApiKeyError::SecretInUse => Problem::busy(),
        CreateApiKeyError::Storage => Problem::storage_full(),
    }
}

fn grants_refused(error: &SetAclError) -> Problem {
    bad(match error {
        SetAclError::NotFound => return no_key(),
        SetAclError::TooMany { max } => format!("a key can have at most {max} grants"),
        SetAclError::BadPattern { len, max } => {
            format!("a grant's pattern must be 1 to {max} bytes, not {len}")
        }
        SetAclError::TooManyBytes { max } => {
            format!("the patterns of all keys together must not exceed {max} bytes")
        }
    })
}
