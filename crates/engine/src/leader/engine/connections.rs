//! Dispatches the requests that concern a whole connection or a subscription.

use tanda_model::{ConnId, ConnRequest, Held, ReplyTo, SubId, SubRequest};

use crate::Engine;
use crate::leader::context::Cx;
use crate::leader::delivery::pop::Pops;
use crate::leader::settle::resume::Resumptions;
use crate::leader::settle::returns::Requeuer;

impl Engine {
    #[inline]
    pub(super) fn on_subscription(&mut self, cx: &mut Cx<'_>, sub: SubId, request: SubRequest) {
        match request {
            SubRequest::Subscribe(spec) => self
                .core
                .change()
                .subscriptions()
                .on_subscribe(cx, sub, &spec),
            SubRequest::Resume(spec, it) => {
                Resumptions::new(&mut self.core.change()).on_resume(cx, sub, &spec, &it);
            }
            SubRequest::Grant(credit) => self.core.change().flow().on_grant(sub, credit),
            SubRequest::Unsubscribe(held) => {
                let consumer = self.core.consumers.find(sub);
                let abandoned = consumer.and_then(|it| {
                    Requeuer::new(&mut self.core.change()).end_consumer(cx, it, held)
                });
                self.delete_queues(cx, abandoned);
            }
        }
    }

    pub(super) fn on_connection(&mut self, cx: &mut Cx<'_>, conn: ConnId, request: ConnRequest) {
        match request {
            ConnRequest::Connect(limits) => {
                self.core.change().consumers.connect(conn, limits, None)
            }
            ConnRequest::Attach(attachment) => connections!(self).on_attach(cx, conn, &attachment),
            ConnRequest::Adopt(consumer) => {
                connections!(self).restore_consumer(cx, conn, &consumer)
            }
            ConnRequest::Detach => connections!(self).on_detach(cx, conn),
            ConnRequest::Disconnect => {
                self.closed.close_owned(&mut self.core.change(), conn, None);
                let consumers = connections!(self).stop_serving(conn);
                for consumer in consumers {
                    let abandoned = Requeuer::new(&mut self.core.change()).end_consumer(
                        cx,
                        consumer,
                        Held::Requeue,
                    );
                    self.delete_queues(cx, abandoned);
                }
                self.delete_closed(cx);
                self.core.change().consumers.disconnect(conn);
            }
            ConnRequest::Drained(bytes) => self.core.change().flow().on_drained(conn, bytes),
            ConnRequest::Pool(pool, change) => {
                self.core.change().flow().on_pool(conn, pool, change)
            }
            ConnRequest::CancelWait(token) => {
                let reply = ReplyTo { conn, token };
                if !kv!(self).cancel_kv_wait(cx, reply) {
                    Pops::new(&mut self.core.change()).on_cancel_wait(cx, reply);
                }
            }
            ConnRequest::GotUndelivered(batch) => {
                Requeuer::new(&mut self.core.change()).on_got_undelivered(cx, conn, *batch)
            }
        }
    }
}
