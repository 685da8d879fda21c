//! Connects the key-value store to the engine's log, limits and outputs.

use tanda_kv::{Context, Keyspaces, Reply};

use super::Cx;
use crate::{Engine, Event, KvError, KvReply, KvRequest, ReplyTo, VhostId};

impl Engine {
    /// Executes a key-value command. The reply is sent immediately or after a wait.
    pub(crate) fn on_kv(&mut self, cx: &mut Cx<'_>, reply: ReplyTo, request: KvRequest) {
        if self.state.topology.vhost_name(request.vhost).is_none() {
            let not_found = Reply {
                to: reply,
                vhost: request.vhost,
                after: self.catalog_lsn,
                result: Err(KvError::VhostNotFound),
            };
            emit_replies(cx, [not_found]);
            return;
        }
        let Some(limit) = self.pressure.on_keyspace(request.vhost) else {
            return self.with_kv(cx, |kv, context| kv.execute(context, reply, request));
        };
        let problem = self.pressure.describe(limit);
        self.with_kv(cx, |kv, context| {
            context.may_add = false;
            kv.execute(context, reply, request).map(move |mut reply| {
                if matches!(reply.result, Err(KvError::Storage)) {
                    let problem = problem.clone();
                    reply.result = Err(KvError::LowMemory { problem });
                }
                reply
            })
        });
    }

    /// Cancels a blocked command and replies `Cancelled`. Returns false if there is none.
    pub(crate) fn cancel_kv_wait(&mut self, cx: &mut Cx<'_>, reply: ReplyTo) -> bool {
        let cancelled = self.state.keyspaces.cancel(reply);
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
        if self.state.topology.vhost_name(vhost).is_some() {
            self.with_kv(cx, |kv, context| {
                kv.undo(context, reply.conn, vhost, undelivered)
            });
        }
    }

    /// Fails the waits of a virtual host that is about to be deleted.
    pub(crate) fn fail_kv_waits(&mut self, cx: &mut Cx<'_>, vhost: VhostId) {
        let replies = self.state.keyspaces.fail_waits(vhost, cx.journal.end());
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
        let mut context = Context {
            now: cx.now,
            may_add: !self.space.is_full,
            keys_max: self.config.limits.keys_max,
            record: &mut self.record,
            append: &mut |record| {
                cx.journal.append(record);
                cx.journal.end()
            },
        };
        let replies = operation(&mut self.state.keyspaces, &mut context);
        emit_replies(cx, replies);
    }

    /// Number of keys in a virtual host, including expired ones not yet removed.
    #[must_use]
    pub fn key_count(&self, vhost: VhostId) -> u64 {
        self.state.keyspaces.count(vhost) as u64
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
