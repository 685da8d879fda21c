//! Lists, creates and deletes bindings.

use axum::{
    body::Bytes,
    extract::{Path, RawQuery, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use percent_encoding::{percent_decode_str, utf8_percent_encode};
use serde::Deserialize;
use tanda_api::{
    routing::Bind,
    topology::{Binding, Listing},
};
use tanda_model::{
    BindingSpec, Destination, VhostId, admin::admin_call, manage::routing::BindingFilter,
};

use super::{
    binding_list::{BindingList, ENCODED, NamedBinding},
    fields::{arguments, text_or_empty},
    lists::Vhosts,
};
use crate::arguments;
use crate::http::auth::{
    AuthContext,
    scope::{Scope, exchange_name},
};
use crate::http::buffered_body::BufferedBody;
use crate::http::condition::Condition;
use crate::http::protocol::{Answer, EmptyAnswer, Json, LIST_OPTIONS, Problem, Row, object};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

pub(super) fn routes(routes: &mut Routes) {
    for path in ["/api/bindings", "/api/bindings/{vhost}"] {
        let route = routes.get(path, "List bindings", list).query(LIST_OPTIONS);
        route.returns::<Listing<Binding>>().error_object();
    }
    let to_queue = "/api/bindings/{vhost}/e/{source}/q/{queue}";
    let to_exchange = "/api/bindings/{vhost}/e/{source}/e/{destination}";
    for path in [to_queue, to_exchange] {
        let route = routes.get(path, "List the bindings between two ends", list_between);
        route.query(LIST_OPTIONS).returns::<Listing<Binding>>();
        routes
            .post(path, "Create a binding", bind)
            .conditional()
            .body::<Bind>();
        let path = format!("{path}/{{properties_key}}");
        routes.get(&path, "Show a binding", one);
        routes.delete(&path, "Delete a binding", unbind);
    }
    let path = "/api/exchanges/{vhost}/{name}/bindings/source";
    let route = routes.get(path, "List the bindings from an exchange", list_from);
    route.query(LIST_OPTIONS).returns::<Listing<Binding>>();
    let path = "/api/exchanges/{vhost}/{name}/bindings/destination";
    let route = routes.get(path, "List the bindings to an exchange", list_to);
    route.query(LIST_OPTIONS).returns::<Listing<Binding>>();
    let path = "/api/queues/{vhost}/{name}/bindings";
    let route = routes.get(path, "List the bindings to a queue", list_of_queue);
    route.query(LIST_OPTIONS).returns::<Listing<Binding>>();
}

/// The parameters of a path that names both ends of a binding.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Ends {
    vhost: String,
    source: String,
    queue: Option<String>,
    /// The destination exchange, unless `queue` is set.
    destination: String,
    properties_key: String,
}

impl Ends {
    fn destination_name(&self) -> &str {
        self.queue.as_deref().unwrap_or(&self.destination)
    }

    fn spec(&self, key: &str, args: Bytes) -> BindingSpec {
        let exchange = || Destination::Exchange(exchange_name(&self.destination).to_owned());
        BindingSpec {
            vhost: VhostId::DEFAULT,
            source: exchange_name(&self.source).to_owned(),
            destination: self.queue.clone().map_or_else(exchange, Destination::Queue),
            key: key.to_owned(),
            args,
        }
    }

    fn scope(&self, auth: AuthContext, action: &'static str) -> Scope {
        let object = format!("{} -> {}", self.source, self.destination_name());
        Scope::new(auth, action, &self.vhost, &object)
    }

    /// Requires a permission on both ends.
    async fn read(&self, state: &ApiState, auth: &AuthContext) -> Result<BindingList, Problem> {
        let spec = self.spec("", Bytes::new());
        let may = auth.principal.has_any_permission(&self.vhost, &self.source);
        auth.check(may || spec.source.is_empty(), "ReadTopology", &self.source)?;
        let vhosts = Vhosts::of_object(state, auth, &self.vhost, self.destination_name()).await?;
        let filter = BindingFilter {
            vhost: None,
            source: Some(spec.source),
            destination: Some(spec.destination),
        };
        BindingList::read(state, vhosts, filter).await
    }

    /// Clients escape a listed `properties_key` again, append it as it is, or send the plain
    /// routing key. The router has removed one level of escapes.
    fn find<'a>(&self, list: &'a BindingList) -> Result<NamedBinding<'a>, Problem> {
        let key = self.properties_key.as_str();
        let found = list.rows().find(|it| it.properties_key() == key);
        let by_key = || {
            list.rows()
                .find(|it| *it.row.key == *key && it.row.args.is_empty())
        };
        let as_listed = || {
            list.rows()
                .find(|it| percent_decode_str(&it.properties_key()).eq(key.bytes()))
        };
        let missing = || Problem::not_found(format!("no binding has the properties_key {key:?}"));
        found.or_else(by_key).or_else(as_listed).ok_or_else(missing)
    }

    fn location(&self, properties_key: &str) -> String {
        let kind = if self.queue.is_some() { 'q' } else { 'e' };
        let parts = [
            &self.vhost,
            &self.source,
            self.destination_name(),
            properties_key,
        ];
        let [vhost, source, destination, key] = parts.map(|it| {
            let encoded = utf8_percent_encode(it, ENCODED).to_string();
            encoded.replace("%7E", "~")
        });
        format!("/api/bindings/{vhost}/e/{source}/{kind}/{destination}/{key}")
    }
}

