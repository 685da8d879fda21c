//! Lists consumers for the management API.

use tanda_model::manage::consumers::{
    CONSUMERS_MAX, ConsumerInfo, ConsumerSlice, ConsumersOfConnection, Cursor, ListConsumers,
    QueueConsumers, Reply, Request,
};
use tanda_model::{ConnId, Origin, QueueNotFound, ReplyTo};

use super::describe::Describer;
use crate::leader::consumers::Consumers;
use crate::leader::context::{Cx, reply_after};
use crate::leader::store::QueueStore;

/// Queues visited per slice.
const SLICE_QUEUES: u32 = 8192;

/// Answers requests about consumers.
#[derive(derive_more::Constructor)]
pub(crate) struct ConsumerQueries<'a> {
    store: &'a QueueStore,
    consumers: &'a Consumers,
}

impl ConsumerQueries<'_> {
    fn consumer_slice(&self, describer: &mut Describer<'_>, list: &ListConsumers) -> ConsumerSlice {
        let (queues, from) = (self.store.queues(), list.from);
        let stop = from.queue.saturating_add(SLICE_QUEUES).min(queues.end());
        let number_of = |consumer: &u32| self.consumers.at(*consumer).map_or(0, |it| it.number);
        let mut consumers = Vec::new();
        for index in from.queue..stop {
            let Some(queue) = queues
                .get(index)
                .filter(|it| !it.consumers.live().is_empty())
            else {
                continue;
            };
            if list.vhost.is_some_and(|it| it != queue.identity().vhost) {
                continue;
            }
            let is_listed = |it: &u32| index == from.queue && number_of(it) < from.number;
            let listed = queue.consumers.live().partition_point(is_listed);
            for consumer in queue.consumers.live().iter().skip(listed) {
                let is_full = consumers.len() == CONSUMERS_MAX || !describer.can_afford(*consumer);
                if is_full && !consumers.is_empty() {
                    let next = Some(Cursor {
                        queue: index,
                        number: number_of(consumer),
                    });
                    return ConsumerSlice { consumers, next };
                }
                consumers.extend(describer.describe(*consumer));
            }
        }
        let next = (stop < queues.end()).then_some(Cursor {
            queue: stop,
            number: 0,
        });
        ConsumerSlice { consumers, next }
    }

    fn of_connection(
        &self,
        describer: &mut Describer<'_>,
        requester: ConnId,
        of: &ConsumersOfConnection,
    ) -> Vec<ConsumerInfo> {
        // In a cluster, the ID is that of a connection on the requester's node.
        let conn = match self.consumers.origin_of(requester) {
            Some(own) => self.consumers.attached_from(Origin {
                conn: of.conn,
                ..own
            }),
            None => Some(of.conn),
        };
        let conn = conn.and_then(|it| self.consumers.conn(it));
        let all = conn.into_iter().flat_map(|it| &it.consumers);
        let wanted = all.filter(|consumer| {
            let it = self.consumers.at(**consumer).filter(|it| it.is_live());
            it.is_some_and(|it| of.channel.is_none_or(|number| number == it.options.channel))
        });
        let first = wanted.take(CONSUMERS_MAX);
        first.filter_map(|it| describer.describe(*it)).collect()
    }

    pub(crate) fn on_consumer_request(&mut self, cx: &mut Cx<'_>, to: ReplyTo, request: Request) {
        let mut describer = Describer::new(self.store.queues(), self.consumers);
        let reply = match request {
            Request::ListConsumers(it) => {
                Reply::ListConsumers(self.consumer_slice(&mut describer, &it))
            }
            Request::ConsumersOfQueue(it) => {
                let index = self.store.find_in(it.vhost, &it.queue);
                let found = index.map(|index| QueueConsumers {
                    consumers: describer.of_queue(index, it.max.min(CONSUMERS_MAX)),
                    total: self.store.queue(index).consumers.live().len(),
                });
                Reply::ConsumersOfQueue(found.ok_or(QueueNotFound))
            }
            Request::ConsumersOfConnection(it) => {
                Reply::ConsumersOfConnection(self.of_connection(&mut describer, to.conn, &it))
            }
        };
        // Consumers are not logged, so the reply waits only for the queues that it names.
        reply_after(cx, to, self.store.catalog_lsn(), reply.into());
    }
}
