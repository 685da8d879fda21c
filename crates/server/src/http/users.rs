//! User endpoints, at the paths of RabbitMQ's management API. Documented in `docs/http-api.md`.

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use tanda_api::{
    Field,
    user::{self, Authenticate, Authenticated, PutUser, Tags, Whoami},
};
use tanda_engine::{
    NewUser, PasswordChange, PasswordHash, PutUserError, User, UserNotFound, admin_call,
};
use tanda_session::login::{Login, LoginError, Password, Proof};

use super::{
    ApiState,
    auth::AuthContext,
    body::{Json, bad, object, text},
    problem::Problem,
    routes::Routes,
};
use crate::users::{password, tag_warning};

type Answer<T> = Result<Json<T>, Problem>;
type Done = Result<Response, Problem>;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get("/api/whoami", "Show the caller", whoami)
        .error_object();
    routes.get("/api/users", "List users", list).error_object();
    routes
        .get("/api/users/{name}", "Show a user", one)
        .error_object();
    routes
        .put("/api/users/{name}", "Create or update a user", put)
        .error_object()
        .body::<PutUser>();
    routes
        .delete("/api/users/{name}", "Delete a user", remove)
        .error_object();
    routes.post(
        "/api/tanda/users/{name}/authenticate",
        "Check a password",
        check,
    );
}

async fn whoami(auth: AuthContext) -> Answer<Whoami> {
    let (name, tags) = auth.principal.name_and_tags();
    Ok(Json(Whoami { name, tags }))
}

/// All users, if the caller may list them.
pub(super) fn users(state: &ApiState, auth: &AuthContext) -> Result<Vec<Arc<User>>, Problem> {
    auth.require_superadmin("ListUsers")?;
    let newest = Arc::clone(&state.principals.borrow().users);
    Ok(newest.iter().cloned().collect())
}

pub(super) fn find(state: &ApiState, auth: &AuthContext, name: &str) -> Result<Arc<User>, Problem> {
    auth.require_superadmin("GetUser")?;
    let newest = Arc::clone(&state.principals.borrow().users);
    let user = newest.find(name).cloned();
    user.ok_or_else(|| no_user(name))
}

fn user_json(user: &User) -> user::User {
    user::User {
        name: user.name.to_string(),
        tags: user.tags.iter().map(ToString::to_string).collect(),
        has_password: user.password.is_some(),
    }
}

async fn list(State(state): State<Arc<ApiState>>, auth: AuthContext) -> Answer<Vec<user::User>> {
    let users = users(&state, &auth)?;
    Ok(Json(users.iter().map(|user| user_json(user)).collect()))
}

async fn one(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Answer<user::User> {
    Ok(Json(user_json(&*find(&state, &auth, &name)?)))
}

async fn put(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
    body: Bytes,
) -> Done {
    auth.require_superadmin("PutUser")?;
    let body = object(&body)?;
    let password = password_of(&state, &body).await?;
    let exists = state.principals.borrow().users.find(&name).is_some();
    if !exists && password == PasswordChange::Keep {
        return Err(bad(
            "a new user needs a \"password\" or a \"password_hash\"; an empty hash disables \
             password login",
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
    let result = state.admin.ask(admin_call::PutUser { new }).await?;
    let is_new = result.map_err(put_refused)?;
    auth.audit_success("PutUser", &name);
    let status = if is_new {
        StatusCode::CREATED
    } else {
        StatusCode::NO_CONTENT
    };
    Ok(status.into_response())
}

async fn password_of(state: &ApiState, body: &PutUser) -> Result<PasswordChange, Problem> {
    if !body.password.is_absent() {
        let password = text(&body.password, "password")?;
        let max = password::PASSWORD_BYTES_MAX;
        if password.is_empty() || password.len() > max {
            return Err(bad(format!("a password must be 1 to {max} bytes")));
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
    let algorithm = body.hashing_algorithm.valid().map(String::as_str);
    let algorithm = algorithm.unwrap_or("rabbit_password_hashing_sha256");
    let hash = password::import(algorithm, hash).map_err(bad)?;
    Ok(PasswordChange::Set(PasswordHash::new(&hash)))
}

/// Parses an array of strings, or one comma-separated string.
fn tags_of(body: &PutUser) -> Result<Option<Vec<String>>, Problem> {
    let wrong = || bad("\"tags\" must be an array of strings or a comma-separated string");
    match &body.tags {
        Field::Absent => Ok(None),
        Field::Valid(Tags::List(tags)) => Ok(Some(tags.clone())),
        Field::Valid(Tags::CommaSeparated(text)) => {
            let tags = text.split(',').map(str::trim).filter(|tag| !tag.is_empty());
            Ok(Some(tags.map(str::to_owned).collect()))
        }
        Field::Invalid(_) => Err(wrong()),
    }
}

async fn remove(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
) -> Done {
    auth.require_superadmin("DeleteUser")?;
    let request = admin_call::DeleteUser { name: name.clone() };
    let result = state.admin.ask(request).await?;
    result.map_err(|UserNotFound| no_user(&name))?;
    auth.audit_success("DeleteUser", &name);
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Checks a user's password.
async fn check(
    State(state): State<Arc<ApiState>>,
    auth: AuthContext,
    Path(name): Path<String>,
    body: Bytes,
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
    let here = std::net::SocketAddr::from(([127, 0, 0, 1], 0));
    let ok = match state.authenticator.admit(&login, Some(here)).await {
        Ok(admitted) => admitted.user().is_some_and(|user| *user.name == *name),
        Err(LoginError::Overloaded) => return Err(Problem::busy()),
        Err(LoginError::Refused | LoginError::LoopbackOnly) => false,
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

pub(super) fn no_user(name: &str) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "user_not_found",
        format!("there is no user named {name:?}"),
        "GET /api/users lists the users",
    )
}

pub(super) fn no_vhost(name: &str) -> Problem {
    Problem::new(
        StatusCode::NOT_FOUND,
        "vhost_not_found",
        format!("there is no virtual host named {name:?}"),
        "GET /api/vhosts lists the virtual hosts",
    )
}