async fn list(
    state: Api,
    auth: AuthContext,
    vhost: Option<Path<String>>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let vhosts = Vhosts::find(&state, vhost.as_ref().map(|it| it.as_str())).await?;
    let list = BindingList::read(&state, vhosts, BindingFilter::default()).await?;
    list.respond(auth, query.as_deref()).await
}

/// Defines a handler that lists the bindings of the object `name`.
macro_rules! list_of_object {
    ($($handler:ident: |$name:ident| $end:ident = $value:expr;)*) => {$(
        async fn $handler(
            State(state): Api,
            auth: AuthContext,
            Path((vhost, $name)): Path<(String, String)>,
            RawQuery(query): RawQuery,
        ) -> Result<Response, Problem> {
            let vhosts = Vhosts::of_object(&state, &auth, &vhost, &$name).await?;
            let filter = BindingFilter {
                $end: Some($value),
                ..BindingFilter::default()
            };
            let list = BindingList::read(&state, vhosts, filter).await?;
            list.respond(auth, query.as_deref()).await
        }
    )*};
}

list_of_object! {
    list_from: |name| source = exchange_name(&name).to_owned();
    list_to: |name| destination = Destination::Exchange(exchange_name(&name).to_owned());
    list_of_queue: |name| destination = Destination::Queue(name);
}

async fn list_between(
    state: Api,
    auth: AuthContext,
    Path(ends): Path<Ends>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let list = ends.read(&state, &auth).await?;
    list.respond(auth, query.as_deref()).await
}

async fn one(state: Api, auth: AuthContext, Path(ends): Path<Ends>) -> Answer<Binding> {
    let list = ends.read(&state, &auth).await?;
    Ok(Json(ends.find(&list)?.json()))
}

async fn bind(
    state: Api,
    auth: AuthContext,
    Path(ends): Path<Ends>,
    condition: Condition,
    body: BufferedBody,
) -> Result<Response, Problem> {
    let scope = ends.scope(auth.clone(), "Bind");
    let body: Bind = object(&body)?;
    let key = text_or_empty(body.routing_key, "routing_key")?;
    let mut spec = ends.spec(&key, arguments(body.arguments)?);
    spec.vhost = scope.open(&state, |it| it.authorize_binding(&spec)).await?;
    let args = arguments::decode(&spec.args);
    // An equivalent binding can have another encoding of its arguments.
    let stored_key = async || {
        let list = ends.read(&state, &auth).await?;
        let mut with_key = list.rows().filter(|it| *it.row.key == *key);
        let stored = with_key.find(|it| arguments::decode(&it.row.args) == args);
        Ok::<_, Problem>(stored.map(|it| it.properties_key()))
    };
    let exists = async { Ok(stored_key().await?.is_some()) };
    let _guard = condition.check("the binding".to_owned(), exists).await?;
    scope.finish(state.client.ask(admin_call::Bind { spec }).await?)?;
    let location = stored_key()
        .await?
        .map(|it| [(header::LOCATION, ends.location(&it))]);
    Ok((StatusCode::CREATED, location, ()).into_response())
}

async fn unbind(state: Api, auth: AuthContext, Path(ends): Path<Ends>) -> EmptyAnswer {
    let list = ends.read(&state, &auth).await?;
    let row = ends.find(&list)?.row;
    let scope = ends.scope(auth, "Unbind");
    let mut spec = ends.spec(&row.key, row.args.clone());
    spec.vhost = scope.open(&state, |it| it.authorize_binding(&spec)).await?;
    scope.finish(state.client.ask(admin_call::Unbind { spec }).await?)?;
    Ok(StatusCode::NO_CONTENT)
}
