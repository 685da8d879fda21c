//! The `StaleReads` canary: a node answers every other read of a key as it did the previous one.

use std::collections::BTreeMap;

use tanda_model::{ConnId, Event, KvInput, KvOp, Request};

use crate::Canary;

#[derive(Default)]
pub(super) struct ReadCache {
    /// The key of each unanswered read, by connection and token.
    reads: BTreeMap<(ConnId, u32), Box<str>>,
    replies: BTreeMap<Box<str>, Event>,
}

impl ReadCache {
    /// Returns a connection and its reply if the request is not to reach the leader.
    pub(super) fn answer(&mut self, canary: Canary, request: &Request) -> Option<(u64, Event)> {
        if canary == Canary::StaleReads
            && let Request::Kv(reply, KvInput::Command(command)) = request
            && let KvOp::Read { key, .. } = &command.op
            && key.starts_with("register")
        {
            if let Some(Event::Kv { vhost, result, .. }) = self.replies.remove(key) {
                let token = reply.token;
                return Some((
                    reply.conn.0,
                    Event::Kv {
                        token,
                        vhost,
                        result,
                    },
                ));
            }
            self.reads.insert((reply.conn, reply.token), key.clone());
        }
        None
    }

    pub(super) fn on_event(&mut self, conn: ConnId, event: &Event) {
        if let Event::Kv { token, .. } = event
            && let Some(key) = self.reads.remove(&(conn, *token))
        {
            self.replies.insert(key, event.clone());
        }
    }
}
