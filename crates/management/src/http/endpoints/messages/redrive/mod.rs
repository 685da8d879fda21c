//! `.../queues/{name}/redrives`: tasks that move dead letters back to a queue.

mod tally;

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::RawQuery;
use tanda_api::redrive::{self, Job as Task, List, Start};
use tanda_model::{
    Permission, Reclassify,
    manage::browse::{BrowseError, Filter, Load, RedriveProgress, RedriveStep},
};

use self::tally::Tally;
use super::{
    QueuePath, ReadableQueue, filter,
    tasks::{self, Plan, Started, Steps, Window},
};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::peers::Missing;
use crate::http::principal::Principal;
use crate::http::protocol::{Json, Problem, bad, no_query};
use crate::http::route_table::Routes;
use crate::http::state::{Api, task_kind::TaskKind};

/// Publishers can name any number of destinations.
const CHECKED_DESTINATIONS_MAX: usize = 256;

pub(super) fn routes(routes: &mut Routes, queue: &str) {
    let all = format!("{queue}/redrives");
    let one = format!("{all}/{{id}}");
    routes.post(&all, "Start a redrive", start).body::<Start>();
    routes.get(&all, "List redrives", list);
    routes.get(&one, "Show a redrive", tasks::show::<RedriveSteps>);
    routes.delete(&one, "Cancel a redrive", tasks::cancel::<RedriveSteps>);
}

async fn start(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
    query: RawQuery,
    body: BufferedBody,
) -> Started<Task> {
    let queue = ReadableQueue::open(&state, &auth, path, "redrive").await?;
    // Other parameters have always been ignored, but ignoring this one would move the messages.
    no_query(RawQuery(query.0.filter(|it| it.contains("dry_run"))))?;
    let start: Start = tasks::read(TaskKind::Redrive, &body)?;
    if let Some(to) = &start.to {
        auth.require_on_queue(Permission::Produce, &queue.vhost_name, to, "redrive")?;
    }
    let plan = Plan {
        only: filter::id(&start.filter)?,
        fairness_key: start.filter.fairness_key.clone(),
        steps: RedriveSteps {
            vhost: queue.vhost_name.clone(),
            origin: start.filter.origin.clone(),
            filter: filter::read(start.filter)?,
            to: start.to,
            reclassify: reclassify(start.reclassify)?,
            destinations: BTreeSet::new(),
            dry_run: start.dry_run.then(BTreeMap::new),
            tally: Tally::default(),
        },
        count: start.count,
        before: start.before,
        rate: start.rate,
        dry_run: start.dry_run,
        audit_object: queue.audit_name(),
    };
    plan.start(state.0, auth, queue).await
}

fn reclassify(mode: Option<redrive::Reclassify>) -> Result<Reclassify, Problem> {
    match mode {
        None | Some(redrive::Reclassify::All) => Ok(Reclassify::All),
        Some(redrive::Reclassify::Unclassified) => Ok(Reclassify::Unclassified),
        Some(redrive::Reclassify::None) => Ok(Reclassify::None),
        Some(redrive::Reclassify::Other(other)) => Err(bad(format!(
            "reclassify is {other:?}; use all, unclassified or none"
        ))),
    }
}

async fn list(
    state: Api,
    auth: AuthContext,
    path: QueuePath,
) -> Result<(Missing, Json<List>), Problem> {
    let (redrives, missing) = tasks::list(TaskKind::Redrive, &state, &auth, path).await?;
    let list = List {
        redrives,
        missing_nodes: missing.nodes(),
    };
    Ok((missing, Json(list)))
}

struct RedriveSteps {
    vhost: String,
    origin: Option<String>,
    filter: Filter,
    to: Option<String>,
    reclassify: Reclassify,
    /// Each step states whether the caller may write to these.
    destinations: BTreeSet<String>,
    /// For a dry run, what its steps would have moved.
    dry_run: Option<BTreeMap<String, Load>>,
    tally: Tally,
}

impl Steps for RedriveSteps {
    const KIND: TaskKind = TaskKind::Redrive;
    type Response = Task;
    type Request = RedriveStep;
    type Progress = RedriveProgress;

    fn request(&self, window: Window, principal: &Principal) -> RedriveStep {
        let may_write = |it: &str| principal.has_permission(Permission::Produce, &self.vhost, it);
        let permitted = self
            .destinations
            .iter()
            .map(|it| (it.clone(), may_write(it)));
        RedriveStep {
            queue: window.queue,
            positions: window.positions,
            filter: self.filter.clone(),
            to: self.to.clone(),
            count: window.count,
            permitted: permitted.collect(),
            reclassify: self.reclassify,
            dry_run: self.dry_run.clone(),
        }
    }

    fn add(
        &mut self,
        step: RedriveProgress,
        principal: &Principal,
        task: &mut Task,
    ) -> Result<u64, BrowseError> {
        let may_write = |it: &str| principal.has_permission(Permission::Produce, &self.vhost, it);
        self.tally.add(&step, may_write);
        self.tally.write(task);
        task.origin.clone_from(&self.origin);
        if let Some(planned) = &mut self.dry_run {
            for (queue, load) in step.moved {
                planned.entry(queue).or_default().add(load);
            }
        }
        if let Some(queue) = step.unchecked {
            if self.destinations.len() >= CHECKED_DESTINATIONS_MAX {
                self.destinations.clear();
            }
            self.destinations.insert(queue);
        }
        step.failure.map_or(Ok(step.next), Err)
    }
}
