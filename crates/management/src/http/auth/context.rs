//! The authenticated caller of a request: its permission checks and audit records.

use std::sync::Arc;

use axum::{
    extract::{FromRequestParts, Request},
    http::{StatusCode, request::Parts},
};
use tanda_api::event::Event;
use tanda_model::{Permission, Subject};
use tanda_runtime::{listen::ClientAddr, login::audit::Attempt};
use tanda_session::audit::{AuditEvent, AuditOutcome};

use crate::http::{
    principal::Principal,
    protocol::{Problem, paths},
    state::ApiState,
};

/// All that a user without a management tag may request.
const UNTAGGED_PATHS: [&str; 4] = [
    paths::HEALTH,
    paths::SESSION,
    tanda_api::upgrade::PATH,
    "/api/whoami",
];

/// An authenticated request. Each handler checks the permissions it needs.
#[derive(Clone, Debug)]
pub(crate) struct AuthContext {
    pub(super) state: Arc<ApiState>,
    pub(super) peer: Option<ClientAddr>,
    pub(crate) principal: Principal,
    /// The user whose password was verified, even if the request has full access without it.
    pub(crate) login: Option<String>,
    /// The event that goes with the next audit record.
    pub(super) change: Option<Box<Event>>,
}

impl<S: Sync> FromRequestParts<S> for AuthContext {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Problem> {
        // `authenticate` inserts it; without it, deny the request.
        parts
            .extensions
            .get::<Self>()
            .cloned()
            .ok_or_else(|| forbidden("this"))
    }
}

impl AuthContext {
    /// The user or API key whose quota applies, even if the request has full access without it.
    pub(crate) fn subject(&self) -> Option<Subject> {
        let user = || Some(Subject::User(self.login.as_deref()?.into()));
        self.principal.subject().or_else(user)
    }

    /// Requires `permission` on a queue.
    pub(crate) fn require_on_queue(
        &self,
        permission: Permission,
        vhost: &str,
        queue: &str,
        action: &str,
    ) -> Result<(), Problem> {
        let may = self.principal.has_permission(permission, vhost, queue);
        self.check(may, action, queue)
    }

    pub(crate) fn require_management(&self, action: &str) -> Result<(), Problem> {
        self.check(self.principal.can_manage(), action, "")
    }

    /// Requires read access to the whole broker.
    pub(crate) fn require_monitoring(&self, action: &str) -> Result<(), Problem> {
        self.check(self.principal.can_monitor(), action, "")
    }

    /// Requires read access to the whole broker, or to all of a bound key's virtual host. The
    /// handler must show such a key nothing else.
    pub(crate) fn require_scoped_monitoring(&self, action: &str) -> Result<(), Problem> {
        self.check(
            self.principal.can_monitor_vhost(self.default_vhost()),
            action,
            "",
        )
    }

    /// The virtual host of a request that names none.
    pub(crate) fn default_vhost(&self) -> &str {
        let bound = self.principal.bound_vhost();
        bound.map_or(&self.state.config.fila_vhost, |it| &it.name)
    }

    pub(crate) fn require_superadmin(&self, action: &str) -> Result<(), Problem> {
        self.check(self.principal.is_superadmin(), action, "")
    }

    /// The same caller, whose audit records carry an event.
    pub(crate) fn changing(&self, event: Event) -> Self {
        Self {
            change: Some(Box::new(event)),
            ..self.clone()
        }
    }

    /// Records an event that depends on the result of an audited change.
    pub(crate) fn record(&self, event: Event) {
        let actor = self.principal.actor();
        self.state.audit.record(Event { actor, ..event });
    }

    /// Writes a successful action to the audit log.
    pub(crate) fn audit_success(&self, action: &str, object: &str) {
        self.note(action, object, AuditOutcome::Done);
    }

    /// Audits an action that other nodes may carry out although the request fails or is dropped.
    pub(crate) fn audit_attempt(&self, action: &str, object: &str) -> Attempt<'_> {
        let outcome = AuditOutcome::Refused("a node did not confirm, and may have acted");
        Attempt {
            audit: &self.state.audit,
            peer: self.peer,
            event: self.event(action, object, outcome),
            change: self.change.as_deref().cloned(),
        }
    }

    /// Runs a change and audits its outcome, even if the client disconnects before the response.
    pub(crate) async fn audited<T>(
        &self,
        action: &str,
        object: &str,
        change: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        let mut attempt = self.audit_attempt(action, object);
        let outcome = change.await;
        attempt.event.outcome = match &outcome {
            Ok(_) => AuditOutcome::Done,
            Err(problem) => AuditOutcome::Refused(problem.code),
        };
        outcome
    }

    /// Whether the credentials still have full access. Checked repeatedly while a response is
    /// streamed.
    pub(crate) fn is_still_superadmin(&self) -> bool {
        let renewed = self.principal.renew(&self.state);
        renewed.is_some_and(|it| it.is_superadmin())
    }

    /// Fails with 403, and audits the denial, unless `may`.
    pub(crate) fn check(&self, may: bool, action: &str, object: &str) -> Result<(), Problem> {
        if may {
            return Ok(());
        }
        self.note(action, object, AuditOutcome::Forbidden);
        Err(forbidden(action))
    }

    pub(super) fn require_tag(&self, request: &Request) -> Result<(), Problem> {
        let path = request.uri().path();
        if self.principal.can_manage() || UNTAGGED_PATHS.contains(&path) {
            return Ok(());
        }
        self.note(
            &format!("HTTP {}", request.method()),
            path,
            AuditOutcome::Forbidden,
        );
        Err(Problem::new(
            StatusCode::FORBIDDEN,
            "forbidden",
            "permission denied (the user has no management tag)",
            "ask an administrator for the tag management, policymaker or monitoring",
        ))
    }

    fn note(&self, action: &str, object: &str, outcome: AuditOutcome) {
        let event = self.event(action, object, outcome);
        let change = self.change.as_deref().cloned();
        self.state.audit.note_change(self.peer, &event, change);
    }

    fn event(&self, action: &str, object: &str, outcome: AuditOutcome) -> AuditEvent {
        let event = AuditEvent::new(self.principal.key(), action, object, outcome);
        event.by_user(self.principal.user_name())
    }
}

fn forbidden(action: &str) -> Problem {
    Problem::new(
        StatusCode::FORBIDDEN,
        "forbidden",
        format!("permission denied ({action})"),
        "a superadmin can grant permissions to keys (tanda key --help), and an administrator \
         to users (tanda user --help)",
    )
}
