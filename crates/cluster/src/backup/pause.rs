//! Holds a leader's events while a backup fixes the log position of every group (ADR 41).

use tanda_model::{AdminRequest, ConnId, Event, GroupReply, GroupRequest, Millis, Request};
use tanda_node::Node;
use tanda_wal::Disk;

/// A pause ends by itself after this time, and its backup then fails.
const PAUSE_MS_MAX: u64 = 2_000;

/// The backup's ID, and the end of its time.
#[derive(Debug, Default)]
pub(crate) struct EventPause(Option<(u128, Millis)>);

impl EventPause {
    /// Returns the reply if the request begins or ends a pause.
    pub(crate) fn on_request<D: Disk>(
        &mut self,
        now: Millis,
        request: &Request,
        node: &mut Node<D>,
    ) -> Option<(ConnId, Event)> {
        let Request::Admin {
            reply: to,
            request: AdminRequest::Group(request),
        } = request
        else {
            return None;
        };
        let is_paused = if let GroupRequest::PauseEvents(id) = **request {
            self.0
                .get_or_insert_with(|| (id, now.after_ms(PAUSE_MS_MAX)))
                .0
                == id
        } else if let GroupRequest::ResumeEvents(id) = **request {
            self.0.take_if(|it| it.0 == id).is_some()
        } else {
            return None;
        };
        node.pause_outputs(now, self.0.is_some());
        let token = to.token;
        let reply = Box::new(GroupReply::EventsPaused(is_paused).into());
        Some((to.conn, Event::Admin { token, reply }))
    }

    pub(crate) const fn is_active(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn expire<D: Disk>(
        &mut self,
        now: Millis,
        is_handing_over: bool,
        node: &mut Node<D>,
    ) {
        if self
            .0
            .take_if(|it| is_handing_over || it.1 <= now)
            .is_some()
        {
            node.pause_outputs(now, false);
        }
    }
}
