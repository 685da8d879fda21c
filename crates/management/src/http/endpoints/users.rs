//! User endpoints, at the paths of RabbitMQ's management API. Documented in
//! `docs/reference/management-api.md`.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Extension,
    extract::{Path, RawQuery},
    http::StatusCode,
};
use serde_json::Value;
use tanda_api::{
    Field,
    topology::Listing,
    user::{self, Authenticate, Authenticated, BulkDelete, PutUser, Whoami},
};
use tanda_model::{
    Administrators, NewUser, PasswordChange, PasswordHash, PutUserError, QuotaTable, Removal,
    Subject, User, admin::admin_call,
};
use tanda_runtime::{
    credentials::{Principals, password, tag_warning},
    login::users::Authenticator,
};
use tanda_session::login::{Login, LoginError, Password, Proof};

use crate::admin::Admin;
use crate::http::access::{
    quotas,
    users::{find, last_administrator, removed, users},
};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::condition::Condition;
use crate::http::protocol::{
    Answer, EmptyAnswer, Json, LIST_OPTIONS, Pages, Problem, bad, no_user, object, put_status, text,
};
use crate::http::route_table::{Routes, dialect::Dialect};
use crate::http::state::{Api, ApiState};
use crate::{collections::CollectTree, definitions::limits};

/// Stands for an argon2id hash, which no RabbitMQ tool can use. An empty string would not do: a
/// tool that writes back what it read would remove the password.
const HIDDEN_HASH: &str = "hidden";

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/whoami", "Show the caller", whoami)
        .error_object();
    routes
        .get("/api/users", "List users", list)
        .query(LIST_OPTIONS)
        .error_object();
    routes
        .get(
            "/api/users/without-permissions",
            "List the users who have no permissions",
            without_permissions,
        )
        .query(LIST_OPTIONS);
    routes
        .post("/api/users/bulk-delete", "Delete users", bulk_delete)
        .body::<BulkDelete>();
    routes
        .get("/api/users/{name}", "Show a user", one)
        .error_object();
    routes
        .put("/api/users/{name}", "Create or update a user", put)
        .error_object()
        .conditional()
        .body::<PutUser>();
    routes
        .delete("/api/users/{name}", "Delete a user", remove)
        .error_object();
    routes
        .post(
            "/api/tanda/users/{name}/authenticate",
            "Check a password",
            check,
        )
        .body::<Authenticate>();
}

async fn whoami(auth: AuthContext) -> Answer<Whoami> {
    let (name, tags) = auth.principal.name_and_tags();
    let name = auth.login.unwrap_or(name);
    Ok(Json(Whoami { name, tags }))
}

fn user_json(user: &User, quotas: &QuotaTable) -> user::User {
    let (algorithm, hash) = match user
        .password
        .as_ref()
        .map(|it| password::export(it.reveal()))
    {
        None => (password::DEFAULT_ALGORITHM, ""),
        Some((algorithm @ "argon2id", _)) => (algorithm, HIDDEN_HASH),
        Some(imported) => imported,
    };
    let quota = quotas.get(&Subject::User(Arc::clone(&user.name)));
    user::User {
        password_hash: hash.to_owned(),
        hashing_algorithm: algorithm.to_owned(),
        limits: quota.map(limits::to_json).unwrap_or_default(),
        name: user.name.to_string(),
        tags: user.tags.iter().map(ToString::to_string).collect(),
        has_password: user.password.is_some(),
    }
}

async fn list(state: Api, auth: AuthContext, query: RawQuery) -> Answer<Listing<user::User>> {
    page(&state, &users(&state, &auth)?, &query)
}

async fn without_permissions(
    state: Api,
    auth: AuthContext,
    query: RawQuery,
) -> Answer<Listing<user::User>> {
    let mut users = users(&state, &auth)?;
    users.retain(|user| user.permissions.is_empty());
    page(&state, &users, &query)
}

fn page(state: &ApiState, users: &[Arc<User>], query: &RawQuery) -> Answer<Listing<user::User>> {
    let quotas = state.node.quotas().table();
    let users = users.iter().map(|user| user_json(user, &quotas)).collect();
    let pages = Pages::read(query.0.as_deref())?;
    Ok(Json(pages.of(users, |it: &user::User| &it.name)?))
}

async fn one(state: Api, auth: AuthContext, Path(name): Path<String>) -> Answer<user::User> {
    let user = find(&state, &auth, &name)?;
    Ok(Json(user_json(&user, &state.node.quotas().table())))
}

async fn put(
    state: Api,
    auth: AuthContext,
    Extension(dialect): Extension<Dialect>,
    Path(name): Path<String>,
    condition: Condition,
    body: BufferedBody,
) -> EmptyAnswer {
    auth.require_superadmin("PutUser")?;
    let body: PutUser = object(&body)?;
    let changes = match body.limits.valid() {
        None | Some(Value::Null) => Vec::new(),
        Some(value) => limits::read(value).map_err(bad)?,
    };
    let mut password = password_of(&state, &body).await?;
    let stored = || state.authenticator.newest().users.find(&name).cloned();
    let exists = async { Ok(stored().is_some()) };
    let _guard = condition
        .check(format!("the user {name:?}"), exists)
        .await?;
    let before = stored();
    if before.is_none() && dialect == Dialect::Tanda && name.contains(':') {
        return Err(bad(format!(
            "the user {name:?} could not log in over HTTP, where a colon ends the name; choose a \
             name without a colon"
        )));
    }
    // Setting the same hash again must not close the user's connections.
    if let (PasswordChange::Set(hash), Some(before)) = (&password, &before)
        && Authenticator::is_rehash_of(before, hash)
    {
        password = PasswordChange::Keep;
    }
    state.client.check_password(&password)?;
    if before.is_none() && password == PasswordChange::Keep && !body.password_hash.is_absent() {
        return Err(bad(format!(
            "a new user needs a \"password\" or a real \"password_hash\", not {HIDDEN_HASH:?}; \
             omit both for a user without a password"
        )));
    }
    // An empty password is often an unset variable, which must not lock its user out.
    let is_emptied = body.password.valid().is_some_and(String::is_empty);
    if is_emptied && dialect == Dialect::Tanda && before.is_some_and(|it| it.password.is_some()) {
        return Err(bad(
            "\"password\" is empty; to remove a user's password, send an empty \"password_hash\"",
        ));
    }
    let tags = tags_of(&body)?;
    for warning in tags.iter().flatten().filter_map(|tag| tag_warning(tag)) {
        tracing::warn!(user = ?name, "{warning}");
    }
    let new = NewUser {
        name: name.clone(),
        password,
        tags,
    };
    let result = state.client.ask(admin_call::PutUser { new }).await?;
    let is_new = result.map_err(put_refused)?;
    auth.audit_success("PutUser", &name);
    if !changes.is_empty() {
        quotas::change(&state, &auth, Subject::User(name.into()), changes).await?;
    }
    Ok(put_status(is_new))
}

