//! The settlements that a node has resent. Clients cannot see that, so the world reports it.

use std::collections::BTreeMap;

use tanda_model::{ConnId, QueueRequest, Request};

use crate::invariants::commit_first::CONN_BITS;

/// How often engines have handled each settlement, by connection and token.
#[derive(Default)]
pub(crate) struct Resends(BTreeMap<(u64, u32), u64>);

impl Resends {
    pub(super) fn on_request(&mut self, request: &Request) {
        if let Request::Queue(reply, QueueRequest::Settle(_)) = request {
            let key = (reply.conn.0 & CONN_BITS, reply.token);
            *self.0.entry(key).or_default() += 1;
        }
    }

    pub(crate) fn contains(&self, conn: ConnId, token: u32) -> bool {
        let count = self.0.get(&(conn.0 & CONN_BITS, token));
        count.is_some_and(|it| *it > 1)
    }
}
