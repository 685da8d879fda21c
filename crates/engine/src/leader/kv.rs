//! Connects the key-value store to the engine's log, limits and outputs.

use std::collections::BTreeMap;

use tanda_kv::typed::{DataType, Objects};
use tanda_kv::{Context, Keyspaces, Reply};
use tanda_model::ids::ExchangeId;
use tanda_model::{Event, ExchangeKind, KvError, KvOp, KvReply, KvRequest, Lsn, ReplyTo, VhostId};
use tanda_routing::Topology;

use crate::leader::context::Cx;
use crate::leader::queue::Queue;
use crate::leader::routing::RouteScratch;
use crate::leader::routing::traffic::Traffic;
use crate::leader::store::QueueStore;
use crate::leader::store::access::KeyspaceParts;
use crate::leader::watch::Watches;
use crate::state::queues::Queues;

/// The queues and exchanges, whose names the published dialect shares with the keys.
struct NamedObjects<'a> {
    queues: &'a Queues<Queue>,
    topology: &'a Topology,
    watches: &'a Watches,
    traffic: &'a Traffic,
}

/// Runs key-value commands.
#[derive(derive_more::Constructor)]
pub(crate) struct Kv<'a> {
    store: &'a mut QueueStore,
    routes: &'a RouteScratch,
    watches: &'a Watches,
}

impl Kv<'_> {
    /// Executes a key-value command. The reply is sent immediately or after a wait.
    pub(crate) fn on_kv(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, request: KvRequest) {
        if self.store.topology().vhost_name(request.vhost).is_none() {
            let not_found = Reply {
                to: reply,
                vhost: request.vhost,
                after: self.store.catalog_lsn(),
                result: Err(KvError::VhostNotFound),
            };
            emit_replies(cx, [not_found]);
            return;
        }
        let limit = self.store.pressure().on_keyspace(request.vhost);
        let problem = limit.map(|limit| self.store.pressure().describe(limit));
        // The reply may reveal a queue or an exchange.
        let after = match request.op {
            KvOp::Typed(_) => self.store.catalog_lsn(),
            KvOp::Read { .. }
            | KvOp::Write { .. }
            | KvOp::GetMany { .. }
            | KvOp::Scan(_)
            | KvOp::Pop { .. }
            | KvOp::Acquire { .. } => Lsn::ZERO,
        };
        self.with_kv(cx, |kv, context| {
            context.may_add &= problem.is_none();
            kv.execute(context, reply, request).map(move |mut reply| {
                if let (Err(KvError::Storage), Some(problem)) = (&reply.result, &problem) {
                    let problem = problem.clone();
                    reply.result = Err(KvError::LowMemory { problem });
                }
                reply.after = reply.after.max(after);
                reply
            })
        });
    }

    /// Removes what the key-value store keeps for a queue or an exchange that was deleted.
    pub(crate) fn forget_object(
        &mut self,
        cx: &mut Cx<'_>,
        vhost: VhostId,
        name: &str,
        data_type: DataType,
        id: u64,
    ) {
        self.with_kv(cx, |kv, context| {
            kv.forget_object(context, vhost, name, data_type, id);
            None
        });
    }

    /// Cancels a blocked command and replies `Cancelled`. Returns false if there is none.
    pub(crate) fn cancel_kv_wait(&mut self, cx: &mut Cx<'_>, reply: ReplyTo) -> bool {
        let cancelled = self.store.keyspace_parts().keyspaces.cancel(reply);
        let was_waiting = cancelled.is_some();
        emit_replies(cx, cancelled);
        was_waiting
    }

    /// Undoes a pop or lock grant whose reply never reached the client.
    pub(crate) fn on_kv_undelivered(
        &mut self,
        cx: &mut Cx<'_>,
        reply: ReplyTo,
        vhost: VhostId,
        undelivered: KvReply,
    ) {
        if self.store.topology().vhost_name(vhost).is_some() {
            self.with_kv(cx, |kv, context| {
                kv.undo(context, reply.conn, vhost, undelivered)
            });
        }
    }

    /// Fails the waits of a virtual host that is about to be deleted.
    pub(crate) fn fail_kv_waits(&mut self, cx: &mut Cx<'_>, vhost: VhostId) {
        let replies = self
            .store
            .keyspace_parts()
            .keyspaces
            .fail_waits(vhost, cx.journal.end());
        emit_replies(cx, replies);
    }

    /// Expires keys and times out waits.
    pub(crate) fn run_kv(&mut self, cx: &mut Cx<'_>) {
        self.with_kv(cx, Keyspaces::run_timers);
    }

    /// Runs an operation that may write to the log, and emits its replies.
    fn with_kv<R: IntoIterator<Item = Reply>>(
        &mut self,
        cx: &mut Cx<'_>,
        operation: impl FnOnce(&mut Keyspaces, &mut Context<'_>) -> R,
    ) {
        let may_add = !self.store.space().is_full;
        let KeyspaceParts {
            keyspaces,
            queues,
            topology,
            config,
            record,
        } = self.store.keyspace_parts();
        let mut context = Context {
            now: cx.now,
            wall_offset: config.wall_offset,
            may_add,
            keys_max: config.limits.keys_max,
            objects: &NamedObjects {
                queues,
                topology,
                watches: self.watches,
                traffic: &self.routes.traffic,
            },
            record,
            append: &mut |record| {
                cx.journal.append(record);
                cx.journal.end()
            },
        };
        let replies = operation(keyspaces, &mut context);
        emit_replies(cx, replies);
    }
}

impl Objects for NamedObjects<'_> {
    fn find(&self, vhost: VhostId, name: &str) -> Option<(DataType, u64)> {
        if let Some(index) = self.queues.find_in(vhost, name) {
            let id = self.queues.at(index).identity().id;
            return Some((DataType::ReliableQueue, id.0.into()));
        }
        let exchange = self.topology.find(vhost, name)?;
        (exchange.routes_as == ExchangeKind::Topic).then(|| (DataType::Pubsub, exchange.id().0))
    }

    fn channels(&self, exchange: u64) -> Vec<(&str, u64)> {
        let mut counts = BTreeMap::new();
        for channel in self.watches.channels(ExchangeId(exchange)) {
            *counts.entry(channel).or_default() += 1;
        }
        counts.into_iter().collect()
    }

    fn totals(&self, exchange: u64) -> [u64; 3] {
        let events = self.watches.events(ExchangeId(exchange));
        let published = self.traffic.published(ExchangeId(exchange));
        [published, events.delivered, events.dropped]
    }
}

fn emit_replies(cx: &mut Cx<'_>, replies: impl IntoIterator<Item = Reply>) {
    for reply in replies {
        let event = Event::Kv {
            token: reply.to.token,
            vhost: reply.vhost,
            result: reply.result,
        };
        cx.emit(reply.to.conn, reply.after, event);
    }
}
