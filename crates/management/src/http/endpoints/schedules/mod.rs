//! Sets, lists and controls the schedules of a queue.

mod application;

use axum::{
    extract::{Path, RawQuery},
    http::StatusCode,
};
use serde::Deserialize;
use tanda_api::event::{Event, EventKind};
use tanda_api::schedule::{self as api, Schedule, SchedulePage, ScheduleRun};
use tanda_model::{
    AdminCall, Millis, PublishError, VhostId,
    manage::schedules::{
        ListSchedules, OnSchedule, PAGE_SCHEDULES_MAX, RunSchedule, ScheduleAction, ScheduleError,
        ScheduleReport, SetOutcome, SetSchedule,
    },
    schedule::{MissCause, SCHEDULES_MAX, zone_data_version},
};
use tanda_runtime::client::LocalClient;
use tanda_session::login::Permission;

use crate::blocking;
use crate::definitions::schedule::{NewSchedule, to_json};
use crate::explain::schedules::{miss_text, refusal_text};
use crate::http::auth::{AuthContext, scope::Scope};
use crate::http::buffered_body::BufferedBody;
use crate::http::condition::Condition;
use crate::http::protocol::{
    Answer, EmptyAnswer, Json, Problem, Query, bad, long_key, no_query, object,
};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};

const PAGE_SCHEDULES_DEFAULT: u32 = 100;

pub(super) fn routes(routes: &mut Routes) {
    application::routes(routes);
    for queue in [
        "/api/tanda/queues/{name}",
        "/api/tanda/vhosts/{vhost}/queues/{name}",
    ] {
        routes
            .get(
                &format!("{queue}/schedules"),
                "List a queue's schedules",
                list,
            )
            .query(&[
                ("cursor", "The `next_cursor` of the previous page"),
                (
                    "limit",
                    "The most schedules to return; 100 by default, and up to 1,000",
                ),
                ("fairness_key", "Only the schedules of this tenant"),
                (
                    "missed",
                    "If true, only the schedules that have missed an occurrence",
                ),
            ]);
        let path = |rest| format!("{queue}/schedules/{{schedule}}{rest}");
        routes.get(&path(""), "Show a schedule", show);
        routes
            .put(&path(""), "Create or change a schedule", set)
            .conditional()
            .body::<api::ScheduleSpec>();
        routes.delete(&path(""), "Delete a schedule", delete);
        routes.post(&path("/run"), "Store a schedule's job now", run);
        routes.post(&path("/pause"), "Pause a schedule", pause);
        routes.post(&path("/resume"), "Resume a schedule", resume);
    }
}

#[derive(Deserialize)]
struct SchedulePath {
    vhost: Option<String>,
    #[serde(rename = "name")]
    queue: String,
    /// Empty in the path of the list.
    #[serde(default)]
    schedule: String,
}

type Params = Path<SchedulePath>;

