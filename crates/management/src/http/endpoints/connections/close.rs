//! Closes connections on any node.

use axum::{
    extract::{Path, RawQuery},
    http::{HeaderMap, StatusCode},
};
use serde::{Deserialize, Serialize};
use tanda_text::counted;

use super::find::find;
use crate::http::auth::AuthContext;
use crate::http::peers::{Call, Nodes};
use crate::http::protocol::{EmptyAnswer, Problem, Query};
use crate::http::state::{Api, ApiState};
use crate::http::views::connection_selection::{Access, Selection};

/// RabbitMQ's text, which the test suites of its clients expect.
const REASON_DEFAULT: &str = "Closed via management plugin";
/// An AMQP reply text holds no more.
const REASON_BYTES_MAX: usize = 255;

pub(super) async fn one(
    state: Api,
    auth: AuthContext,
    Path(name): Path<String>,
    headers: HeaderMap,
    query: RawQuery,
) -> EmptyAnswer {
    const ACTION: &str = "close connection";
    let reason = reason(&headers, &query)?;
    let found = find(&state, &auth, &name).await?;
    let (name, selection) = (&found.connection.name, found.selection);
    let may = Access::to_close(&auth.principal).includes(&found.owner, &found.connection.vhost);
    auth.check(may, ACTION, name)?;
    let audit = auth.audit_attempt(ACTION, name);
    let call = CloseConnections { selection, reason };
    let missing = found.node.ask(&state, call).await?.missing;
    missing.check(&format!("the connection {name:?} may still be open"))?;
    audit.succeed();
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn of_user(
    state: Api,
    auth: AuthContext,
    Path(user): Path<String>,
    headers: HeaderMap,
    query: RawQuery,
) -> EmptyAnswer {
    const ACTION: &str = "close connections of user";
    let (reason, principal) = (reason(&headers, &query)?, &auth.principal);
    let is_own = principal.can_manage() && principal.name_and_tags().0 == user;
    auth.check(principal.is_superadmin() || is_own, ACTION, &user)?;
    let mut selection = Selection::all(Access::to_close(principal));
    selection.user = Some(user.clone());
    let audit = auth.audit_attempt(ACTION, &user);
    let call = CloseConnections { selection, reason };
    let (closed, missing) = Nodes::All.ask(&state, call).await?.into_parts();
    let closed = counted(closed.fold(0, u64::saturating_add), "connection");
    missing.check(&format!(
        "the broker closed {closed} of the user {user:?}, but others may still be open"
    ))?;
    audit.succeed();
    Ok(StatusCode::NO_CONTENT)
}

fn reason(headers: &HeaderMap, query: &RawQuery) -> Result<String, Problem> {
    let query = Query::read(query.0.as_deref())?;
    let header = headers.get("x-reason");
    let header = header.map(|it| String::from_utf8_lossy(it.as_bytes()));
    let given = header.as_deref().or_else(|| query.text("reason"));
    let reason = given.filter(|it| !it.is_empty()).unwrap_or(REASON_DEFAULT);
    let (kept, _) = reason.split_at(reason.floor_char_boundary(REASON_BYTES_MAX));
    Ok(kept.to_owned())
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CloseConnections {
    selection: Selection,
    reason: String,
}

impl Call for CloseConnections {
    const METHOD: &str = "connections.close";
    /// The number of closed connections.
    type Reply = u64;

    async fn answer(self, state: &ApiState) -> Result<u64, Problem> {
        let entries = self.selection.entries(&state.registry);
        for entry in &entries {
            state.registry.force_close(entry, &self.reason);
        }
        Ok(entries.len() as u64)
    }
}
