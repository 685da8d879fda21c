//! Declares a queue.

use axum::extract::Path;
use tanda_api::routing::PutQueue;
use tanda_model::{DeclareQueue, admin::admin_call};
use tanda_wire::amqp::Table;

use super::fields::{arguments, flag};
use crate::http::auth::{
    AuthContext,
    scope::{Scope, declared},
};
use crate::http::buffered_body::BufferedBody;
use crate::http::condition::Condition;
use crate::http::protocol::{EmptyAnswer, bad, object};
use crate::http::route_table::Routes;
use crate::http::state::Api;

pub(super) fn routes(routes: &mut Routes) {
    routes
        .put("/api/queues/{vhost}/{name}", "Declare a queue", put)
        .conditional()
        .body::<PutQueue>();
}

async fn put(
    state: Api,
    auth: AuthContext,
    Path((vhost, name)): Path<(String, String)>,
    condition: Condition,
    body: BufferedBody,
) -> EmptyAnswer {
    let creator = auth.subject();
    let scope = Scope::new(auth, "DeclareQueue", &vhost, &name);
    let body: PutQueue = object(&body)?;
    if flag(&body.exclusive, "exclusive")? {
        return Err(bad(
            "an exclusive queue belongs to a connection: declare it over AMQP or FireMQ",
        ));
    }
    let args = arguments(body.arguments)?;
    let table = Table::new(&args).unwrap_or_default();
    let vhost = scope
        .open(&state, |it| {
            it.authorize_queue(&name, table)?;
            if state.config.throttles_require_permission {
                it.authorize_throttles(table)?;
            }
            Ok(())
        })
        .await?;
    let spec = DeclareQueue {
        vhost,
        name: name.clone(),
        durable: flag(&body.durable, "durable")?,
        auto_delete: flag(&body.auto_delete, "auto_delete")?,
        args,
        creator,
        ..DeclareQueue::default()
    };
    let exists = async || {
        let name = name.clone();
        Ok(state
            .client
            .ask(admin_call::InspectQueue { vhost, name })
            .await?
            .is_ok())
    };
    let _guard = condition
        .check(format!("the queue {name:?}"), exists())
        .await?;
    let existed = exists().await?;
    scope.finish(state.client.ask(admin_call::DeclareQueue { spec }).await?)?;
    Ok(declared(existed))
}