async fn list(
    state: Api,
    auth: AuthContext,
    path: Params,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<SchedulePage> {
    let target = Target::open(&state, auth, "ListSchedules", path.0, may_read).await?;
    let query = Query::read(query.0.as_deref())?;
    let limit = query.number("limit")?;
    let limit = limit.map(|it| u32::try_from(it).unwrap_or(PAGE_SCHEDULES_MAX));
    let request = ListSchedules {
        vhost: target.vhost,
        queue: target.queue.clone(),
        after: query.text("cursor").map(str::to_owned),
        fairness_key: long_key::resolve_filter(query.text("fairness_key"), &body)?,
        only_missed: query.is("missed")?,
        limit: limit.unwrap_or(PAGE_SCHEDULES_DEFAULT),
    };
    let (page, now) = (target.ask(request).await?, state.clock.wall_now());
    let page = blocking::run(move || SchedulePage {
        schedules: page.schedules.iter().map(|it| describe(it, now)).collect(),
        next_cursor: page.next,
        total: page.total,
    });
    Ok(Json(page.await?))
}

async fn show(state: Api, auth: AuthContext, path: Params) -> Answer<Schedule> {
    let target = Target::open(&state, auth, "ShowSchedule", path.0, may_read).await?;
    let report = target.ask(target.action(ScheduleAction::Show)).await?;
    let now = state.clock.wall_now();
    Ok(Json(blocking::run(move || describe(&report, now)).await?))
}

async fn set(
    state: Api,
    auth: AuthContext,
    path: Params,
    query: RawQuery,
    condition: Condition,
    body: BufferedBody,
) -> Result<(StatusCode, Json<Schedule>), Problem> {
    let target = Target::open(&state, auth, "SetSchedule", path.0, may_change).await?;
    no_query(query)?;
    let name = target.name.clone();
    let new = blocking::run(move || NewSchedule::parse(&name, object(&body)?).map_err(bad));
    let new = new.await??;
    let exists = async {
        Ok(state
            .client
            .ask(target.action(ScheduleAction::Show))
            .await?
            .is_ok())
    };
    let _guard = condition
        .check(format!("the schedule {:?}", target.name), exists)
        .await?;
    let (outcome, report) = target.store(state.client.clone(), new).await?;
    let status = match outcome {
        SetOutcome::Created => StatusCode::CREATED,
        SetOutcome::Changed | SetOutcome::Unchanged => StatusCode::OK,
    };
    let now = state.clock.wall_now();
    Ok((
        status,
        Json(blocking::run(move || describe(&report, now)).await?),
    ))
}

async fn run(state: Api, auth: AuthContext, path: Params, query: RawQuery) -> Answer<ScheduleRun> {
    let target = Target::open(&state, auth, "RunSchedule", path.0, may_change).await?;
    no_query(query)?;
    target.scope.charge_publish(&state)?;
    let request = RunSchedule {
        vhost: target.vhost,
        queue: target.queue.clone(),
        name: target.name.clone(),
    };
    let ran = target.change(request).await?;
    Ok(Json(ScheduleRun {
        id: ran.id.to_string(),
        duplicate: ran.is_duplicate,
    }))
}

async fn delete(state: Api, auth: AuthContext, path: Params, query: RawQuery) -> EmptyAnswer {
    let target = Target::open(&state, auth, "DeleteSchedule", path.0, may_change).await?;
    target.act(ScheduleAction::Delete, query).await
}

async fn pause(state: Api, auth: AuthContext, path: Params, query: RawQuery) -> EmptyAnswer {
    let target = Target::open(&state, auth, "PauseSchedule", path.0, may_change).await?;
    let target = target.changing(EventKind::SchedulePause, "paused");
    target.act(ScheduleAction::Pause, query).await
}

async fn resume(state: Api, auth: AuthContext, path: Params, query: RawQuery) -> EmptyAnswer {
    let target = Target::open(&state, auth, "ResumeSchedule", path.0, may_change).await?;
    let target = target.changing(EventKind::ScheduleResume, "resumed");
    target.act(ScheduleAction::Resume, query).await
}

/// A schedule has a payload, which the `monitoring` tag alone must not reveal.
fn may_read(scope: &Scope, queue: &str) -> Result<(), String> {
    scope.permits().authorize(Permission::Read, "queue", queue)
}

fn may_change(scope: &Scope, queue: &str) -> Result<(), String> {
    scope
        .permits()
        .authorize(Permission::Configure, "queue", queue)?;
    scope.may_publish(queue)
}

/// A queue or schedule that the client may access.
struct Target<'a> {
    state: &'a ApiState,
    scope: Scope,
    vhost: VhostId,
    queue: String,
    name: String,
}

impl<'a> Target<'a> {
    async fn open(
        state: &'a ApiState,
        auth: AuthContext,
        action: &'static str,
        path: SchedulePath,
        check: fn(&Scope, &str) -> Result<(), String>,
    ) -> Result<Self, Problem> {
        let vhost = path
            .vhost
            .unwrap_or_else(|| auth.default_vhost().to_owned());
        let scope = Scope::new(auth, action, &vhost, &path.queue);
        let vhost = scope.open(state, |_| check(&scope, &path.queue)).await?;
        Ok(Self {
            state,
            scope,
            vhost,
            queue: path.queue,
            name: path.schedule,
        })
    }

    fn changing(self, kind: EventKind, verb: &str) -> Self {
        let event = Event::new(kind, format!("{verb} the schedule {:?}", self.name));
        let scope = self.scope.changing(&self.queue, event);
        Self { scope, ..self }
    }

    fn action(&self, action: ScheduleAction) -> OnSchedule {
        OnSchedule {
            vhost: self.vhost,
            queue: self.queue.clone(),
            name: self.name.clone(),
            action,
        }
    }

