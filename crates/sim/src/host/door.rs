//! Administrative requests that Fila lacks, sent one at a time as the HTTP API would.

use tanda_engine::{AdminReply, AdminRequest, ConnId, Event, ReplyTo, Request};

use super::{CHANNEL_MAX, Host};

/// The connection ID of the HTTP API, above all others.
pub(super) const DOOR: ConnId = ConnId(u64::MAX);

/// The pending request and its response.
#[derive(Default)]
pub(super) struct Door {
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
    pub(crate) fn ask_door(&mut self, request: AdminRequest) -> bool {
        let is_free = !self.door.is_asked && self.door.answer.is_none();
        if !is_free || self.node.is_none() || self.channel.len() >= CHANNEL_MAX {
            return false;
        }
        self.door.is_asked = true;
        let reply = ReplyTo {
            conn: DOOR,
            token: 0,
        };
        self.channel.push_back(Request::Admin { reply, request });
        true
    }

    /// Takes the response, if it has arrived.
    pub(crate) const fn door_answer(&mut self) -> Option<Answer> {
        self.door.answer.take()
    }

    pub(super) fn on_door_event(&mut self, event: Event) {
        self.door.is_asked = false;
        self.door.answer = match event {
            Event::Admin { reply, .. } => Some(Answer::Said(reply)),
            Event::StorageFailed { .. }
            | Event::Published { .. }
            | Event::Settled { .. }
            | Event::Subscribed { .. }
            | Event::SubscribeFailed { .. }
            | Event::Delivery { .. }
            | Event::Committed { .. }
            | Event::Keys { .. }
            | Event::Watching { .. }
            | Event::Watched { .. }
            | Event::WatchEnded { .. }
            | Event::Got { .. }
            | Event::SubscriptionEnded { .. } => Some(Answer::Unknown),
        };
    }

    /// Marks a pending request as unknown after a crash.
    pub(super) fn lose_door(&mut self) {
        if core::mem::take(&mut self.door.is_asked) {
            self.door.answer = Some(Answer::Unknown);
        }
    }
}
