//! Tells the next leader which clients to wait for.

use std::sync::Arc;

use tanda_model::ids::QueueIndex;

use crate::leader::consumers::Consumers;
use crate::leader::context::Cx;
use crate::leader::store::QueueStore;
use crate::record::catalog::CatalogRecord;
use crate::record::clients::{QueueClients, SoleConsumer};
use crate::record::declared_throttles::DeclaredThrottles;
use crate::record::queue::QueueRecord;

/// Logs each queue's clients when they change.
#[derive(derive_more::Constructor)]
pub(crate) struct ClientLog<'a> {
    store: &'a mut QueueStore,
    consumers: &'a Consumers,
}

impl ClientLog<'_> {
    /// Logs the clients of the queues that `QueueStore::note_clients` has named.
    #[inline]
    pub(crate) fn write_clients(&mut self, cx: &mut Cx<'_>) {
        while let Some(id) = self.store.agenda_mut().changed_clients.pop_first() {
            let index = self.store.index_of(id);
            // A dead-letter queue has no record of its own.
            if let Some(index) = index.map(|it| self.store.queues().dedup_owner(it))
                && self.store.placement(index).is_here()
                && let clients = self.current_clients(index)
                && clients != self.store.queue(index).clients()
            {
                let record = QueueRecord {
                    clients: clients.boxed(),
                    ..self.store.queues().record(index)
                };
                self.store
                    .commit(cx, CatalogRecord::Queue(Box::new(record)));
            }
        }
    }

    fn current_clients(&self, index: QueueIndex) -> QueueClients {
        let queue = self.store.queue(index);
        let mut subscriptions = 0;
        let settings = queue.settings();
        let ends_without_consumers =
            queue.definition().auto_delete || settings.expires_ms.is_some();
        // Each change writes the record again, and scripts can be large.
        // The next leader would delete a redeclared queue if it waited for these subscriptions.
        if (ends_without_consumers || queue.hooks.is_none()) && !queue.consumers.is_redeclared() {
            let live = queue.consumers.live().iter();
            let attached = live.filter_map(|it| self.consumers.at(*it));
            // Consumers with timed leases subscribe again instead of being attached.
            let attached = attached.filter(|it| {
                ends_without_consumers || it.options.lease != tanda_model::LeaseMode::Timed
            });
            let attached = attached.filter(|it| it.options.once.is_none()).count();
            subscriptions = (queue.consumers.awaited_subscriptions())
                .saturating_add(u32::try_from(attached).unwrap_or(u32::MAX));
        }
        QueueClients {
            owner: queue.clients().owner,
            home: queue.placement(),
            subscriptions,
            sole: queue
                .consumers
                .awaited_sole()
                .or_else(|| self.sole_consumer(index)),
            throttles: self.throttles_of_pair(index),
        }
    }

    fn throttles_of_pair(&self, source: QueueIndex) -> Option<Arc<[DeclaredThrottles; 2]>> {
        let both = [Some(source), self.store.dead_letters_of(source)]
            .map(|index| index.map(|it| self.throttles_of(it)).unwrap_or_default());
        both.iter().any(|it| !it.is_empty()).then(|| Arc::new(both))
    }

    fn throttles_of(&self, index: QueueIndex) -> DeclaredThrottles {
        let queue = self.store.queue(index);
        let kept = queue.consumers.kept_declarations().cloned();
        let mut all = kept.unwrap_or_default();
        let attached = queue
            .consumers
            .live()
            .iter()
            .filter_map(|it| self.consumers.at(*it));
        for spec in attached.flat_map(|it| &it.options.throttles) {
            all.add(spec, 1);
        }
        all
    }

    pub(super) fn sole_consumer(&self, index: QueueIndex) -> Option<SoleConsumer> {
        let queue = self.store.queue(index);
        let it = self.consumers.at(queue.consumers.sole()?)?;
        it.options.once.is_none().then_some(SoleConsumer {
            origin: self.consumers.origin_of(it.sub.conn)?,
            number: it.number,
            is_exclusive: queue.consumers.exclusive().is_some(),
        })
    }
}
