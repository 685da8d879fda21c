//! Audit events: changes of API keys and queues, and denied access.
//!
//! Sessions return events as values; the driver adds the peer's address and logs them. They never
//! contain secrets.

use std::sync::Arc;

use tanda_model::{ApiKey, CredentialError};

/// Maximum bytes of peer-supplied text in an event.
const OBJECT_BYTES_MAX: usize = 255;

/// An entry for the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEvent {
    /// The acting API key; `None` if authentication is off or the key is unknown.
    pub by: Option<Arc<ApiKey>>,
    /// The acting user, if the actor is not an API key.
    pub user: Option<String>,
    /// The operation, as the protocol names it.
    pub action: String,
    /// The target: a queue name, or a key's id and name. Up to 255 bytes of untrusted text; escape
    /// it.
    pub object: String,
    /// The result.
    pub outcome: AuditOutcome,
    /// What was requested of the queue `object`, and the queue's virtual host.
    pub request: Option<(QueueAction, String)>,
}

/// A change of a queue that a messaging protocol can request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are enough")]
pub enum QueueAction {
    DeleteQueue,
    Purge,
    Redrive,
    UpdateQueue,
}

/// The result of an audited operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditOutcome {
    /// The operation succeeded.
    Done,
    /// The operation was permitted, and has been passed to the queue's leader.
    Requested,
    /// The operation was rejected for this reason.
    Refused(&'static str),
    /// The peer lacks the permission. Peers control how often this occurs, so rate-limit its
    /// logging.
    Forbidden,
    /// The peer's credential is invalid, expired or revoked. Rate-limit this too.
    Denied(CredentialError),
    /// Like `Denied`, with a reason that is not about an API key.
    DeniedBecause(&'static str),
}

impl AuditEvent {
    /// Creates an event, truncating a long `object`.
    #[must_use]
    pub fn new(
        by: Option<&Arc<ApiKey>>,
        action: impl Into<String>,
        object: &str,
        outcome: AuditOutcome,
    ) -> Self {
        let end = object.floor_char_boundary(OBJECT_BYTES_MAX);
        Self {
            by: by.cloned(),
            user: None,
            action: action.into(),
            object: object.get(..end).unwrap_or_default().to_owned(),
            outcome,
            request: None,
        }
    }

    /// Attributes the event to a user.
    #[must_use]
    pub fn by_user(mut self, user: Option<&str>) -> Self {
        self.user = user.map(str::to_owned);
        self
    }

    /// Whether peers can trigger this event at will.
    #[must_use]
    pub const fn is_denial(&self) -> bool {
        match self.outcome {
            AuditOutcome::Done | AuditOutcome::Requested | AuditOutcome::Refused(_) => false,
            AuditOutcome::Forbidden | AuditOutcome::Denied(_) | AuditOutcome::DeniedBecause(_) => {
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_object_is_cut_between_characters() {
        let object = "\u{e9}".repeat(200);
        let event = AuditEvent::new(None, "Enqueue", &object, AuditOutcome::Forbidden);
        assert_eq!(event.object, "\u{e9}".repeat(127));
        assert!(event.is_denial());
    }
}
