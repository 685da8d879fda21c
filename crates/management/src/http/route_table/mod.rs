//! The route table. The router and the OpenAPI document are both built from it, so they agree.

pub(crate) mod dialect;
mod openapi;
mod tenant_alias;

use std::{collections::HashSet, pin::Pin, sync::Arc};

use axum::{
    Router,
    extract::Request,
    handler::Handler,
    http::{Method, StatusCode},
    middleware,
    response::Response,
    routing::{self, MethodFilter, MethodRouter},
};
use schemars::{JsonSchema, Schema, SchemaGenerator};

use super::{
    condition,
    peers::Missing,
    protocol::{Json, Parameter, Problem},
    state::{Api, ApiState},
};

/// Generates the schema of a body.
pub(crate) type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// One type for all handlers, so that axum's services are compiled once and not for each route.
type ErasedHandler = Arc<dyn Fn(Request, Arc<ApiState>) -> ResponseFuture + Send + Sync>;
type ResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

#[derive(Default)]
pub(crate) struct Routes(Vec<Route>);

/// One method at one path.
pub(crate) struct Route {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) summary: &'static str,
    pub(crate) query: Vec<Parameter>,
    pub(crate) request: Option<SchemaOf>,
    pub(crate) response: Option<SchemaOf>,
    /// Whether the answer can lack the part of some nodes.
    pub(crate) may_be_partial: bool,
    /// Whether errors have RabbitMQ's format, in which `error` is a string.
    pub(crate) has_rabbitmq_errors: bool,
    /// Whether RabbitMQ lacks the route, although the path is among its own.
    pub(crate) is_native: bool,
    /// Whether the handler checks a [`condition::Condition`].
    pub(crate) is_conditional: bool,
    handler: MethodRouter<Arc<ApiState>>,
}

macro_rules! methods {
    ($($name:ident: $method:ident),*) => {$(
        pub(crate) fn $name<H, T, A>(
            &mut self,
            path: &str,
            summary: &'static str,
            handler: H,
        ) -> &mut Route
        where
            H: Handler<T, Arc<ApiState>> + Signature<A>,
            T: 'static,
        {
            let erased: ErasedHandler = Arc::new(move |request, state| {
                Box::pin(handler.clone().call(request, state))
            });
            let route = self.add(Method::$method, MethodFilter::$method, path, summary, erased);
            (route.response, route.may_be_partial) = (H::RESPONSE, H::MAY_BE_PARTIAL);
            route
        }
    )*};
}

impl Routes {
    methods!(get: GET, put: PUT, post: POST, patch: PATCH, delete: DELETE);

    fn add(
        &mut self,
        method: Method,
        filter: MethodFilter,
        path: &str,
        summary: &'static str,
        handler: ErasedHandler,
    ) -> &mut Route {
        self.0.push_mut(Route {
            method,
            path: path.to_owned(),
            summary,
            query: Vec::new(),
            request: None,
            response: None,
            may_be_partial: false,
            has_rabbitmq_errors: is_rabbitmq_path(path),
            is_native: false,
            is_conditional: false,
            handler: routing::on(filter, move |state: Api, request| handler(request, state.0)),
        })
    }

    /// Applies `configure` to each route that `add` adds.
    pub(crate) fn group(&mut self, configure: fn(&mut Route) -> &mut Route, add: fn(&mut Self)) {
        let first = self.0.len();
        add(self);
        for route in self.0.iter_mut().skip(first) {
            configure(route);
        }
    }

    pub(crate) fn select(&self, is_wanted: fn(&Route) -> bool) -> RouteSet {
        let routes = self.0.iter().filter(|it| is_wanted(it));
        let keys = routes.map(|it| (it.method.clone(), it.path.clone()));
        RouteSet(keys.collect())
    }

