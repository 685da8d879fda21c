//! Dispatches the requests that concern a whole connection.

use tanda_model::{ConnId, ConnRequest, Held, ReplyTo};

use crate::Engine;
use crate::leader::context::Cx;
use crate::leader::delivery::pop::Pops;
use crate::leader::settle::returns::Requeuer;

impl Engine {
    pub(super) fn on_connection(&mut self, cx: &mut Cx<'_>, conn: ConnId, request: ConnRequest) {
        match request {
            ConnRequest::Connect(limits) => self.core.consumers.connect(conn, limits, None),
            ConnRequest::Attach(attachment) => self.connections().on_attach(cx, conn, &attachment),
            ConnRequest::Adopt(consumer) => {
                self.connections().restore_consumer(cx, conn, &consumer)
            }
            ConnRequest::Detach => self.connections().on_detach(cx, conn),
            ConnRequest::Disconnect => {
                let owner = self.core.consumers.conn_mut(conn);
                self.closed.close_owned(&mut self.core.store, owner, None);
                for consumer in self.connections().stop_serving(conn) {
                    let abandoned =
                        Requeuer::new(&mut self.core).end_consumer(cx, consumer, Held::Requeue);
                    self.delete_queues(cx, abandoned);
                }
                self.delete_closed(cx);
                self.core.consumers.disconnect(conn);
            }
            ConnRequest::Drained(bytes) => self.core.flow().on_drained(conn, bytes),
            ConnRequest::Pool(pool, change) => self.core.flow().on_pool(conn, pool, change),
            ConnRequest::CancelWait(token) => {
                let reply = ReplyTo { conn, token };
                if !self.kv().cancel_kv_wait(cx, reply) {
                    Pops::new(&mut self.core).on_cancel_wait(cx, reply);
                }
            }
            ConnRequest::GotUndelivered(batch) => {
                Requeuer::new(&mut self.core).on_got_undelivered(cx, conn, *batch)
            }
        }
    }
}
