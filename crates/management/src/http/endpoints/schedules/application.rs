//! Sets all schedules of an application: compares its list with the queues, then writes what has
//! changed, and deletes last.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    extract::{Path, RawQuery, Request},
    http::StatusCode,
};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use serde::Deserialize;
use tanda_api::schedule::{self as api, ScheduleListResult};
use tanda_model::{
    VhostInfo,
    manage::schedules::{ScheduleAction, ScheduleError, ScheduleReport},
};
use tanda_runtime::client::LocalClient;
use tokio::sync::OwnedSemaphorePermit;

use super::{Target, may_change, may_read};
use crate::blocking;
use crate::definitions::{
    contents::{scheduled_queues, visit_schedules},
    schedule_list::{ListEntry, ScheduleList},
};
use crate::http::auth::{AuthContext, scope::Scope};
use crate::http::buffered_body::BufferedBody;
use crate::http::protocol::{Answer, Json, Problem, bad, no_query};
use crate::http::queries::vhosts;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState, concurrency::SCHEDULE_LIST_REQUESTS_MAX};
use crate::schedule_replacement::owner;

const BODY_BYTES_MAX: usize = 16 << 20;
const ACTION: &str = "SetSchedules";

pub(super) fn routes(routes: &mut Routes) {
    for prefix in ["/api/tanda", "/api/tanda/vhosts/{vhost}"] {
        let path = format!("{prefix}/applications/{{name}}/schedules");
        routes
            .put(&path, "Set all schedules of an application", set)
            .body::<api::ScheduleList>();
    }
}

#[derive(Deserialize)]
struct ApplicationPath {
    vhost: Option<String>,
    name: String,
}

async fn set(
    state: Api,
    auth: AuthContext,
    Path(ApplicationPath { vhost, name }): Path<ApplicationPath>,
    query: RawQuery,
    request: Request,
) -> Answer<ScheduleListResult> {
    let vhost = vhost.unwrap_or_else(|| auth.default_vhost().to_owned());
    auth.check(auth.principal.can_see_vhost(&vhost), ACTION, &vhost)?;
    no_query(query)?;
    // The body's reservation also covers the parsed list, so it lasts until the response.
    let body = BufferedBody::read(request, &state, BODY_BYTES_MAX).await?;
    let bytes = body.clone();
    let scope = Scope::new(auth.clone(), ACTION, &vhost, &name);
    let (list, scope) = blocking::run(move || (parse(name, &bytes, &scope), scope)).await?;
    let list = list?;
    let update = Update {
        state: &state,
        client: state.client.bulk(),
        scope,
        auth,
        vhost: vhosts::find(&state, &vhost).await?,
        list: &list,
    };
    let plan = update.plan().await?;
    if !list.is_dry_run {
        update.apply(&plan).await?;
    }
    Ok(Json(ScheduleListResult {
        deleted: plan.obsolete.into_iter().map(|it| it.0).collect(),
        warnings: list.warnings,
    }))
}

/// Stops at the first queue that the client may not use.
fn parse(application: String, body: &[u8], scope: &Scope) -> Result<ScheduleList, Problem> {
    let mut is_forbidden = false;
    let permit = |queue: &str| {
        let permitted = may_read(scope, queue).and_then(|()| may_change(scope, queue));
        permitted.inspect_err(|_| is_forbidden = true)
    };
    ScheduleList::parse(application, body, permit).map_err(|text| match is_forbidden {
        true => scope.forbidden(text),
        false => bad(text),
    })
}

struct Update<'a> {
    state: &'a ApiState,
    client: LocalClient,
    auth: AuthContext,
    scope: Scope,
    vhost: VhostInfo,
    list: &'a ScheduleList,
}

/// How the queues differ from the list.
#[derive(Default)]
struct Plan {
    /// The names of the entries that need no write.
    unchanged: BTreeSet<String>,
    /// The name and the queue of each schedule that has left the list.
    obsolete: BTreeSet<(String, Arc<str>)>,
}