    /// The router, which also serves the OpenAPI document.
    pub(crate) fn into_router(mut self) -> Router<Arc<ApiState>> {
        let add = |router: Router<_>, route: &mut Route| {
            let mut handler = std::mem::take(&mut route.handler);
            if let Some(&(_, about)) = route.query.iter().find(|it| it.0 == tenant_alias::RELEASED)
            {
                route.query.push((tenant_alias::ALIAS, about));
                handler = handler.route_layer(middleware::map_request(tenant_alias::rename));
            }
            if route.method != Method::GET && !route.is_conditional {
                handler = handler.route_layer(middleware::map_request(condition::refuse));
            }
            router.route(&route.path, handler)
        };
        let router = self.0.iter_mut().fold(Router::new(), add);
        router.route(openapi::PATH, openapi::handler(self.0))
    }
}

impl Route {
    /// Documents the request body.
    pub(crate) fn body<T: JsonSchema>(&mut self) -> &mut Self {
        self.request = Some(SchemaGenerator::subschema_for::<T>);
        self
    }

    /// Documents the response body of a handler that returns a plain `Response`.
    pub(crate) fn returns<T: JsonSchema>(&mut self) -> &mut Self {
        self.response = Some(SchemaGenerator::subschema_for::<T>);
        self
    }

    /// Documents query parameters.
    pub(crate) fn query(&mut self, parameters: &[Parameter]) -> &mut Self {
        self.query.extend(parameters);
        self
    }

    /// Accepts `If-Match` and `If-None-Match`.
    pub(crate) const fn conditional(&mut self) -> &mut Self {
        self.is_conditional = true;
        self
    }

    /// Keeps `error` an object, because the route was released with that format.
    pub(crate) const fn error_object(&mut self) -> &mut Self {
        self.has_rabbitmq_errors = false;
        self
    }

    /// Keeps the responses that the SDKs expect, whatever the option `compatibility`.
    pub(crate) const fn native(&mut self) -> &mut Self {
        self.is_native = true;
        self
    }
}

pub(crate) fn is_rabbitmq_path(path: &str) -> bool {
    path.starts_with("/api/") && !path.starts_with("/api/tanda/")
}

/// Some of the routes.
pub(crate) struct RouteSet(HashSet<(Method, String)>);

impl RouteSet {
    pub(crate) fn contains(&self, method: &Method, path: &str) -> bool {
        self.0.contains(&(method.clone(), path.to_owned()))
    }
}

/// A handler's return type, and the schema of its body if that is known.
pub(crate) trait Output {
    const SCHEMA: Option<SchemaOf> = None;
    const MAY_BE_PARTIAL: bool = false;
}

impl Output for Response {}

impl Output for StatusCode {}

impl<T: JsonSchema> Output for Json<T> {
    const SCHEMA: Option<SchemaOf> = Some(SchemaGenerator::subschema_for::<T>);
}

/// For responses with messages. [`Json`] would build a tree of their headers to sort the keys.
impl<T: JsonSchema> Output for axum::Json<T> {
    const SCHEMA: Option<SchemaOf> = <Json<T>>::SCHEMA;
}

impl<T: Output> Output for (StatusCode, T) {
    const SCHEMA: Option<SchemaOf> = T::SCHEMA;
    const MAY_BE_PARTIAL: bool = T::MAY_BE_PARTIAL;
}

impl<T: Output> Output for (Missing, T) {
    const SCHEMA: Option<SchemaOf> = T::SCHEMA;
    const MAY_BE_PARTIAL: bool = true;
}

impl<T: Output> Output for Result<T, Problem> {
    const SCHEMA: Option<SchemaOf> = T::SCHEMA;
    const MAY_BE_PARTIAL: bool = T::MAY_BE_PARTIAL;
}

/// An async function with the arguments `A`.
pub(crate) trait Signature<A> {
    const RESPONSE: Option<SchemaOf>;
    const MAY_BE_PARTIAL: bool;
}

macro_rules! signatures {
    ($(($($argument:ident),*))*) => {$(
        impl<F, R, $($argument),*> Signature<($($argument,)*)> for F
        where
            F: FnOnce($($argument),*) -> R,
            R: Future<Output: Output>,
        {
            const RESPONSE: Option<SchemaOf> = <R::Output as Output>::SCHEMA;
            const MAY_BE_PARTIAL: bool = <R::Output as Output>::MAY_BE_PARTIAL;
        }
    )*};
}

signatures! { () (A) (A, B) (A, B, C) (A, B, C, D) (A, B, C, D, E) (A, B, C, D, E, G) }
