//! `.../queues/{name}/removals`: tasks that discard the messages that match a filter.

use axum::{body::Bytes, extract::RawQuery};
use serde_json::Value;
use tanda_api::{
    redrive::{Job as Task, Skipped},
    removal::{Removal, RemovalList, StartRemoval},
};
use tanda_model::{
    AdminCall, Ordering, QueueNotFound,
    manage::{
        browse::{BrowseError, Filter, MessageState},
        messages::{ForcedStep, ForgettingStep, RemovalProgress, RemovalStep},
        settings::ShowSettings,
    },
    settings::Setting,
};

use super::{
    QueuePath, ReadableQueue, filter,
    tasks::{self, Plan, Started, Steps, Window},
};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::peers::Missing;
use crate::http::principal::Principal;
use crate::http::protocol::{Json, Problem, bad, no_query, object};
use crate::http::queries::require_held_keys;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState, task_kind::TaskKind};

const HELD: &str = "a script or another request holds them; try again later";
const IN_FLIGHT_OR_HELD: &str = "a consumer, script or another request holds them; try again \
                                 later, or use force for those in flight";

pub(super) fn routes(routes: &mut Routes, queue: &str) {
    let all = format!("{queue}/removals");
    let one = format!("{all}/{{id}}");
    routes
        .post(&all, "Start a removal of jobs", start)
        .body::<StartRemoval>();
    routes.get(&all, "List removals", list);
    routes.get(&one, "Show a removal", tasks::show::<RemovalSteps>);
    routes.delete(&one, "Cancel a removal", tasks::cancel::<RemovalSteps>);
}

async fn start(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: RawQuery,
    body: BufferedBody,
) -> Started<Removal> {
    let queue = ReadableQueue::open(&state, &auth, path, "removal").await?;
    no_query(query)?;
    let start: StartRemoval = tasks::read(TaskKind::Removal, &body)?;
    require_held_keys(&state, (queue.vhost, &queue.name), start.forget_key).await?;
    let only = filter::id(&start.filter)?;
    let filter = filter::read(start.filter)?;
    check_selective(&body, &filter)?;
    if start.force {
        check_force(&filter)?;
    }
    check_ordering(&state, &queue, &filter).await?;
    let mut plan = Plan {
        only,
        fairness_key: filter.fairness_key.clone(),
        audit_object: audit_object(&queue, start.count, &filter),
        steps: RemovalSteps {
            filter,
            dry_run: start.dry_run,
            in_use_message: if start.force { HELD } else { IN_FLIGHT_OR_HELD },
            in_use: 0,
            unreadable: 0,
        },
        count: start.count,
        before: start.before,
        rate: start.rate,
        dry_run: start.dry_run,
    };
    let forgets_keys = start.forget_key;
    if forgets_keys {
        plan.audit_object.push_str(", forget keys");
    }
    if start.force {
        plan.audit_object.push_str(", force");
        let wrap = move |step| ForcedStep { step, forgets_keys };
        let plan = plan.map(|steps| WrappedSteps { steps, wrap });
        plan.start(state.0, auth, queue).await
    } else if forgets_keys {
        let wrap = |step| ForgettingStep { step };
        let plan = plan.map(|steps| WrappedSteps { steps, wrap });
        plan.start(state.0, auth, queue).await
    } else {
        plan.start(state.0, auth, queue).await
    }
}

fn check_force(filter: &Filter) -> Result<(), Problem> {
    if filter.state == Some(MessageState::Leased) {
        return Err(bad(format!(
            "force cannot select by the state {}, because removing a job in flight can give \
             the next one that state too; omit the state, or cancel single jobs",
            filter::api_state(MessageState::Leased)
        )));
    }
    Ok(())
}

/// A client's unset variable must not widen a removal.
fn check_selective(body: &Bytes, filter: &Filter) -> Result<(), Problem> {
    let body: Value = object(body)?;
    let fields = body.get("filter").and_then(Value::as_object);
    if let Some((name, _)) = fields
        .into_iter()
        .flatten()
        .find(|(_, value)| value.is_null())
    {
        return Err(bad(format!(
            "the filter's {name} is null; give it a value, or omit it"
        )));
    }
    if *filter == Filter::default() && !fields.is_some_and(|it| it.contains_key("id")) {
        return Err(bad(
            "the filter is empty; set state, fairness_key, header, contains, reason, error, \
             origin, dead_letters or id",
        ));
    }
    if filter.contains.as_deref() == Some("") {
        return Err(bad(
            "contains is empty, so it matches every job; give it a text",
        ));
    }
    Ok(())
}

