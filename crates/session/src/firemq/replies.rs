//! Converts the engine's topology replies to frames.

use tanda_model::{AdminReply, TopologyCode, TopologyError};
use tanda_wire::firemq::ReplyCode;
use tanda_wire::firemq::reply::OkReply;

use super::Fire;
use super::link::Link;
use super::open::Open;
use super::pending::{Call, Waiting};
use crate::amqp_family::AmqpFamily;
use crate::answers::Answer;

impl Open {
    pub(super) fn on_reply(&mut self, link: &mut Link, token: u32, reply: AdminReply) {
        let Some(Waiting::Call(rid, call)) = link.pending.remove(token) else {
            return;
        };
        if let Call::Unsubscribe { token } = call {
            self.subs.remove(token);
            return link.outbound.ok(rid);
        }
        match Answer::of(reply).unwrap_or(Ok(Answer::Done)) {
            Ok(answer) => send_ok(link, rid, &answer),
            Err(error) => send_failure(link, rid, &call, error),
        }
    }
}

fn send_ok(link: &mut Link, rid: u64, answer: &Answer) {
    let mut ok = OkReply {
        rid,
        ..OkReply::default()
    };
    match answer {
        Answer::Done => {}
        Answer::Count(count) => ok.messages = *count,
        Answer::Queue(declared) => {
            ok.name = &declared.name;
            ok.messages = declared.messages;
            ok.consumers = declared.consumers.into();
        }
    }
    link.outbound.frame(&ok);
}

/// Removing a missing object succeeds; removing a built-in exchange is NOT_ALLOWED.
fn send_failure(link: &mut Link, rid: u64, call: &Call, error: TopologyError) {
    let is_missing = error.code == TopologyCode::NotFound;
    let is_built_in = error.code == TopologyCode::AccessRefused;
    let mut fault = Fire::topology_fault(error).of(rid);
    match call {
        Call::DeleteExchange | Call::DeleteQueue | Call::Unbind if is_missing => {
            return link.outbound.ok(rid);
        }
        Call::DeleteExchange if is_built_in => fault.code = ReplyCode::NotAllowed,
        Call::Create
        | Call::DeclareQueue
        | Call::DeleteExchange
        | Call::DeleteQueue
        | Call::Unbind
        | Call::Purge
        | Call::Get { .. }
        | Call::Unsubscribe { .. } => {}
    }
    link.outbound.error(&fault);
}
