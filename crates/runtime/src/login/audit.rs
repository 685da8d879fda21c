//! The audit log: changes and denied requests. Its lines start with `audit:`, have the
//! target `audit`, ignore `log.level` and never contain secrets.

use std::time::Duration;

use parking_lot::Mutex;
use tanda_api::event::{Event, EventKind};
use tanda_session::audit::{AuditEvent, AuditOutcome, QueueAction};
use tokio::time::Instant;

use super::event_log::{self, EventLog};
use crate::{clock::Clock, listen::ClientAddr, logging::AUDIT_TARGET};

/// Rate limit for logging denials, since peers can cause any number of them.
const DENIALS_PER_SECOND: u32 = 10;

/// The audit log, which limits the rate of its denial lines.
#[derive(Debug)]
pub struct Audit {
    /// The changes that operators can list.
    pub events: EventLog,
    clock: Clock,
    denials: Mutex<Denials>,
}

/// Rate limiter state for denials.
#[derive(Debug, Default)]
struct Denials {
    second: Option<Instant>,
    logged: u32,
    untold: u64,
}

impl Audit {
    /// A memory limit of 0 is none.
    #[must_use]
    pub fn new(clock: Clock, memory_limit_bytes: u64) -> Self {
        Self {
            events: EventLog::new(memory_limit_bytes),
            clock,
            denials: Mutex::default(),
        }
    }

    /// Adds an event that happens now to [`Self::events`].
    pub fn record(&self, event: Event) {
        let at_ms = self.clock.wall_now().0;
        self.events.push(Event { at_ms, ..event });
    }

    /// Logs an event, unless it is a denial over the rate limit.
    pub fn note(&self, peer: Option<ClientAddr>, event: &AuditEvent) {
        let change = event.request.as_ref().map(|(action, vhost)| {
            let (kind, summary) = match action {
                QueueAction::DeleteQueue => (EventKind::Deletion, "requested the queue's deletion"),
                QueueAction::Purge => (EventKind::Purge, "requested a purge"),
                QueueAction::Redrive => (EventKind::Redrive, "requested a redrive"),
                QueueAction::UpdateQueue => (EventKind::Settings, "requested other settings"),
            };
            Event::new(kind, summary).of_queue(vhost, &event.object)
        });
        self.note_change(peer, event, change);
    }

    /// Like [`Self::note`], and records the change unless it was refused.
    pub fn note_change(&self, peer: Option<ClientAddr>, event: &AuditEvent, change: Option<Event>) {
        let untold = if event.is_denial() {
            let mut denials = self.denials.lock();
            let Some(untold) = denials.note(Instant::now()) else {
                return;
            };
            untold
        } else {
            0
        };
        let change = change.map(event_log::shortened);
        write(peer, event, change.as_ref().and_then(Event::changes_text));
        if let (Some(change), AuditOutcome::Done | AuditOutcome::Requested) =
            (change, event.outcome)
        {
            let key = event.by.as_ref().map(|it| it.name.to_string());
            let actor = key.or_else(|| event.user.clone());
            self.record(Event { actor, ..change });
        }
        if untold > 0 {
            tracing::info!(target: AUDIT_TARGET, untold, "audit: denials that were not logged");
        }
    }
}

/// An event that is logged when it is dropped.
pub struct Attempt<'a> {
    /// The log that receives the event.
    pub audit: &'a Audit,
    /// The client's address.
    pub peer: Option<ClientAddr>,
    /// The event, with the outcome that applies unless the attempt succeeds.
    pub event: AuditEvent,
    /// What a success changes.
    pub change: Option<Event>,
}

impl Attempt<'_> {
    /// Logs the event as done.
    pub fn succeed(mut self) {
        self.event.outcome = AuditOutcome::Done;
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        (self.audit).note_change(self.peer, &self.event, self.change.take());
    }
}

fn write(peer: Option<ClientAddr>, event: &AuditEvent, changes: Option<String>) {
    let AuditEvent {
        by,
        user,
        action,
        object,
        outcome,
        request: _,
    } = event;
    let proxy_address = peer.and_then(|it| it.proxy).map(|it| it.to_string());
    let peer = peer.map_or_else(|| "-".to_owned(), |peer| peer.addr.to_string());
    let key = by
        .as_ref()
        .map_or_else(|| "-".to_owned(), |key| key.id.to_string());
    // Names and objects come from peers. Both log formats quote and escape string fields.
    let name = by.as_ref().map_or("", |key| &*key.name);
    let user = user.as_deref().unwrap_or_default();
    let (outcome, reason) = match outcome {
        AuditOutcome::Done => ("done", ""),
        AuditOutcome::Requested => ("requested", ""),
        AuditOutcome::Refused(reason) => ("refused", *reason),
        AuditOutcome::Forbidden => ("forbidden", ""),
        AuditOutcome::Denied(error) => ("denied", error.reason()),
        AuditOutcome::DeniedBecause(reason) => ("denied", *reason),
    };
    tracing::info!(
        target: AUDIT_TARGET,
        peer,
        proxy_address,
        key,
        name,
        user,
        object = &**object,
        outcome,
        reason,
        changes,
        "audit: {action}"
    );
}

impl Denials {
    /// Counts a denial. If it should be logged, returns how many were suppressed since the last
    /// logged one.
    fn note(&mut self, now: Instant) -> Option<u64> {
        let recent = |at: Instant| now.duration_since(at) < Duration::from_secs(1);
        if !self.second.is_some_and(recent) {
            self.second = Some(now);
            self.logged = 0;
        }
        if self.logged >= DENIALS_PER_SECOND {
            self.untold += 1;
            return None;
        }
        self.logged += 1;
        Some(std::mem::take(&mut self.untold))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denials_are_rate_limited_and_counted() {
        let mut denials = Denials::default();
        let start = Instant::now();
        for _ in 0..DENIALS_PER_SECOND {
            assert_eq!(denials.note(start), Some(0));
        }
        for ms in 0..1000 {
            assert_eq!(denials.note(start + Duration::from_millis(ms)), None);
        }
        let next = start + Duration::from_secs(1);
        assert_eq!(denials.note(next), Some(1000));
        assert_eq!(denials.note(next), Some(0));
    }
}
