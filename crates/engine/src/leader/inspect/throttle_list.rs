//! The list of throttles.

use crate::leader::context::Cx;
use crate::manage::throttles::{Reply, Request};
use crate::{Engine, Event, ReplyTo};

pub(crate) fn handle(engine: &Engine, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
    let Request::ListThrottles(list) = request;
    let inspector = engine.inspector();
    let throttles = inspector.throttles_after(list.after.as_deref(), list.limit);
    let event = Event::Admin {
        token: to.token,
        reply: Box::new(Reply::ListThrottles(throttles).into()),
    };
    cx.emit(to.conn, engine.catalog_lsn, event);
}
