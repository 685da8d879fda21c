//! Dispatches the requests of the management API.

mod browse;
mod consumers;
mod monitor;
mod policy;
mod quotas;
mod routing;
mod throttles;

use super::Cx;
use crate::manage::Request;
use crate::{Engine, ReplyTo};

pub(crate) fn handle(engine: &mut Engine, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
    match request {
        Request::Browse(request) => browse::handle(engine, cx, to, request),
        Request::Consumers(request) => consumers::handle(engine, cx, to, request),
        Request::Monitor(request) => monitor::handle(engine, cx, to, request),
        Request::Policy(request) => policy::handle(engine, cx, to, request),
        Request::Quotas(request) => quotas::handle(engine, cx, to, request),
        Request::Routing(request) => routing::handle(engine, cx, to, request),
        Request::Throttles(request) => throttles::handle(engine, cx, to, request),
    }
}