    async fn store(
        &self,
        mut client: LocalClient,
        new: NewSchedule,
    ) -> Result<(SetOutcome, Box<ScheduleReport>), Problem> {
        let request = SetSchedule {
            vhost: self.vhost,
            queue: self.queue.clone(),
            name: self.name.clone(),
            spec: new.spec,
            starts_paused: new.starts_paused,
        };
        let set = async {
            let outcome = new.replacement.set(&mut client, request).await?;
            outcome.map_err(|error| self.problem(error))
        };
        self.audited(set).await
    }

    /// The response has no body, because the client may lack the permission to read the schedule.
    async fn act(&self, action: ScheduleAction, query: RawQuery) -> EmptyAnswer {
        no_query(query)?;
        self.change(self.action(action)).await?;
        Ok(StatusCode::NO_CONTENT)
    }

    async fn change<T>(
        &self,
        request: impl AdminCall<Reply = Result<T, ScheduleError>>,
    ) -> Result<T, Problem> {
        self.audited(self.ask(request)).await
    }

    async fn audited<T>(
        &self,
        change: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        let details = format!(", schedule {}", self.name);
        self.scope.audited(&details, change).await
    }

    async fn ask<T>(
        &self,
        request: impl AdminCall<Reply = Result<T, ScheduleError>>,
    ) -> Result<T, Problem> {
        let outcome = self.state.client.ask(request).await?;
        outcome.map_err(|error| self.problem(error))
    }

    fn problem(&self, error: ScheduleError) -> Problem {
        let Self { queue, name, .. } = self;
        match error {
            ScheduleError::QueueNotFound => Problem::queue_not_found(queue),
            ScheduleError::NotFound => Problem::new(
                StatusCode::NOT_FOUND,
                "schedule_not_found",
                format!("the queue {queue:?} has no schedule named {name:?}"),
                "`tanda schedule list` shows a queue's schedules",
            ),
            // No engine returns this.
            ScheduleError::NeedsFinalize => Problem::stopped(),
            ScheduleError::TooMany => Problem::new(
                StatusCode::TOO_MANY_REQUESTS,
                "too_many_schedules",
                format!("the queue {queue:?} has {SCHEDULES_MAX} schedules, which is the limit"),
                "delete a schedule, or use another queue",
            ),
            ScheduleError::Taken(owner) => Problem::new(
                StatusCode::CONFLICT,
                "schedule_taken",
                format!("the schedule {name:?} of the queue {queue:?} sends {owner}"),
                "give each tenant's and job's schedule its own name, or replace this one with \
                 `tanda schedule set --replace` or the field \"replace\"",
            ),
            ScheduleError::Invalid(text) => bad(text),
            ScheduleError::NoRoom(text) => Problem::insufficient_storage(text),
            ScheduleError::Refused(refusal) if refusal.error == PublishError::Storage => {
                Problem::storage_full()
            }
            ScheduleError::Refused(refusal)
                if matches!(
                    refusal.error,
                    PublishError::Limited(_) | PublishError::Overloaded | PublishError::QueueFull
                ) =>
            {
                Problem::limited(refusal_text(&refusal))
            }
            ScheduleError::Refused(refusal) => Problem::new(
                StatusCode::BAD_REQUEST,
                "bad_request",
                refusal_text(&refusal),
                "change the schedule's job, or the queue's settings",
            ),
        }
    }
}

/// Searches the calendar, so this needs a thread that may block.
fn describe(report: &ScheduleReport, now: Millis) -> Schedule {
    let spec = to_json(report);
    let progress = report.progress;
    let passed = Millis(progress.next.0.saturating_sub(1)).max(progress.cursor);
    let times = report.spec.times_after(&report.name, now.max(passed));
    let count = if progress.is_paused { 0 } else { 3 };
    Schedule {
        name: report.name.clone(),
        spec,
        next_times: times.take(count).map(|it| it.0).collect(),
        last_time: progress.last.map(|it| it.0),
        missed: progress.miss.map(|it| api::ScheduleMiss {
            time: it.at.0,
            cause: match it.cause {
                MissCause::Late => api::MissCause::Late,
                MissCause::Refused => api::MissCause::Refused,
                MissCause::ClockReset => api::MissCause::ClockReset,
                MissCause::Duplicate => api::MissCause::Duplicate,
            },
            error: miss_text(report, it.cause),
        }),
        zone_data_version: zone_data_version().to_owned(),
        warnings: report.spec.rule.warnings(),
    }
}
