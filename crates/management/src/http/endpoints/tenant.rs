//! `GET /api/tanda/tenants/{key}`: one fairness key in all queues of a virtual host.

use std::{collections::BTreeMap, sync::Arc};

use axum::extract::{Path, RawQuery};
use tanda_api::job_batch::JobBatch;
use tanda_api::tenant::{RunningMessage, Tenant, TenantControls, TenantQueue};
use tanda_model::{
    Feature, Millis, Permission, VhostId,
    manage::{
        job_batches::{JobBatchState, ListJobBatches},
        policy::ShowTenantPause,
        schedules::{ListSchedules, PAGE_SCHEDULES_MAX},
        tenant::{NAMED_MAX, TenantSample},
    },
};

use crate::blocking;
use crate::explain::{cooldowns, tenant::TenantFindings, text::Commands};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::principal::Principal;
use crate::http::protocol::{Answer, Json, Problem, Query, bad_query, long_key};
use crate::http::queries::controls::describe_pause;
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::job_batches;
use crate::http::views::overrides::VhostOverrides;
use crate::http::views::tenant_history::HistorySearch;
use crate::http::views::tenant_scan::{PATHS, TenantPath, TenantScan};

/// Further queues report only the number of their job batches.
const QUEUES_WITH_JOB_BATCHES_MAX: usize = 20;

pub(super) fn routes(routes: &mut Routes) {
    for path in PATHS {
        routes
            .get(path, "Show a tenant in all queues", show)
            .query(&[
                (
                    "all",
                    "`true` also lists the queues in which the key has nothing",
                ),
                (
                    "history",
                    "`true` adds what each listed queue remembers of finished jobs",
                ),
            ]);
    }
}

async fn show(
    state: Api,
    auth: AuthContext,
    Path(mut path): Path<TenantPath>,
    query: RawQuery,
    body: BufferedBody,
) -> Answer<Tenant> {
    path.key = long_key::resolve(&path.key, &body)?;
    let query = Query::read(query.0.as_deref())?;
    if let Some(name) = query.names().find(|it| !["all", "history"].contains(it)) {
        return Err(bad_query(format!(
            "{name:?} is not a parameter; use all or history"
        )));
    }
    let lists_all = query.is("all")?;
    let lists_history = query.is("history")?;
    let mut scan = TenantScan::run(&state, &auth, &path).await?;
    for sample in &mut scan.samples {
        count_remaining_schedules(&state, scan.vhost, &path.key, sample).await?;
    }
    let job_batches = first_job_batches(&state, &auth.principal, &scan, &path.key).await;
    let overrides = VhostOverrides {
        client: &state.client,
        id: scan.vhost,
        name: &scan.vhost_name,
    };
    let throttle_limits = match VhostOverrides::may_list(&auth.principal, &scan.vhost_name) {
        true => overrides.of_tenant(&path.key).await?,
        false => Vec::new(),
    };
    let vhost = scan.vhost;
    let has_pauses = Feature::TenantPauses.is_in(state.client.cluster_version());
    let key = path.key.clone();
    let pause = match has_pauses {
        true => state.client.ask(ShowTenantPause { vhost, key }).await?,
        false => None,
    };
    let may_pause = has_pauses && auth.principal.can_set_policies(Some(&scan.vhost_name));
    let now = state.clock.wall_now();
    let tenant = blocking::run(move || {
        let describer = Describer {
            principal: &auth.principal,
            key: &path.key,
            job_batches,
            commands: Commands {
                vhost: &scan.vhost_name,
                is_default_vhost: scan.vhost_name == auth.default_vhost(),
            },
            now,
        };
        let listed = (scan.samples.into_iter()).filter(|it| lists_all || describer.has_any(it));
        Tenant {
            at_ms: describer.now.0,
            queues: listed.map(|it| describer.describe(it)).collect(),
            vhost: scan.vhost_name,
            key: path.key,
            pause: pause.map(|it| describe_pause(it, now)),
            may_pause,
            throttle_limits,
            unavailable_queues: scan.unavailable,
        }
    });
    let mut tenant = tenant.await?;
    if lists_history {
        let search = HistorySearch {
            state: &state,
            vhost,
            key: &tenant.key,
        };
        search.run(&mut tenant.queues).await;
    }
    Ok(Json(tenant))
}

/// Sends a request only if the queue has more schedules than one sample examines.
async fn count_remaining_schedules(
    state: &ApiState,
    vhost: VhostId,
    key: &str,
    sample: &mut TenantSample,
) -> Result<(), Problem> {
    while let after @ Some(_) = sample.schedules.next.take() {
        let request = ListSchedules {
            vhost,
            queue: sample.name.to_string(),
            after,
            fairness_key: Some(key.to_owned()),
            only_missed: false,
            limit: PAGE_SCHEDULES_MAX,
        };
        // The list fails only if the queue has been deleted.
        let page = state.client.ask(request).await?.unwrap_or_default();
        for it in page.schedules {
            sample.schedules.add(&it.name, it.progress.miss.is_some());
        }
        sample.schedules.next = page.next;
    }
    Ok(())
}