async fn password_of(state: &ApiState, body: &PutUser) -> Result<PasswordChange, Problem> {
    if !body.password.is_absent() {
        let password = text(&body.password, "password")?;
        let max = password::PASSWORD_BYTES_MAX;
        if password.len() > max {
            return Err(bad(format!("a password can have at most {max} bytes")));
        }
        if password.is_empty() {
            return match body.password_hash.valid().is_none_or(String::is_empty) {
                true => Ok(PasswordChange::Remove),
                false => Err(bad(
                    "\"password\" is empty; omit it to use \"password_hash\"",
                )),
            };
        }
        let hash = state.authenticator.hash(password.as_bytes().to_vec()).await;
        return hash.map(PasswordChange::Set).ok_or_else(Problem::busy);
    }
    if body.password_hash.is_absent() {
        return Ok(PasswordChange::Keep);
    }
    let hash = text(&body.password_hash, "password_hash")?;
    if hash.is_empty() {
        return Ok(PasswordChange::Remove);
    }
    if hash == HIDDEN_HASH {
        return Ok(PasswordChange::Keep);
    }
    let algorithm = body.hashing_algorithm.valid().map(String::as_str);
    let algorithm = algorithm.unwrap_or(password::DEFAULT_ALGORITHM);
    let hash = password::import(algorithm, hash).map_err(bad)?;
    Ok(PasswordChange::Set(PasswordHash::new(&hash)))
}

/// Parses an array of strings, or one comma-separated string.
fn tags_of(body: &PutUser) -> Result<Option<Vec<String>>, Problem> {
    let wrong = || bad("\"tags\" must be an array of strings or a comma-separated string");
    match &body.tags {
        Field::Absent => Ok(None),
        Field::Valid(tags) => Ok(Some(tags.to_vec())),
        Field::Invalid(_) => Err(wrong()),
    }
}

async fn remove(state: Api, auth: AuthContext, Path(name): Path<String>) -> EmptyAnswer {
    auth.require_superadmin("DeleteUser")?;
    let request = admin_call::DeleteUser { name: name.clone() };
    removed(state.client.ask(request).await?, || no_user(&name))?;
    auth.audit_success("DeleteUser", &name);
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes the users that exist among those named.
async fn bulk_delete(state: Api, auth: AuthContext, body: BufferedBody) -> EmptyAnswer {
    auth.require_superadmin("DeleteUser")?;
    let body: BulkDelete = object(&body)?;
    let names = body.users.valid();
    let names = names.ok_or_else(|| bad("\"users\" must be an array of user names"))?;
    let Principals { users, keys, .. } = &state.authenticator.newest();
    let names = names.iter().filter(|name| users.find(name).is_some());
    let names: BTreeSet<_> = names.map(String::as_str).collect_tree();
    // The engine refuses only the last deletion, after the others have happened.
    let now = state.clock.wall_now();
    if (Administrators { users, keys, now }).depend_on_users(|it| names.contains(&*it.name)) {
        return Err(last_administrator());
    }
    for name in names {
        let request = admin_call::DeleteUser { name: name.into() };
        match state.client.ask(request).await? {
            Removal::Done(()) => auth.audit_success("DeleteUser", name),
            Removal::NotFound => {}
            Removal::LastAdministrator => return Err(last_administrator()),
        }
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Checks a user's password.
async fn check(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    body: BufferedBody,
) -> Answer<Authenticated> {
    auth.require_superadmin("AuthenticateUser")?;
    let body: Authenticate = object(&body)?;
    let login = Login {
        mechanism: "HTTP",
        proof: Proof::Password {
            user: name.clone(),
            password: Password::new(text(&body.password, "password")?.into()),
        },
    };
    // Use a loopback address, since only the password is being checked.
    let here = tanda_runtime::listen::ClientAddr::direct(([127, 0, 0, 1], 0).into());
    let ok = match state.authenticator.admit(&login, Some(here)).await {
        Ok(admitted) => admitted.user().is_some_and(|user| *user.name == *name),
        Err(LoginError::Overloaded | LoginError::Stale) => return Err(Problem::busy()),
        Err(LoginError::Refused | LoginError::LoopbackOnly | LoginError::Token(_)) => false,
    };
    Ok(Json(Authenticated { ok }))
}

fn put_refused(error: PutUserError) -> Problem {
    match error {
        PutUserError::Invalid { problem } => bad(problem),
        PutUserError::TooMany { max } => bad(format!(
            "the limit of {max} users is reached: raise limits.users_max"
        )),
        PutUserError::Storage => Problem::storage_full(),
    }
}
