//! Administrative requests that Fila lacks, sent one at a time as the HTTP API would.

use tanda_engine::{AdminReply, AdminRequest, ConnId, Event, ReplyTo, Request};

use super::{CHANNEL_MAX, Host};

/// The connection ID of the HTTP API, above all others.
pub(super) const HTTP_CONN: ConnId = ConnId(u64::MAX);

/// The pending request and its response.
#[derive(Default)]
pub(super) struct HttpApi {
    is_asked: bool,
    answer: Option<Answer>,
}

/// The outcome of a request.
pub(crate) enum Answer {
    Said(Box<AdminReply>),
    /// The log failed or the process ended.
    Unknown,
}

impl Host {
    /// Sends a request. Returns `false` if one is pending or the channel is full.
    pub(crate) fn send_http(&mut self, request: AdminRequest) -> bool {
        let is_free = !self.http.is_asked && self.http.answer.is_none();
        if !is_free || self.node.is_none() || self.channel.len() >= CHANNEL_MAX {
            return false;
        }
        self.http.is_asked = true;
        let reply = ReplyTo {
            conn: HTTP_CONN,
            token: 0,
        };
        self.channel.push_back(Request::Admin { reply, request });
        true
    }

    /// Takes the response, if it has arrived.
    pub(crate) const fn take_http_response(&mut self) -> Option<Answer> {
        self.http.answer.take()
    }

    pub(super) fn on_http_event(&mut self, event: Event) {
        self.http.is_asked = false;
        self.http.answer = match event {
            Event::Admin { reply, .. } => Some(Answer::Said(reply)),
            Event::StorageFailed { .. }
            | Event::Unavailable { .. }
            | Event::Queue(..)
            | Event::Kv { .. }
            | Event::Watch(..)
            | Event::Blocked(_) => Some(Answer::Unknown),
        };
    }

    /// Marks a pending request as unknown after a crash.
    pub(super) fn lose_http(&mut self) {
        if core::mem::take(&mut self.http.is_asked) {
            self.http.answer = Some(Answer::Unknown);
        }
    }
}