/// Refuses the states of the heads of ordering groups. A queue's ordering changes only while the
/// queue is empty, so one check covers the whole task.
async fn check_ordering(
    state: &ApiState,
    queue: &ReadableQueue,
    filter: &Filter,
) -> Result<(), Problem> {
    let Some(wanted @ (MessageState::Ready | MessageState::Delayed | MessageState::Throttled)) =
        filter.state
    else {
        return Ok(());
    };
    let request = ShowSettings {
        vhost: queue.vhost,
        name: queue.name.clone(),
    };
    let report = state.client.ask(request).await?;
    let report = report.map_err(|QueueNotFound| queue.not_found())?;
    let is_pending = report
        .policy
        .pending
        .iter()
        .any(|it| it == Setting::OrderingKey.name());
    if report.definition.ordering == Ordering::None && !is_pending {
        return Ok(());
    }
    // A dead-letter queue keeps its parent's ordering keys, but delivers without ordering.
    if queue.details(state).await?.parent.is_some() {
        return Ok(());
    }
    Err(bad(format!(
        "the queue {:?} is ordered, so removing a {} job can give the next one that state \
         too; omit the state, and select by tenant or header",
        queue.name,
        filter::api_state(wanted)
    )))
}

/// Omits the values of headers, the error and the payload's text, which may be secrets.
fn audit_object(queue: &ReadableQueue, count: Option<u64>, filter: &Filter) -> String {
    let mut parts = vec![queue.audit_name()];
    parts.extend(count.map(|it| format!("count {it}")));
    parts.extend(
        filter
            .state
            .map(|it| format!("state {}", filter::api_state(it))),
    );
    parts.extend(filter.contains.as_ref().map(|_| "payload text".to_owned()));
    let (reason, error) = filter.reason_and_error();
    parts.extend(reason.map(|it| format!("reason {it}")));
    parts.extend(error.map(|_| "error text".to_owned()));
    parts.extend(
        filter
            .headers
            .iter()
            .map(|(name, _)| format!("header {name}")),
    );
    parts.extend(
        filter
            .fairness_key
            .as_ref()
            .map(|it| format!("fairness key {it}")),
    );
    parts.join(", ")
}

async fn list(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
) -> Result<(Missing, Json<RemovalList>), Problem> {
    let (tasks, missing) = tasks::list(TaskKind::Removal, &state, &auth, path).await?;
    let list = RemovalList {
        removals: tasks.into_iter().map(Removal::from).collect(),
        missing_nodes: missing.nodes(),
    };
    Ok((missing, Json(list)))
}

struct RemovalSteps {
    filter: Filter,
    dry_run: bool,
    in_use_message: &'static str,
    in_use: u64,
    unreadable: u64,
}

impl Steps for RemovalSteps {
    const KIND: TaskKind = TaskKind::Removal;
    type Response = Removal;
    type Request = RemovalStep;
    type Progress = RemovalProgress;

    fn request(&self, window: Window, _: &Principal) -> RemovalStep {
        RemovalStep {
            queue: window.queue,
            positions: window.positions,
            filter: self.filter.clone(),
            count: window.count,
            dry_run: self.dry_run,
        }
    }

    fn add(
        &mut self,
        step: RemovalProgress,
        _: &Principal,
        task: &mut Task,
    ) -> Result<u64, BrowseError> {
        const UNREADABLE: &str = "the broker cannot read them from the disk; see `tanda health`";
        self.in_use += step.in_use;
        self.unreadable += step.unreadable;
        task.examined += step.examined;
        task.moved += step.removed;
        task.skipped = self.in_use + self.unreadable;
        task.matched = task.moved + task.skipped;
        let reasons = [
            ("in_use", self.in_use, self.in_use_message),
            ("unreadable", self.unreadable, UNREADABLE),
        ];
        let reasons = reasons.map(|(reason, count, message)| Skipped {
            reason: reason.to_owned(),
            queue: None,
            count,
            message: message.to_owned(),
        });
        task.skipped_reasons = reasons.into_iter().filter(|it| it.count > 0).collect();
        Ok(step.next)
    }
}

/// A removal with options. Each option has its own request, so that no leader can ignore it.
struct WrappedSteps<F> {
    steps: RemovalSteps,
    wrap: F,
}

impl<F, R> Steps for WrappedSteps<F>
where
    F: Fn(RemovalStep) -> R + Send + 'static,
    R: AdminCall<Reply = Result<RemovalProgress, BrowseError>> + Send,
{
    const KIND: TaskKind = TaskKind::Removal;
    type Response = Removal;
    type Request = R;
    type Progress = RemovalProgress;

    fn request(&self, window: Window, principal: &Principal) -> R {
        (self.wrap)(self.steps.request(window, principal))
    }

    fn add(
        &mut self,
        step: RemovalProgress,
        principal: &Principal,
        task: &mut Task,
    ) -> Result<u64, BrowseError> {
        self.steps.add(step, principal, task)
    }
}
