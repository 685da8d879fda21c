//! Holds a leader's events while a backup fixes the log position of every group (ADR 41).

use tanda_model::{
    AdminReply, AdminRequest, ConnId, Event, GroupReply, GroupRequest, Millis, Request,
};

/// A pause ends by itself at either limit, and its backup then fails.
const PAUSE_MS_MAX: u64 = 2_000;
const BYTES_MAX: usize = 64 << 20;

#[derive(Debug, Default)]
pub(crate) struct EventPause {
    /// The backup's ID, and the end of its time.
    current: Option<(u128, Millis)>,
    events: Vec<(ConnId, Event)>,
    bytes: usize,
}

impl EventPause {
    /// Returns the reply if the request begins or ends a pause.
    pub(crate) fn on_request(&mut self, now: Millis, request: &Request) -> Option<(ConnId, Event)> {
        let Request::Admin {
            reply: to,
            request: AdminRequest::Group(request),
        } = request
        else {
            return None;
        };
        let is_paused = if let GroupRequest::PauseEvents(id) = **request {
            let ends_at = now.after_ms(PAUSE_MS_MAX);
            self.current.get_or_insert((id, ends_at)).0 == id
        } else if let GroupRequest::ResumeEvents(id) = **request {
            self.current.take_if(|it| it.0 == id).is_some()
        } else {
            return None;
        };
        let token = to.token;
        let reply = Box::new(GroupReply::EventsPaused(is_paused).into());
        Some((to.conn, Event::Admin { token, reply }))
    }

    /// Takes the events that must wait out of `events`, or puts them back at its front.
    pub(crate) fn hold(
        &mut self,
        now: Millis,
        is_handing_over: bool,
        events: &mut Vec<(ConnId, Event)>,
    ) {
        (self.current).take_if(|it| is_handing_over || it.1 <= now || self.bytes > BYTES_MAX);
        if self.current.is_some() {
            for held in events.extract_if(.., |it| !is_internal(&it.1)) {
                self.bytes += tanda_node::event_bytes(&held.1);
                self.events.push(held);
            }
        } else if !self.events.is_empty() {
            events.splice(..0, core::mem::take(self).events);
        }
    }
}

/// No client sees these replies, and policy leases and the backup itself need them.
fn is_internal(event: &Event) -> bool {
    matches!(event, Event::Admin { reply, .. } if matches!(&**reply, AdminReply::Group(it)
        if matches!(**it, GroupReply::Return(_) | GroupReply::Held(_))))
}
