//! Creates API keys. Fila manages keys too, but accepts no password, so this is how an
//! administrator gets the first key.

use std::sync::Arc;

use axum::{body::Bytes, extract::State, http::StatusCode};
use tanda_api::{
    Field,
    key::{self, CreateKey, CreatedKey},
};
use tanda_engine::{
    CreateApiKeyError, Grant, Millis, NewApiKey, Permission, SetAclError, admin_call,
};
use tanda_session::secret::Secret;

use super::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad, object, text},
    problem::Problem,
    routes::Routes,
};
use crate::random;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .post("/api/tanda/keys", "Create an API key", create)
        .body::<CreateKey>();
}

async fn create(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    body: Bytes,
) -> Result<(StatusCode, Json<CreatedKey>), Problem> {
    auth.require_superadmin("CreateApiKey")?;
    let request: CreateKey = object(&body)?;
    let grants = optional(request.grants, "grants must be a list of {kind, pattern}")?;
    let grants = grants.into_iter().map(grant);
    let grants = grants.collect::<Result<Vec<_>, _>>()?;
    let expires_at = optional(request.expires_at_ms, "expires_at_ms must be a Unix time")?;
    let secret = Secret::of(random::secret().ok_or_else(Problem::busy)?);
    let new = NewApiKey {
        name: text(&request.name, "name")?.to_owned(),
        expires_at: expires_at.map(Millis),
        is_superadmin: optional(request.is_superadmin, "is_superadmin must be true or false")?,
        hash: secret.hash(),
    };
    let created = state.admin.ask(admin_call::CreateApiKey { new }).await?;
    let key_id = created.map_err(key_refused)?.id.to_string();
    if !grants.is_empty() {
        let id = key_id.clone();
        if let Err(error) = state.admin.ask(admin_call::SetAcl { id, grants }).await? {
            // The client never learns the secret, so the key would only take up room.
            let revoke = admin_call::RevokeApiKey { id: key_id };
            drop(state.admin.ask(revoke).await?);
            return Err(grants_refused(&error));
        }
    }
    auth.audit_success("CreateApiKey", &key_id);
    let key = secret.reveal().to_owned();
    Ok((StatusCode::CREATED, Json(CreatedKey { key_id, key })))
}

fn optional<T: Default>(field: Field<T>, expected: &str) -> Result<T, Problem> {
    match field {
        Field::Absent => Ok(T::default()),
        Field::Valid(value) => Ok(value),
        Field::Invalid(_) => Err(bad(expected)),
    }
}

fn grant(grant: key::Grant) -> Result<Grant, Problem> {
    let permission = match grant.kind.as_str() {
        "produce" => Permission::Produce,
        "consume" => Permission::Consume,
        "admin" => Permission::Admin,
        other => {
            return Err(bad(format!(
                "a grant's kind must be produce, consume or admin, not {other:?}"
            )));
        }
    };
    let pattern = grant.pattern.into();
    Ok(Grant {
        permission,
        pattern,
    })
}

fn key_refused(error: CreateApiKeyError) -> Problem {
    match error {
        CreateApiKeyError::BadName { problem } => bad(problem),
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
        SetAclError::NotFound => "the key was revoked while it was being created".to_owned(),
        SetAclError::TooMany { max } => format!("a key can have at most {max} grants"),
        SetAclError::BadPattern { len, max } => {
            format!("a grant's pattern must be 1 to {max} bytes, not {len}")
        }
        SetAclError::TooManyBytes { max } => {
            format!("the patterns of all keys together must not exceed {max} bytes")
        }
    })
}
