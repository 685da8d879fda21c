//! What the lists of exchanges and bindings share.

use std::collections::HashMap;

use axum::{
    Json,
    response::{IntoResponse, Response},
};
use serde::Serialize;
use tanda_model::VhostId;

use crate::http::auth::AuthContext;
use crate::http::protocol::{Problem, no_vhost};
use crate::http::state::ApiState;
use crate::{blocking, listing};

/// The virtual hosts that a list covers.
pub(super) struct Vhosts {
    /// Set if the path names one.
    pub(super) only: Option<VhostId>,
    names: HashMap<VhostId, String>,
}

impl Vhosts {
    /// The virtual host that the path names, or all of them.
    pub(super) async fn find(state: &ApiState, path: Option<&str>) -> Result<Self, Problem> {
        let all = listing::vhosts(&state.client).await?;
        let only = path.map(|name| {
            let found = all.iter().find(|it| it.name == name);
            found.map(|it| it.id).ok_or_else(|| no_vhost(name))
        });
        Ok(Self {
            only: only.transpose()?,
            names: all.into_iter().map(|it| (it.id, it.name)).collect(),
        })
    }

    /// Like [`Self::find`], for a request about one queue or exchange. The permission is checked
    /// first, so that other callers cannot learn what exists.
    pub(super) async fn of_object(
        state: &ApiState,
        auth: &AuthContext,
        vhost: &str,
        name: &str,
    ) -> Result<Self, Problem> {
        let may = auth.principal.has_any_permission(vhost, name);
        auth.check(may, "ReadTopology", name)?;
        Self::find(state, Some(vhost)).await
    }

    /// `None` for a virtual host that was created during the request.
    pub(super) fn name(&self, id: VhostId) -> Option<&str> {
        self.names.get(&id).map(String::as_str)
    }
}

/// Builds a response on another thread, since a long list would delay this thread's connections.
pub(super) async fn render<T: Serialize>(
    list: impl FnOnce() -> Result<T, Problem> + Send + 'static,
) -> Result<Response, Problem> {
    blocking::run(|| Ok(Json(list()?).into_response())).await?
}