/// Some unfinished job batches of each queue. They are examples, so a failed read only omits them.
async fn first_job_batches(
    state: &ApiState,
    principal: &Principal,
    scan: &TenantScan,
    key: &str,
) -> BTreeMap<Arc<str>, Vec<JobBatch>> {
    let has_failed_state = Feature::FailedJobBatches.is_in(state.client.cluster_version());
    let mut all = BTreeMap::new();
    let samples =
        (scan.samples.iter()).filter(|it| it.job_batches.open + it.job_batches.closed > 0);
    for sample in samples.take(QUEUES_WITH_JOB_BATCHES_MAX) {
        let mut found = Vec::new();
        for selected in [
            JobBatchState::Failed,
            JobBatchState::Closed,
            JobBatchState::Open,
        ] {
            if selected == JobBatchState::Failed && !has_failed_state {
                continue;
            }
            let request = ListJobBatches {
                vhost: scan.vhost,
                queue: sample.name.to_string(),
                fairness_key: Some(key.to_owned()),
                state: Some(selected),
                after: None,
                limit: u32::try_from(NAMED_MAX).unwrap_or(1),
            };
            if let Ok(Ok(page)) = state.client.ask(request).await {
                found.extend(page.batches);
            }
        }
        let can_see = |queue: &str| principal.has_any_permission(&scan.vhost_name, queue);
        let describe = |it| job_batches::describe(it, state.clock.wall_now(), can_see);
        let first = found.into_iter().take(NAMED_MAX).map(describe);
        all.insert(Arc::clone(&sample.name), first.collect());
    }
    all
}

const fn cancellable_job_batches(sample: &TenantSample) -> u64 {
    sample.job_batches.open + sample.job_batches.closed + sample.job_batches.waiting_final_jobs
}

/// Shows of each sample what the routes of its queue would show this caller.
struct Describer<'a> {
    principal: &'a Principal,
    key: &'a str,
    job_batches: BTreeMap<Arc<str>, Vec<JobBatch>>,
    commands: Commands<'a>,
    now: Millis,
}

impl Describer<'_> {
    fn has_any(&self, sample: &TenantSample) -> bool {
        sample.backlog.is_some()
            || sample.schedules.count > 0
            || cancellable_job_batches(sample) > 0
            || sample.has_controls() && self.may_inspect(sample)
    }

    fn describe(&self, mut sample: TenantSample) -> TenantQueue {
        let may_read = self.may(Permission::Consume, &sample);
        let may_inspect = self.may_inspect(&sample);
        let mut backlog = sample.backlog.take().unwrap_or_default();
        let mut controls = TenantControls {
            pause: sample.pause.map(|it| describe_pause(it, self.now)),
            cooldown: sample.cooldown.as_deref().map(cooldowns::to_json),
            limit: sample.limit,
            weight: sample.weight,
            max_in_flight: sample.max_in_flight,
        };
        if !may_read {
            // An error often quotes the payload.
            (controls.cooldown.iter_mut()).for_each(|it| it.error = None);
            backlog.cause.iter_mut().for_each(|it| it.error = None);
            sample.schedules.names.clear();
        }
        let findings = TenantFindings {
            key: self.key,
            sample: &sample,
            backlog: &backlog,
            commands: self.commands,
            now: self.now,
        };
        let controls = may_inspect.then_some(controls);
        let dead_letters = if backlog.is_dead {
            backlog.waiting()
        } else {
            0
        };
        let running = backlog.running.iter().map(|it| RunningMessage {
            id: it.id.to_string(),
            age_ms: it.age_ms,
        });
        TenantQueue {
            name: sample.name.to_string(),
            automatic_dead_letter_queue: sample.is_dead_letter_queue,
            may_read,
            may_configure: self.may(Permission::Admin, &sample),
            waiting: backlog.waiting() - dead_letters,
            in_flight: backlog.in_flight,
            dead_letters,
            first_message_id: backlog.first.map(|it| it.to_string()),
            running: running.collect(),
            findings: findings.all(controls.as_ref()),
            controls,
            batches: cancellable_job_batches(&sample),
            first_batches: self
                .job_batches
                .get(&sample.name)
                .cloned()
                .unwrap_or_default(),
            schedules: sample.schedules.count,
            schedule_names: sample.schedules.names,
            history: None,
        }
    }

    fn may(&self, permission: Permission, sample: &TenantSample) -> bool {
        (self.principal).has_permission(permission, self.commands.vhost, &sample.name)
    }

    fn may_inspect(&self, sample: &TenantSample) -> bool {
        (self.principal).can_inspect(self.commands.vhost, &sample.name)
    }
}
