//! Administrative requests that Fila lacks, sent one at a time as the HTTP API would.

use tanda_model::{AdminReply, AdminRequest, ConnId, Event, ReplyTo, Request};

use super::{CHANNEL_MAX, Host};
use tanda_model::{ConnLimits, ConnRequest};

/// The connection ID of the HTTP API. It is the same on all hosts, so the IDs of a cluster collide.
pub(super) const HTTP_CONN: ConnId = ConnId(u64::MAX);
/// The connection ID of a cluster's operator, who does not wait for replies.
pub(super) const OPERATOR_CONN: ConnId = ConnId(u64::MAX - 3);
/// The connection ID of a backup's requests for a hold.
pub(super) const BACKUP_CONN: ConnId = ConnId(u64::MAX - 4);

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
    /// Opens the connections of the HTTP API and the operator, so that they reach every group.
    pub(super) fn connect_http(&mut self) {
        let limits = ConnLimits {
            outbound_bytes_max: 0,
            subscriptions_max: 0,
        };
        let connect = |conn| Request::Conn(conn, ConnRequest::Connect(limits));
        self.channel
            .extend([HTTP_CONN, OPERATOR_CONN, BACKUP_CONN].map(connect));
    }

    /// Sends a request. Returns `false` if one is pending or the channel is full.
    pub(crate) fn send_http(&mut self, request: AdminRequest) -> bool {
        if !self.is_http_idle() || self.process.is_none() || self.channel.len() >= CHANNEL_MAX {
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

    /// Sends a request of the cluster's operator, if the process runs.
    pub(crate) fn send_for_operator(&mut self, token: u32, request: AdminRequest) {
        if self.process.is_some() {
            let conn = OPERATOR_CONN;
            let reply = ReplyTo { conn, token };
            self.channel.push_back(Request::Admin { reply, request });
        }
    }

    /// Whether no request is pending and no response is unread.
    pub(crate) const fn is_http_idle(&self) -> bool {
        !self.http.is_asked && self.http.answer.is_none()
    }

    pub(crate) const fn awaits_http_response(&self) -> bool {
        self.http.is_asked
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
