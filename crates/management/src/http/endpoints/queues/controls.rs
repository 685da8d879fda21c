//! Pauses queues and fairness keys, and sets the limits and weights of single keys.

use std::collections::BTreeMap;
use tanda_text::durations;

use axum::{
    body::Bytes,
    extract::{Path, RawQuery},
    http::StatusCode,
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tanda_api::event::{Event, EventKind};
use tanda_api::{
    Field, controls as api,
    controls::{Controls, KeyControls, LimitRequest, PauseRequest, ResumeRequest},
};
use tanda_model::{
    VhostId,
    manage::controls::{ControlChange, ControlSummary, SetControl},
};
use tanda_session::login::Permission;

use crate::http::auth::{
    AuthContext,
    scope::{QueuePath, Scope},
};
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::changes::change;
use crate::http::protocol::{
    Answer, Json, Problem, Query, bad, long_key, no_query, object, refused, text,
};
use crate::http::queries::{
    controls::{describe_pause, report_with_key},
    vhosts, work,
};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::{collections::CollectTree, explain::cooldowns};

pub(crate) fn routes(routes: &mut Routes) {
    let path = |verb| format!("/api/queues/{{vhost}}/{{name}}/{verb}");
    routes
        .put(&path("pause"), "Pause a queue or a tenant", pause)
        .native()
        .body::<PauseRequest>();
    routes
        .put(&path("resume"), "Resume a queue or a tenant", resume)
        .native()
        .body::<ResumeRequest>();
    routes
        .put(&path("limit"), "Set a tenant's limit and weight", limit)
        .native()
        .body::<LimitRequest>();
    for path in [
        "/api/tanda/queues/{name}/controls",
        "/api/tanda/vhosts/{vhost}/queues/{name}/controls",
    ] {
        routes
            .get(path, "Show a queue's pauses, cooldowns and limits", show)
            .query(&[("fairness_key", "Also lists this tenant")]);
    }
}

/// `None` if nothing is paused or held.
pub(super) fn summary_json(summary: ControlSummary) -> Option<api::ControlSummary> {
    (summary.is_paused || summary.paused_keys > 0 || summary.held > 0).then_some(
        api::ControlSummary {
            paused: summary.is_paused,
            paused_fairness_keys: summary.paused_keys,
            messages_held: summary.held,
        },
    )
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<Controls> {
    let (vhost, name) = path.resolve(&auth);
    auth.check(auth.principal.can_inspect(&vhost, &name), "inspect", &name)?;
    let id = vhosts::id_of(&state, &vhost).await?;
    let query = Query::read(query.0.as_deref())?;
    let key = long_key::resolve_filter(query.text("fairness_key"), &body)?;
    let key = key.as_deref();
    let report = report_with_key(&state, id, &name, key).await?;
    let work = work::report(&state, id, &name, key).await?;
    let now = state.clock.wall_now();
    let pause = |it| describe_pause(it, now);
    let keys = report.keys.into_iter().map(|it| KeyControls {
        key: it.key,
        cooldown: None,
        pause: it.pause.map(pause),
        limit: it.limit,
        weight: it.weight,
        max_in_flight: it.max_in_flight,
        in_flight: it.in_flight,
        waiting: it.waiting,
    });
    let mut keys: BTreeMap<_, _> = keys.map(|it| (it.key.clone(), it)).collect_tree();
    let may_read = (auth.principal).has_permission(tanda_model::Permission::Consume, &vhost, &name);
    for it in work.cooldowns {
        let mut cooldown = cooldowns::to_json(&it);
        cooldown.error.take_if(|_| !may_read);
        let unlisted = KeyControls {
            key: it.key.clone(),
            max_in_flight: report.max_key_in_flight,
            waiting: it.messages,
            ..KeyControls::default()
        };
        keys.entry(it.key).or_insert(unlisted).cooldown = Some(cooldown);
    }
    Ok(Json(Controls {
        vhost,
        pause: report.pause.map(pause),
        max_in_flight: report.max_in_flight,
        max_in_flight_per_key: report.max_key_in_flight,
        messages_held: report.held,
        fairness_keys: keys.into_values().collect(),
    }))
}

async fn pause(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
    query: RawQuery,
    body: BufferedBody,
) -> Result<StatusCode, Problem> {
    let edit = ControlEdit::begin(&state, auth, "PauseQueue", path).await?;
    let request: PauseRequest = parse(query, &body)?;
    let ms = optional(request.duration_ms, "duration_ms", "a positive integer")?;
    edit.apply(
        request.fairness_key,
        vec![ControlChange::Pause(ms.flatten())],
    )
    .await
}

async fn resume(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
    query: RawQuery,
    body: BufferedBody,
) -> Result<StatusCode, Problem> {
    let edit = ControlEdit::begin(&state, auth, "ResumeQueue", path).await?;
    let request: ResumeRequest = parse(query, &body)?;
    edit.apply(request.fairness_key, vec![ControlChange::Resume])
        .await
}

async fn limit(
    state: Api,
    auth: AuthContext,
    Path(path): Path<QueuePath>,
    query: RawQuery,
    body: BufferedBody,
) -> Result<StatusCode, Problem> {
    const EXPECTED: &str = "a positive 32-bit integer, or null to remove it";
    let edit = ControlEdit::begin(&state, auth, "LimitFairnessKey", path).await?;
    let request: LimitRequest = parse(query, &body)?;
    text(&request.fairness_key, "fairness_key")?;
    let limit = optional(request.limit, "limit", EXPECTED)?.map(ControlChange::Limit);
    let weight = optional(request.weight, "weight", EXPECTED)?.map(ControlChange::Weight);
    let changes: Vec<_> = limit.into_iter().chain(weight).collect();
    if changes.is_empty() {
        return Err(bad("the body needs \"limit\", \"weight\" or both"));
    }
    edit.apply(request.fairness_key, changes).await
}

/// Ignores nothing, since a misplaced fairness key would select the whole queue.
fn parse<T: DeserializeOwned>(query: RawQuery, body: &Bytes) -> Result<T, Problem> {
    no_query(query)?;
    serde_json::from_value(Value::Object(object(body)?)).map_err(|it| bad(it.to_string()))
}

fn optional<T>(field: Field<T>, name: &str, expected: &str) -> Result<Option<T>, Problem> {
    match field {
        Field::Absent => Ok(None),
        Field::Valid(value) => Ok(Some(value)),
        Field::Invalid(_) => Err(bad(format!("{name:?} must be {expected}"))),
    }
}

/// A request about a queue that the client may configure.
struct ControlEdit<'a> {
    state: &'a ApiState,
    scope: Scope,
    vhost: VhostId,
    name: String,
}

impl<'a> ControlEdit<'a> {
    async fn begin(
        state: &'a ApiState,
        auth: AuthContext,
        action: &'static str,
        path: QueuePath,
    ) -> Result<Self, Problem> {
        let (vhost, name) = path.resolve(&auth);
        let scope = Scope::new(auth, action, &vhost, &name);
        let vhost = scope
            .open(state, |it| {
                it.authorize(Permission::Configure, "queue", &name)
            })
            .await?;
        Ok(Self {
            state,
            scope,
            vhost,
            name,
        })
    }

    async fn apply(
        self,
        key: Field<String>,
        changes: Vec<ControlChange>,
    ) -> Result<StatusCode, Problem> {
        let (key, name) = (optional(key, "fairness_key", "a string")?, &self.name);
        self.scope
            .require_owner(self.state, self.vhost, name)
            .await?;
        // The key comes last, because the audit log truncates long text.
        let mut details: String = changes.iter().copied().map(audit_value).collect();
        details.extend(key.as_ref().map(|key| format!(", fairness key {key}")));
        let event = self.event_of(key.as_deref(), &changes).await?;
        let request = SetControl {
            vhost: self.vhost,
            name: name.clone(),
            key,
            changes,
        };
        let change = async {
            let outcome = self.state.client.ask(request).await?;
            outcome.map_err(|error| refused(error, || Problem::queue_not_found(name)))
        };
        let scope = self.scope.changing(name, event);
        scope.audited(&details, change).await?;
        Ok(StatusCode::NO_CONTENT)
    }

    async fn event_of(
        &self,
        key: Option<&str>,
        changes: &[ControlChange],
    ) -> Result<Event, Problem> {
        let mut event = match changes {
            [ControlChange::Pause(None)] => Event::new(EventKind::Pause, "paused deliveries"),
            [ControlChange::Pause(Some(ms))] => {
                let summary = format!("paused deliveries for {}", durations::exact(*ms));
                Event::new(EventKind::Pause, summary)
            }
            [ControlChange::Resume] => Event::new(EventKind::Resume, "resumed deliveries"),
            _ => Event::new(EventKind::Limit, "changed a tenant's limits"),
        };
        if event.kind == EventKind::Limit {
            let report = report_with_key(self.state, self.vhost, &self.name, key).await?;
            let own = report.keys.iter().find(|it| Some(&*it.key) == key);
            event.changes.extend(changes.iter().filter_map(|it| {
                let (name, before, after) = match *it {
                    ControlChange::Limit(after) => ("limit", own.and_then(|it| it.limit), after),
                    ControlChange::Weight(after) => ("weight", own.and_then(|it| it.weight), after),
                    ControlChange::Pause(_) | ControlChange::Resume => return None,
                };
                change(name, &before.into(), &after.into())
            }));
        }
        event.fairness_key = key.map(str::to_owned);
        Ok(event)
    }
}

fn audit_value(change: ControlChange) -> String {
    let text = |it: Option<u32>| it.map_or_else(|| "none".to_owned(), |it| it.to_string());
    match change {
        ControlChange::Pause(None) | ControlChange::Resume => String::new(),
        ControlChange::Pause(Some(ms)) => format!(", for {ms} ms"),
        ControlChange::Limit(limit) => format!(", limit {}", text(limit)),
        ControlChange::Weight(weight) => format!(", weight {}", text(weight)),
    }
}
