//! The parts of requests and responses that need no broker: bodies, errors, pages and cookies.

pub(crate) mod activity;
mod body;
pub(crate) mod changes;
pub(crate) mod cookie;
pub(crate) mod job_limit;
pub(crate) mod long_key;
mod pagination;
pub(crate) mod paths;
mod problem;

use tanda_runtime::listen::ClientAddr;

pub use self::problem::Problem;
pub(crate) use self::{
    body::{Json, bad, no_query, object, put_status, refused, text, timestamp},
    pagination::{Columns, LIST_OPTIONS, Pages, Part, Query, Row, SortKey, Spread, bad_query},
    problem::{convert_rejection, no_key, no_user, no_vhost},
};

/// The client's address.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer(pub(crate) Option<ClientAddr>);

/// The host of `host:port`, with the brackets of an IPv6 address.
pub fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => {
            // A Host header cannot contain `::1` without brackets; leave it unchanged.
            if name.contains(':') && !name.ends_with(']') {
                host
            } else {
                name
            }
        }
        Some(_) | None => host,
    }
}

/// A response with a JSON body.
pub(crate) type Answer<T> = Result<Json<T>, Problem>;

/// A response without a body.
pub(crate) type EmptyAnswer = Result<axum::http::StatusCode, Problem>;

/// A query parameter's name and description.
pub(crate) type Parameter = (&'static str, &'static str);
