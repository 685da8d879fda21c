//! Starts watches.

use tanda_model::ids::ExchangeId;
use tanda_model::{
    Event, ExchangeKind, Millis, SubId, TopologyCode, TopologyError, VhostId, WatchEvent, WatchSpec,
};

use super::Catalog;
use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::policy::Policies;
use crate::leader::routing::RouteScratch;
use crate::leader::store::QueueStore;
use crate::leader::watch::Watches;

/// Starts a watch, and creates its topic if necessary.
#[derive(derive_more::Constructor)]
pub(crate) struct WatchAdmin<'a> {
    store: &'a mut QueueStore,
    consumers: &'a mut Consumers,
    routes: &'a mut RouteScratch,
    watches: &'a mut Watches,
    policies: &'a mut Policies,
}

impl WatchAdmin<'_> {
    /// Starts a watch, replacing any with the same id.
    pub(crate) fn on_watch(&mut self, cx: &mut Cx<'_>, sub: SubId, spec: &WatchSpec) {
        self.watches.unwatch(self.consumers, sub);
        let conn = self.consumers.conn(sub.conn);
        let result = self
            .watches
            .check(
                spec,
                conn,
                self.store.topology(),
                &self.store.config().limits,
            )
            .and_then(|()| match spec.is_literal {
                true => self.find_topic(cx.now, spec.vhost, &spec.exchange),
                false => Catalog::new(self.store, self.routes, self.watches, self.policies)
                    .open_topic(cx, spec.vhost, &spec.exchange),
            })
            .map(|exchange| self.watches.add(self.consumers, sub, exchange, spec, 0));
        let event = Event::Watch(sub.token, WatchEvent::Started(result));
        cx.emit(sub.conn, self.store.catalog_lsn(), event);
    }

    /// Resolves a name as the published dialect does, where keys and queues hide exchanges.
    fn find_topic(
        &self,
        now: Millis,
        vhost: VhostId,
        name: &str,
    ) -> Result<ExchangeId, TopologyError> {
        let state = self.store.state();
        if state.keyspaces.contains(now, vhost, name) || state.queues.find_in(vhost, name).is_some()
        {
            let text = format!("the key {name:?} is not of type pubsub");
            return Err(TopologyError::new(TopologyCode::WrongType, text));
        }
        let exchange = state.topology.find(vhost, name);
        let topic = exchange.filter(|it| it.routes_as == ExchangeKind::Topic);
        topic.map(|it| it.id()).ok_or_else(|| {
            let text = format!("there is no key {name:?}; CREATE one of type pubsub");
            TopologyError::new(TopologyCode::NotFound, text)
        })
    }
}
