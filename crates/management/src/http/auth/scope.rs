//! A request within one virtual host: its permission checks and audit entries.

use std::sync::Arc;

use axum::http::StatusCode;
use serde::Deserialize;
use tanda_api::event::Event;
use tanda_model::{
    Caller, Grant, Millis, Permission as Granted, Subject, TopologyError, VhostId,
    manage::{monitor::SampleQueue, settings::ShowCreator},
};
use tanda_runtime::login::users::KeyIdentity;
use tanda_session::{
    Permits,
    amqp::{MessageRefused, SingleMessage},
    login::{Identity, Permission, TopicAccess},
};
use tanda_wire::amqp::{Properties, ShortStr};

use super::AuthContext;
use crate::http::principal::Principal;
use crate::http::protocol::{Problem, refused};
use crate::http::queries::vhosts;
use crate::http::state::ApiState;

/// The default exchange's name in paths and permissions.
const DEFAULT_EXCHANGE: &str = "amq.default";

/// One action on one object.
pub(crate) struct Scope {
    auth: AuthContext,
    identity: HttpIdentity,
    publisher: HttpIdentity,
    vhost: String,
    action: &'static str,
    /// The object's name in the audit log.
    object: String,
}

impl Scope {
    pub(crate) fn new(auth: AuthContext, action: &'static str, vhost: &str, object: &str) -> Self {
        let object = audit_name(vhost, object);
        Self {
            identity: HttpIdentity::new(&auth),
            publisher: HttpIdentity::publisher(&auth, vhost),
            auth,
            vhost: vhost.to_owned(),
            action,
            object,
        }
    }

    /// Lets the audit record carry an event of a queue.
    pub(crate) fn changing(self, queue: &str, event: Event) -> Self {
        let auth = self.auth.changing(event.of_queue(&self.vhost, queue));
        Self { auth, ..self }
    }

    pub(crate) fn permits(&self) -> Permits<'_> {
        Permits {
            identity: &self.identity,
            vhost: &self.vhost,
        }
    }

    /// The permits for the caller's own messages. A dead-letter route needs [`Self::permits`].
    pub(crate) fn publish_permits(&self) -> Permits<'_> {
        Permits {
            identity: &self.publisher,
            vhost: &self.vhost,
        }
    }

    /// Checks a publish to a queue through the default exchange.
    pub(crate) fn may_publish(&self, queue: &str) -> Result<(), String> {
        let message = SingleMessage {
            exchange: ShortStr::clip(""),
            routing_key: ShortStr::clip(queue),
            properties: Properties::default(),
            body: &[],
        };
        match message.into_batch(VhostId::default(), self.publish_permits(), Millis(0)) {
            Ok(_) => Ok(()),
            Err(MessageRefused::Forbidden(text) | MessageRefused::Invalid(text)) => Err(text),
        }
    }

    pub(crate) fn can_see(&self, name: &str) -> bool {
        self.auth.principal.has_any_permission(&self.vhost, name)
    }

    /// Runs a permission check and then finds the virtual host. In this order, a caller without
    /// permission cannot learn what exists.
    pub(crate) async fn open(
        &self,
        state: &ApiState,
        check: impl FnOnce(Permits<'_>) -> Result<(), String>,
    ) -> Result<VhostId, Problem> {
        check(self.permits()).map_err(|text| self.forbidden(text))?;
        vhosts::id_of(state, &self.vhost).await
    }

    /// Users share their permissions on server-named queues, so a change of an exclusive queue also
    /// needs the login that declared it, or an administrator.
    pub(crate) async fn require_owner(
        &self,
        state: &ApiState,
        vhost: VhostId,
        queue: &str,
    ) -> Result<(), Problem> {
        let (client, principal) = (&state.client, &self.auth.principal);
        if principal.is_superadmin() {
            return Ok(());
        }
        let name = queue.to_owned();
        let sample = client.ask(SampleQueue { vhost, name }).await?;
        if !sample
            .ok_or_else(|| Problem::queue_not_found(queue))?
            .exclusive
        {
            return Ok(());
        }
        let name = queue.to_owned();
        if let Some(creator) = client.ask(ShowCreator { vhost, name }).await?
            && principal.subject() == Some(creator)
        {
            return Ok(());
        }
        drop(self.auth.check(false, self.action, &self.object));
        Err(Problem::new(
            StatusCode::BAD_REQUEST,
            "queue_exclusive",
            format!("the queue {queue:?} is exclusive to another connection"),
            "use the user or API key that declared it, or ask an administrator",
        ))
    }

    /// Counts one message against the publish rates of the virtual host and the caller.
    pub(crate) fn charge_publish(&self, state: &ApiState) -> Result<(), Problem> {
        let mut subjects = vec![Subject::Vhost(self.vhost.as_str().into())];
        subjects.extend(self.auth.subject());
        let allowance = state.node.quotas().take(&subjects, state.clock.now(), 1);
        (allowance.refusal).map_or(Ok(()), |it| Err(Problem::limited(&it.error.to_string())))
    }

    /// Audits a denial and returns its response.
    pub(crate) fn forbidden(&self, text: String) -> Problem {
        drop(self.auth.check(false, self.action, &self.object));
        let hint = "ask an administrator for that permission";
        Problem::new(StatusCode::FORBIDDEN, "forbidden", text, hint)
    }

    /// Audits the engine's success, or converts its error.
    pub(crate) fn finish<T>(&self, outcome: Result<T, TopologyError>) -> Result<T, Problem> {
        let done = outcome.map_err(topology_problem)?;
        self.audit_success();
        Ok(done)
    }

    pub(crate) fn audit_success(&self) {
        self.auth.audit_success(self.action, &self.object);
    }

    /// See [`AuthContext::audited`]. `details` follows the object's name.
    pub(crate) async fn audited<T>(
        &self,
        details: &str,
        change: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        let object = format!("{}{details}", self.object);
        self.auth.audited(self.action, &object, change).await
    }

    /// Audits what the request has done to another object of the virtual host.
    pub(crate) fn audit_other(&self, action: &str, object: &str) {
        self.auth
            .audit_success(action, &audit_name(&self.vhost, object));
    }
}

