//! Gives responses RabbitMQ's form: the error format on most of its routes, and with the option
//! `compatibility` on all of them, together with its status codes and `Location`.

use std::sync::Arc;

use axum::{
    extract::{MatchedPath, Request, State},
    http::{HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use serde_json::json;
use tanda_api::NATIVE_HEADER;

use super::{RouteSet, is_rabbitmq_path};
use crate::http::protocol::{Json, Problem, convert_rejection, cookie};

/// The routes on which RabbitMQ answers 400 if the user or virtual host does not exist.
const BAD_IF_MISSING: [(&str, &str); 4] = [
    ("PUT", "/api/permissions/{vhost}/{user}"),
    ("PUT", "/api/topic-permissions/{vhost}/{user}"),
    ("PUT", "/api/user-limits/{user}/{name}"),
    ("GET", "/api/definitions/{vhost}"),
];

/// The lists that are empty in RabbitMQ if the queue or exchange does not exist.
const EMPTY_IF_MISSING: [&str; 5] = [
    "/api/queues/{vhost}/{name}/bindings",
    "/api/exchanges/{vhost}/{name}/bindings/source",
    "/api/exchanges/{vhost}/{name}/bindings/destination",
    "/api/bindings/{vhost}/e/{source}/q/{queue}",
    "/api/bindings/{vhost}/e/{source}/e/{destination}",
];

const PUBLISH: &str = "/api/exchanges/{vhost}/{name}/publish";

/// Whose responses a request gets. Handlers find it in the request's extensions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Tanda,
    RabbitMq,
}

/// Selects the dialect and the error format of a request.
pub(crate) struct DialectRules {
    pub(crate) has_rabbitmq_responses: bool,
    /// The routes whose `error` is text in both dialects.
    pub(crate) text_errors: RouteSet,
    /// The routes that RabbitMQ lacks.
    pub(crate) native: RouteSet,
}

impl DialectRules {
    fn dialect(&self, request: &Request, route: &str) -> Dialect {
        let headers = request.headers();
        let is_native = !self.has_rabbitmq_responses
            || !is_rabbitmq_path(request.uri().path())
            || self.native.contains(request.method(), route)
            || headers.contains_key(NATIVE_HEADER)
            || cookie::is_from_ui(headers);
        if is_native {
            Dialect::Tanda
        } else {
            Dialect::RabbitMq
        }
    }
}

/// Converts a handler's response to the request's dialect.
pub(crate) async fn adapt(
    State(rules): State<Arc<DialectRules>>,
    mut request: Request,
    next: Next,
) -> Response {
    let method = request.method().clone();
    let matched = request.extensions().get::<MatchedPath>().cloned();
    let route = matched.as_ref().map_or("", MatchedPath::as_str);
    let dialect = rules.dialect(&request, route);
    request.extensions_mut().insert(dialect);
    let mut response = convert_rejection(next.run(request).await).await;
    let Some(mut problem) = response.extensions_mut().remove::<Problem>() else {
        if dialect == Dialect::RabbitMq
            && let Some(location) = relative_location(&response)
        {
            response.headers_mut().insert(header::LOCATION, location);
        }
        return response;
    };
    match dialect {
        Dialect::RabbitMq if is_empty_list(&problem, &method, route) => {
            return Json(json!([])).into_response();
        }
        Dialect::RabbitMq => problem.status = rabbitmq_status(&problem, &method, route),
        Dialect::Tanda if rules.text_errors.contains(&method, route) => {}
        Dialect::Tanda => return response,
    }
    *response.status_mut() = problem.status;
    response.headers_mut().remove(header::CONTENT_LENGTH);
    *response.body_mut() = Json(problem.into_rabbitmq(&method))
        .into_response()
        .into_body();
    response
}

/// A new binding's `DESTINATION/PROPERTIES_KEY`.
fn relative_location(response: &Response) -> Option<HeaderValue> {
    let path = response.headers().get(header::LOCATION)?.to_str().ok()?;
    let (slash, _) = path.rmatch_indices('/').nth(1)?;
    path.get(slash + 1..)?.parse().ok()
}

fn is_empty_list(problem: &Problem, method: &Method, route: &str) -> bool {
    problem.status == StatusCode::NOT_FOUND
        && problem.code != "vhost_not_found"
        && method == Method::GET
        && EMPTY_IF_MISSING.contains(&route)
}

fn rabbitmq_status(problem: &Problem, method: &Method, route: &str) -> StatusCode {
    match problem.status {
        _ if problem.is_access_refused && route == PUBLISH => StatusCode::BAD_REQUEST,
        _ if problem.is_access_refused => StatusCode::UNAUTHORIZED,
        StatusCode::NOT_FOUND if BAD_IF_MISSING.contains(&(method.as_str(), route)) => {
            StatusCode::BAD_REQUEST
        }
        status => status,
    }
}
