//! Authorizes and applies one request that creates or changes a queue.

use axum::http::StatusCode;
use tanda_api::event::{Event, EventKind};
use tanda_api::policy::Loss;
use tanda_model::{
    CreateQueueError, Subject, UpdateQueueError, VhostId, VhostInfo,
    admin::admin_call,
    manage::settings::{ChangeSettings, DefineQueue},
    settings::{Changes, QueueDefinition, QueueType, Setting, SettingValue, Values},
};
use tanda_session::{Permits, login::Permission};
use tanda_wire::amqp::{Table, Value};

use crate::http::auth::{AuthContext, scope::Scope};
use crate::http::protocol::{Problem, bad, changes::change};
use crate::http::state::ApiState;
use crate::{
    admin::Admin,
    definitions::{Refusal, policy::preview},
    settings,
};

/// Together, these name the destination in a dead-letter exchange.
const ROUTE: [Setting; 2] = [Setting::DeadLetterExchange, Setting::DeadLetterRoutingKey];

/// A request about a queue that the client may configure.
pub(super) struct Edit<'a> {
    state: &'a ApiState,
    scope: Scope,
    vhost: VhostId,
    name: &'a str,
    creator: Option<Subject>,
}

impl<'a> Edit<'a> {
    pub(super) async fn begin(
        state: &'a ApiState,
        auth: AuthContext,
        action: &'static str,
        vhost: &str,
        name: &'a str,
    ) -> Result<Self, Problem> {
        let creator = auth.subject();
        let scope = Scope::new(auth, action, vhost, name);
        let vhost = scope
            .open(state, |it| {
                it.authorize(Permission::Configure, "queue", name)
            })
            .await?;
        Ok(Self {
            state,
            scope,
            vhost,
            name,
            creator,
        })
    }

    pub(super) async fn create(self, values: Values) -> Result<(), Problem> {
        self.authorize_changes(&values.clone().into())?;
        let values = stored(&values.into(), &Values::default())?.values();
        if !self.define(self.name, values).await? {
            let name = self.name;
            let (code, message) = match self.definition(name).await? {
                Some(_) => ("queue_exists", format!("the queue {name:?} already exists")),
                None => (
                    "dead_letter_queue_exists",
                    format!("the name of the dead-letter queue of {name:?} is taken"),
                ),
            };
            let hint = "use the existing queue, or choose another name";
            return Err(Problem::new(StatusCode::CONFLICT, code, message, hint));
        }
        self.scope.audit_success();
        Ok(())
    }

    pub(super) async fn change(self, mut changes: Changes) -> Result<(), Problem> {
        let (current, target) = self.prepare(&mut changes).await?;
        let created = match target {
            Some(name) => self
                .ensure_target(&name, &current, &changes)
                .await?
                .then_some(name),
            None => None,
        };
        let event = event_of(&changes, &current);
        let (client, vhost, name) = (&self.state.client, self.vhost, self.name.to_owned());
        let Err(error) = client
            .ask(ChangeSettings {
                vhost,
                name,
                changes,
            })
            .await?
        else {
            match event {
                Some(event) => self.scope.changing(self.name, event).audit_success(),
                None => self.scope.audit_success(),
            }
            return Ok(());
        };
        if let Some(name) = created {
            let remove = admin_call::RemoveQueue {
                vhost,
                name: name.clone(),
                if_unused: true,
                if_empty: true,
            };
            if client.ask(remove).await?.is_ok() {
                self.scope.audit_other("DeleteQueue", &name);
            }
        }
        Err(if error == UpdateQueueError::Storage {
            Problem::storage_full()
        } else {
            refused(error.into())
        })
    }

    pub(super) async fn dry_run(
        self,
        vhost: String,
        mut changes: Changes,
    ) -> Result<Vec<Loss>, Problem> {
        let (current, created_target) = self.prepare(&mut changes).await?;
        let change = preview::SettingsChange {
            queue: self.name,
            changed: self.check(&current, &changes).await?,
            created_target,
        };
        let (client, vhost) = (
            &self.state.client,
            VhostInfo {
                id: self.vhost,
                name: vhost,
            },
        );
        let is_visible = |queue: &str| self.scope.can_see(queue);
        let losses = change.losses(client, &vhost, &is_visible);
        losses.await?.map_err(|error| bad(error.text))
    }

    /// Completes and authorizes the changes. Returns the current settings, and the dead-letter
    /// queue that must exist.
    async fn prepare(
        &self,
        changes: &mut Changes,
    ) -> Result<(QueueDefinition, Option<String>), Problem> {
        let current = self.definition(self.name).await?;
        let current = current.ok_or_else(|| Problem::queue_not_found(self.name))?;
        self.scope
            .require_owner(self.state, self.vhost, self.name)
            .await?;
        *changes = stored(changes, &current.values)?;
        complete_route(changes, &current);
        let target = self.name_dead_letter_queue(changes, &current)?;
        self.authorize_changes(changes)?;
        Ok((current, target))
    }

