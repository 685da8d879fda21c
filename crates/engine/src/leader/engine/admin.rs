//! Dispatches the requests of the management API.

use crate::leader::admin::policies as policy;
use crate::leader::catalog::quotas;
use crate::leader::context::Cx;
use crate::leader::inspect::{
    consumers, metrics as monitor, routes as routing, throttle_list as throttles,
};
use crate::leader::jobs::start as browse;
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
