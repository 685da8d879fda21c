//! `GET /api/tanda/attention`: the queues that need attention.

use axum::extract::{Query, rejection::QueryRejection};
use tanda_api::attention::Attention;

use crate::http::auth::AuthContext;
use crate::http::protocol::{Answer, Json, bad_query};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::Api;
use crate::http::views::attention::{Options, report};

const LIMIT_MAX: usize = 1000;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .get(
            "/api/tanda/attention",
            "List the queues that need attention",
            list,
        )
        .query(&[
            ("vhost", "Only the queues of this virtual host"),
            ("queue", "Only queues with this name"),
            (
                "limit",
                "The most items to return: 0 to 1000, by default 100",
            ),
        ]);
}

async fn list(
    state: Api,
    auth: AuthContext,
    query: Result<Query<Options>, QueryRejection>,
) -> Answer<Attention> {
    auth.require_management("ListAttention")?;
    let Query(options) = query.map_err(|error| bad_query(error.body_text()))?;
    if let Some(limit) = options.limit.filter(|it| *it > LIMIT_MAX) {
        return Err(bad_query(format!(
            "limit is {limit}, but the maximum is {LIMIT_MAX}"
        )));
    }
    // An empty list would say that a misspelled or forbidden virtual host is healthy.
    if let Some(vhost) = &options.vhost {
        auth.check(auth.principal.can_see_vhost(vhost), "ListAttention", vhost)?;
        vhosts::id_of(&state, vhost).await?;
    }
    report(&state, &auth.principal, options).await.map(Json)
}