    /// The settings after valid changes.
    async fn check(
        &self,
        current: &QueueDefinition,
        changes: &Changes,
    ) -> Result<QueueDefinition, Problem> {
        let changed = current
            .changed(changes, &self.state.queue_defaults())
            .map_err(|it| bad(it.problem))?;
        let client = &mut self.state.client.clone();
        settings::check_scripts(client, self.vhost, &changes.values())
            .await?
            .map_err(bad)?;
        Ok(changed)
    }

    /// Only a new queue can get an automatic dead-letter queue. For another, `true` stands for an
    /// ordinary queue of the same name, which this returns.
    fn name_dead_letter_queue(
        &self,
        changes: &mut Changes,
        current: &QueueDefinition,
    ) -> Result<Option<String>, Problem> {
        let wanted = (Setting::DeadLetterQueue, Some(SettingValue::Flag(true)));
        let found = changes.0.iter_mut().find(|it| **it == wanted);
        let Some((setting, value)) = found.filter(|_| !current.is_paired) else {
            return Ok(None);
        };
        let name = format!("{}.dlq", self.name);
        *value = Some(setting.parse(&Value::text(&name)).map_err(bad)?);
        Ok(Some(name))
    }

    /// Creates the dead-letter queue of valid changes; false if it exists.
    async fn ensure_target(
        &self,
        name: &str,
        current: &QueueDefinition,
        changes: &Changes,
    ) -> Result<bool, Problem> {
        if self.definition(name).await?.is_some() {
            return Ok(false);
        }
        self.authorize(|it| it.authorize(Permission::Configure, "queue", name))?;
        self.check(current, changes).await?;
        let mut values = Values::default();
        values.set(Setting::QueueType, Some(QueueType::Classic.name().into()));
        let is_new = self.define(name, values).await?;
        if is_new {
            self.scope.audit_other("CreateQueue", name);
        }
        Ok(is_new)
    }

    /// False if the name is taken.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "`Refusal` describes the others"
    )]
    async fn define(&self, name: &str, values: Values) -> Result<bool, Problem> {
        // Users often may configure `amq.gen-*`, for server-named queues. Fila has no such prefix.
        if name.starts_with("amq.") && matches!(self.creator, Some(Subject::User(_))) {
            return Err(bad(format!(
                "the name {name:?} has the reserved prefix amq.; choose another"
            )));
        }
        let request = DefineQueue {
            vhost: self.vhost,
            name: name.to_owned(),
            values,
            creator: self.creator.clone(),
        };
        let Err(error) = self.state.client.ask(request).await? else {
            return Ok(true);
        };
        match error {
            CreateQueueError::AlreadyExists => Ok(false),
            CreateQueueError::Storage => Err(Problem::storage_full()),
            CreateQueueError::LowMemory { problem } => Err(Problem::insufficient_storage(problem)),
            other => Err(refused(other.into())),
        }
    }

    async fn definition(&self, name: &str) -> Result<Option<QueueDefinition>, Problem> {
        Ok(settings::definition(&mut self.state.client.clone(), self.vhost, name).await?)
    }

    fn authorize_changes(&self, changes: &Changes) -> Result<(), Problem> {
        (self.state.client).check_settings(changes.0.iter().map(|it| it.0))?;
        if changes.0.iter().any(|(setting, _)| setting.is_script()) {
            self.authorize(|it| it.authorize_scripts(self.name))?;
        }
        let arguments = changes.values().to_table("x-");
        let arguments = Table::new(&arguments).map_err(|it| bad(it.to_string()))?;
        if self.state.config.throttles_require_permission {
            self.authorize(|it| it.authorize_throttles(arguments))?;
        }
        self.authorize(|it| it.authorize_dead_letters([self.name], arguments))
    }

    fn authorize(
        &self,
        check: impl FnOnce(Permits<'_>) -> Result<(), String>,
    ) -> Result<(), Problem> {
        check(self.scope.permits()).map_err(|text| self.scope.forbidden(text))
    }
}

/// Adds the unchanged part of a changed route. The route is then authorized and stored as a whole,
/// so that concurrent requests cannot combine into one that neither may use.
fn complete_route(changes: &mut Changes, current: &QueueDefinition) {
    if ROUTE.iter().any(|it| changes.has(*it))
        && let Some(other) = ROUTE.into_iter().find(|it| !changes.has(*it))
    {
        changes.0.push((other, current.values.get(other).cloned()));
    }
}

/// `None` if every setting keeps its value.
fn event_of(changes: &Changes, current: &QueueDefinition) -> Option<Event> {
    let changes = changes.0.iter().filter_map(|(setting, after)| {
        let before = settings::json::value(current.values.get(*setting));
        change(
            setting.name(),
            &before,
            &settings::json::value(after.as_ref()),
        )
    });
    let event = Event {
        changes: changes.collect(),
        ..Event::new(EventKind::Settings, "changed settings")
    };
    (!event.changes.is_empty()).then_some(event)
}

fn refused(refusal: Refusal) -> Problem {
    match refusal {
        Refusal::Missing(text) => Problem::not_found(text),
        Refusal::Invalid(text) => bad(text),
    }
}

fn stored(changes: &Changes, current: &Values) -> Result<Changes, Problem> {
    let stored = changes.stored(current);
    stored.map_err(|it| bad(it.problem))
}
