//! Exchanges and routes.

use super::exchanges::Lister;
use crate::leader::context::Cx;
use crate::manage::routing::{Reply, Request};
use crate::{Engine, Event, ReplyTo};

pub(crate) fn handle(engine: &mut Engine, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
    let lister = Lister {
        topology: &engine.state.topology,
        queues: &engine.state.queues,
        watches: &engine.watches,
        traffic: &engine.routes.traffic,
        now: cx.now,
    };
    let reply = match request {
        Request::SampleExchanges(it) => Reply::SampleExchanges(lister.exchanges(it.vhost, it.from)),
        Request::SampleExchange(it) => {
            Reply::SampleExchange(lister.exchange(it.vhost, &it.name).map(Box::new))
        }
        Request::ReadBindings(it) => Reply::ReadBindings(lister.bindings(&it.filter, it.cursor)),
        Request::TestRoute(it) => Reply::TestRoute(engine.router().trace(&it.batch)),
    };
    // A reply must not show what a crash would undo, but need not wait for messages.
    let (token, reply) = (to.token, Box::new(reply.into()));
    cx.emit(to.conn, engine.catalog_lsn, Event::Admin { token, reply });
}