impl Update<'_> {
    /// Checks the conflicts and the permission to delete, and changes nothing.
    async fn plan(&self) -> Result<Plan, Problem> {
        let entries = self.list.entries.values();
        let listed: BTreeSet<&str> = entries.map(|it| it.queue.as_str()).collect();
        // An earlier list may have named any queue.
        let vhosts = std::slice::from_ref(&self.vhost);
        let scheduled = scheduled_queues(&self.client, vhosts).await?;
        let mut queues: BTreeSet<Arc<str>> = scheduled.into_iter().map(|it| it.1).collect();
        queues.retain(|it| may_read(&self.scope, it).is_ok());
        queues.extend(listed.iter().copied().map(Arc::from));
        let comparisons = stream::iter(queues).map(|queue| self.compare(queue));
        let mut comparisons = comparisons
            .buffer_unordered(SCHEDULE_LIST_REQUESTS_MAX)
            .boxed();
        let (mut plan, mut missing) = (Plan::default(), None);
        while let Some((queue, part)) = comparisons.try_next().await? {
            if let Some(part) = part {
                plan.unchanged.extend(part.unchanged);
                plan.obsolete.extend(part.obsolete);
            } else if listed.contains(&*queue) && !self.list.is_dry_run {
                missing = Some(Problem::queue_not_found(&queue));
            }
        }
        missing.map_or(Ok(plan), Err)
    }

    /// Returns the queue with its part of the plan, which is `None` if it does not exist.
    async fn compare(&self, queue: Arc<str>) -> Result<(Arc<str>, Option<Plan>), Problem> {
        let _permit = self.permit().await?;
        let mut plan = Plan::default();
        let visit = |old: ScheduleReport| {
            let entry = self.list.entries.get(&old.name);
            match entry.filter(|it| it.queue == *queue) {
                Some(new) if *new.schedule.spec == old.spec => {
                    plan.unchanged.insert(old.name);
                }
                Some(new) => self.check_conflict(&old, new)?,
                None if owner(&old.spec).application == self.list.application => {
                    plan.obsolete.insert((old.name, Arc::clone(&queue)));
                }
                None => {}
            }
            Ok::<_, Problem>(())
        };
        let exists = visit_schedules(&self.client, self.vhost.id, &queue, visit).await?;
        if !plan.obsolete.is_empty() {
            may_change(&self.scope, &queue).map_err(|text| self.scope.forbidden(text))?;
        }
        Ok((queue, exists.then_some(plan)))
    }

    fn check_conflict(&self, old: &ScheduleReport, new: &ListEntry) -> Result<(), Problem> {
        let (name, queue) = (&old.name, &new.queue);
        let (old, former_jobs) = (owner(&old.spec), new.schedule.replacement.former_jobs());
        let conflict = if !old.application.is_empty() && old.application != self.list.application {
            format!("belongs to the application {:?}", old.application)
        } else if !owner(&new.schedule.spec).may_replace(&old, former_jobs) {
            format!("sends {old}, and its entry has another job name or tenant")
        } else {
            return Ok(());
        };
        Err(Problem::new(
            StatusCode::CONFLICT,
            "schedule_taken",
            format!("the schedule {name:?} of the queue {queue:?} {conflict}"),
            "use another name, or delete that schedule. No schedule was changed",
        ))
    }

    /// Concurrent writes share their syncs.
    async fn apply(&self, plan: &Plan) -> Result<(), Problem> {
        let mut changed = Vec::from_iter(&self.list.entries);
        changed.retain(|it| !plan.unchanged.contains(it.0));
        stream::iter(changed.into_iter().map(Ok))
            .try_for_each_concurrent(SCHEDULE_LIST_REQUESTS_MAX, |(name, entry)| {
                self.write(name, entry)
            })
            .boxed()
            .await?;
        stream::iter(plan.obsolete.iter().map(Ok))
            .try_for_each_concurrent(SCHEDULE_LIST_REQUESTS_MAX, |(name, queue)| {
                self.delete(name, queue)
            })
            .boxed()
            .await
    }

    async fn write(&self, name: &str, entry: &ListEntry) -> Result<(), Problem> {
        let _permit = self.permit().await?;
        let target = self.target("SetSchedule", &entry.queue, name);
        let stored = target
            .store(self.client.clone(), entry.schedule.clone())
            .await;
        stored
            .map(drop)
            .map_err(|it| it.about(&format!("the schedule {name:?}")))
    }

    async fn delete(&self, name: &str, queue: &str) -> Result<(), Problem> {
        let _permit = self.permit().await?;
        let target = self.target("DeleteSchedule", queue, name);
        let delete = async {
            match self
                .client
                .ask(target.action(ScheduleAction::Delete))
                .await?
            {
                Ok(_) | Err(ScheduleError::NotFound | ScheduleError::QueueNotFound) => Ok(()),
                Err(error) => Err(target.problem(error)),
            }
        };
        target.audited(delete).await
    }

    fn target(&self, action: &'static str, queue: &str, name: &str) -> Target<'_> {
        Target {
            state: self.state,
            scope: Scope::new(self.auth.clone(), action, &self.vhost.name, queue),
            vhost: self.vhost.id,
            queue: queue.to_owned(),
            name: name.to_owned(),
        }
    }

    async fn permit(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let permit = self.state.schedule_list_requests.acquire(self.vhost.id);
        permit.await.ok_or_else(Problem::stopped)
    }
}