pub(crate) fn audit_name(vhost: &str, object: &str) -> String {
    match vhost {
        "/" => object.to_owned(),
        vhost => format!("{vhost}/{object}"),
    }
}

fn topology_problem(error: TopologyError) -> Problem {
    let text = error.text.clone();
    refused(error, || Problem::not_found(text))
}

/// The name of the exchange that a path names.
pub(crate) fn exchange_name(in_path: &str) -> &str {
    if in_path == DEFAULT_EXCHANGE {
        ""
    } else {
        in_path
    }
}

/// An exchange's name in permissions.
pub(crate) const fn permission_name(name: &str) -> &str {
    if name.is_empty() {
        DEFAULT_EXCHANGE
    } else {
        name
    }
}

pub(crate) fn no_exchange(name: &str) -> Problem {
    Problem::not_found(format!("there is no exchange named {name:?}"))
}

/// The status of a successful declaration.
pub(crate) const fn declared(existed: bool) -> StatusCode {
    if existed {
        StatusCode::NO_CONTENT
    } else {
        StatusCode::CREATED
    }
}

/// A principal as AMQP's checks see it. An administrator has every permission on queues and
/// exchanges, but topic permissions and the validation of `user_id` apply to every user.
#[derive(Debug)]
pub(crate) struct HttpIdentity {
    principal: Principal,
    name: String,
    /// Absent while authentication is off.
    credentials: Option<Arc<dyn Identity>>,
    /// If there are any, they replace a token's permission on the default exchange.
    queue_grants: Vec<Grant>,
}

impl HttpIdentity {
    pub(crate) fn new(auth: &AuthContext) -> Self {
        let credentials: Option<Arc<dyn Identity>> = match &auth.principal {
            Principal::Caller(Caller::Anyone, _) => None,
            Principal::Caller(Caller::Key(key), vhost) => {
                Some(Arc::new(KeyIdentity::new(key, Arc::clone(vhost))))
            }
            Principal::User { identity, .. } => Some(Arc::clone(identity)),
        };
        let name = credentials.as_ref().map(|it| it.name());
        Self {
            principal: auth.principal.clone(),
            name: name.or(auth.login.as_deref()).unwrap_or("").to_owned(),
            credentials,
            queue_grants: Vec::new(),
        }
    }

    /// A token without write on the default exchange may publish to the same queues as over Fila.
    fn publisher(auth: &AuthContext, vhost: &str) -> Self {
        let mut publisher = Self::new(auth);
        if let Some(token) = &publisher.credentials
            && auth.principal.is_token()
            && !publisher.may(Permission::Write, vhost, DEFAULT_EXCHANGE)
        {
            publisher.queue_grants = token.grants(vhost);
            (publisher.queue_grants).retain(|it| it.permission == Granted::Produce);
        }
        publisher
    }

    fn uses_queue_grants(&self, exchange: &str) -> bool {
        !self.queue_grants.is_empty() && permission_name(exchange) == DEFAULT_EXCHANGE
    }
}

impl Identity for HttpIdentity {
    fn name(&self) -> &str {
        &self.name
    }

    fn may_impersonate(&self) -> bool {
        let credentials = self.credentials.as_ref();
        credentials.is_some_and(|it| it.may_impersonate())
    }

    fn may_set_scripts(&self) -> bool {
        self.principal.can_set_scripts()
    }

    fn may_open(&self, vhost: &str) -> bool {
        self.principal.can_see_vhost(vhost)
    }

    fn may(&self, permission: Permission, vhost: &str, name: &str) -> bool {
        let granted = match permission {
            Permission::Configure => Granted::Admin,
            Permission::Write => Granted::Produce,
            Permission::Read => Granted::Consume,
        };
        match (&self.principal, &self.credentials) {
            _ if permission == Permission::Write && self.uses_queue_grants(name) => true,
            // A key has its own rule for the default exchange.
            (Principal::Caller(..), Some(key)) => key.may(permission, vhost, name),
            (principal, _) => principal.has_permission(granted, vhost, name),
        }
    }

    fn restricts_keys(&self, vhost: &str, exchange: &str) -> bool {
        let credentials = self.credentials.as_ref();
        self.uses_queue_grants(exchange)
            || credentials.is_some_and(|it| it.restricts_keys(vhost, exchange))
    }

    fn may_use_key(&self, access: TopicAccess<'_>) -> bool {
        if self.uses_queue_grants(access.exchange) {
            return self.queue_grants.iter().any(|it| it.covers(access.key));
        }
        let credentials = self.credentials.as_ref();
        credentials.is_none_or(|it| it.may_use_key(access))
    }
}

#[derive(Deserialize)]
pub(crate) struct QueuePath {
    /// `None` selects the caller's default virtual host.
    vhost: Option<String>,
    name: String,
}

impl QueuePath {
    pub(crate) fn resolve(self, auth: &AuthContext) -> (String, String) {
        (
            self.vhost
                .unwrap_or_else(|| auth.default_vhost().to_owned()),
            self.name,
        )
    }
}
