//! Reports where a message would go, without publishing it.

use std::sync::Arc;

use axum::extract::Path;
use tanda_api::routing::{Route, TestRoute};
use tanda_model::manage;
use tanda_session::{Permits, amqp::MessageRefused, login::Unrestricted};

use super::{
    fields::{map, text_or_empty},
    lists::{Vhosts, render},
    message::Message,
    publish::publish_problem,
};
use crate::http::auth::{AuthContext, scope::exchange_name};
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Problem, bad, object};
use crate::http::route_table::Routes;
use crate::http::state::Api;

/// The most queues, and the most exchanges, in a response.
const NAMES_MAX: usize = 1000;

pub(super) fn routes(routes: &mut Routes) {
    let path = "/api/tanda/vhosts/{vhost}/exchanges/{name}/route";
    routes
        .post(path, "Show where a message would go", test)
        .body::<TestRoute>()
        .returns::<Route>();
}

async fn test(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
    body: BufferedBody,
) -> Result<axum::response::Response, Problem> {
    let vhosts = Vhosts::of_object(&state, &auth, &vhost, &name).await?;
    let body: TestRoute = object(&body)?;
    let mut properties = map(body.properties, "properties")?;
    // Routing does not read it, so it needs no validation.
    properties.remove("user_id");
    if !body.headers.is_absent() {
        properties.insert("headers".to_owned(), map(body.headers, "headers")?.into());
    }
    let message = Message {
        exchange: exchange_name(&name).to_owned(),
        routing_key: text_or_empty(body.routing_key, "routing_key")?,
        properties,
        payload: Vec::new(),
    };
    let permits = Permits {
        identity: &Unrestricted::new(""),
        vhost: &vhost,
    };
    let batch = message.into_batch(
        vhosts.only.unwrap_or_default(),
        permits,
        state.clock.wall_now(),
    );
    let batch =
        batch.map_err(|(MessageRefused::Forbidden(it) | MessageRefused::Invalid(it))| bad(it))?;
    let trace = state
        .client
        .ask(manage::routing::TestRoute { batch })
        .await?;
    let mut trace = trace.map_err(|error| publish_problem(error, &name, &Default::default()))?;
    render(move || {
        trace.queues.sort_unstable();
        let mut truncated = false;
        let [queues, exchanges] = [&trace.queues, &trace.exchanges].map(|all| {
            let may = |it: &&Arc<str>| auth.principal.has_any_permission(&vhost, it);
            let mut visible = all.iter().filter(may).map(ToString::to_string);
            let names = visible.by_ref().take(NAMES_MAX).collect();
            truncated |= visible.next().is_some();
            names
        });
        Ok(Route {
            routed: !trace.queues.is_empty() || trace.watches > 0,
            queues,
            exchanges,
            watches: trace.watches,
            truncated,
        })
    })
    .await
}
