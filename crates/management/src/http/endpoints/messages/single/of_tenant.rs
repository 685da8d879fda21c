//! `GET /api/tanda/tenants/{key}/messages/{idempotency_key}`: finds one job in all queues.

use std::collections::BTreeSet;

use axum::{
    Json,
    extract::Path,
    http::{StatusCode, Uri},
};
use tanda_api::{message::MessageDetails, tenant::TenantMessages};
use tanda_model::{
    Permission,
    manage::{
        tenant::{KeyMatch, TenantSample},
        work::QueueScope,
    },
};

use super::{
    MessageRequest,
    named::NamedSearch,
    options::{Identifier, Options},
};
use crate::http::auth::AuthContext;
use crate::http::buffered_body::BufferedBody;
use crate::http::endpoints::messages::{ReadableQueue, peek};
use crate::http::protocol::{Parameter, Problem, long_key};
use crate::http::route_table::Routes;
use crate::http::state::{Api, ApiState};
use crate::http::views::tenant_scan::{PATHS, TenantPath, TenantScan};

/// Each lookup is a search of its own, and returns a payload.
const LOOKUPS_MAX: usize = 20;
const PARAMETERS: &[Parameter] = &[peek::PAYLOAD_BYTES, peek::ENCODING];

pub(in crate::http::endpoints::messages) fn routes(routes: &mut Routes) {
    for tenant in PATHS {
        let path = format!("{tenant}/messages/{{idempotency_key}}");
        routes
            .get(&path, "Find a tenant's job in all queues", find)
            .query(PARAMETERS);
    }
}

async fn find(
    state: Api,
    auth: AuthContext,
    Path(mut path): Path<TenantPath>,
    uri: Uri,
    body: BufferedBody,
) -> Result<Json<TenantMessages>, Problem> {
    path.key = long_key::resolve(&path.key, &body)?;
    let key = path.idempotency_key.clone().unwrap_or_default();
    let mut options = Options::read_by("idempotency_key", key, &uri, &body, PARAMETERS)?;
    options.outcome = true;
    let scan = TenantScan::run(&state, &auth, &path).await?;
    let mut search = JobSearch {
        state: &state,
        auth: &auth,
        path: &path,
        scan: &scan,
        answer: TenantMessages {
            unavailable_queues: scan.unavailable.clone(),
            ..TenantMessages::default()
        },
    };
    for sample in search.select_queues() {
        let mut options = options.clone();
        let has_both_keys = sample.job == KeyMatch::ByBothKeys;
        if has_both_keys {
            options.identifier = Identifier::Keys {
                fairness_key: path.key.clone(),
                idempotency_key: path.idempotency_key.clone().unwrap_or_default(),
            };
        }
        search.look_up(&sample.name, options, has_both_keys).await?;
    }
    search.recheck_ended_jobs().await?;
    Box::pin(search.look_up_named_jobs(&options)).await?;
    let mut answer = search.answer;
    if answer.messages.is_empty() {
        let keyless = scan
            .samples
            .iter()
            .filter(|it| has_keyless_dead_letters(it));
        answer.dead_letter_queues = keyless.map(|it| it.name.to_string()).collect();
    }
    Ok(Json(answer))
}

fn has_keyless_dead_letters(sample: &TenantSample) -> bool {
    sample.backlog.as_ref().is_some_and(|it| it.is_dead)
        && (!sample.is_dead_letter_queue || sample.job == KeyMatch::NotIndexed)
}

struct JobSearch<'a> {
    state: &'a ApiState,
    auth: &'a AuthContext,
    path: &'a TenantPath,
    scan: &'a TenantScan,
    answer: TenantMessages,
}

impl<'a> JobSearch<'a> {
    fn select_queues(&mut self) -> Vec<&'a TenantSample> {
        let mut hits = Vec::new();
        for sample in self
            .scan
            .samples
            .iter()
            .filter(|it| !it.is_dead_letter_queue)
        {
            let name = sample.name.to_string();
            match sample.job {
                _ if !self.may_read(&name) => self.answer.forbidden_queues.push(name),
                KeyMatch::Absent => {}
                KeyMatch::NotIndexed => self.answer.unindexed_queues.push(name),
                KeyMatch::ByIdempotencyKey | KeyMatch::ByBothKeys if hits.len() == LOOKUPS_MAX => {
                    self.answer.omitted_queues.push(name);
                }
                KeyMatch::ByIdempotencyKey | KeyMatch::ByBothKeys => hits.push(sample),
            }
        }
        hits
    }

    async fn look_up_named_jobs(&mut self, options: &Options) -> Result<(), Problem> {
        let search = NamedSearch {
            state: self.state,
            auth: self.auth,
            scope: QueueScope {
                vhost: Some(self.scan.vhost),
                name: None,
            },
            tenant: &self.path.key,
            idempotency_key: self.path.idempotency_key.as_deref().unwrap_or_default(),
        };
        let mut waiting_in = Vec::new();
        let mut sources = BTreeSet::new();
        for sample in self
            .scan
            .samples
            .iter()
            .filter(|it| self.may_read(&it.name))
        {
            waiting_in.extend(sample.backlog.as_ref().map(|_| &*sample.name));
            sources.extend((!sample.is_dead_letter_queue).then_some(&sample.name));
        }
        let mut jobs = search.run(&waiting_in).await?;
        jobs.retain(|it| sources.contains(&it.queue));
        for job in jobs.iter().take(LOOKUPS_MAX) {
            let mut options = options.clone();
            options.identifier = search.identifier(job);
            self.look_up(&job.queue, options, true).await?;
        }
        let omitted = jobs.iter().skip(LOOKUPS_MAX).map(|it| it.queue.to_string());
        self.answer.omitted_queues.extend(omitted);
        self.answer.omitted_queues.dedup();
        Ok(())
    }

    /// `names_tenant` says that no other tenant's job can have the identifier.
    async fn look_up(
        &mut self,
        name: &str,
        options: Options,
        names_tenant: bool,
    ) -> Result<(), Problem> {
        let name = name.to_owned();
        let queue = ReadableQueue {
            vhost: self.scan.vhost,
            vhost_name: self.scan.vhost_name.clone(),
            name: name.clone(),
        };
        let request = MessageRequest::new(self.state, self.auth.clone(), queue, options);
        let found = match request.show().await {
            Ok((_, Json(found))) => found,
            Err(problem) if problem.status == StatusCode::NOT_FOUND => MessageDetails::default(),
            Err(problem) if problem.is_unavailable() => {
                self.answer.unavailable_queues.push(name);
                return Ok(());
            }
            Err(problem) => return Err(problem),
        };
        match (&found.message, &found.outcome) {
            (Some(it), _) if it.fairness_key != self.path.key => {}
            // A key records its tenant together with the reason.
            (None, Some(it)) if it.reason.is_none() && !names_tenant => {
                self.answer.unattributed_queues.push(name);
            }
            // A job that has neither stayed nor ended is in the automatic dead-letter queue.
            (None, None) => {
                let hidden = Some(format!("{name}.dlq")).filter(|it| !self.may_read(it));
                self.answer.forbidden_queues.extend(hidden);
            }
            (Some(_), _) | (None, Some(_)) => self.answer.messages.push(found),
        }
        Ok(())
    }

    /// Only a scan checks the tenant of an ended job, and a job can have ended since the first.
    async fn recheck_ended_jobs(&mut self) -> Result<(), Problem> {
        if self.answer.messages.iter().any(|it| it.message.is_none()) {
            let again = TenantScan::run(self.state, self.auth, self.path).await?;
            let is_foreign = |queue: &str| {
                (again.samples.iter()).any(|it| *it.name == *queue && it.job == KeyMatch::Absent)
            };
            (self.answer.messages).retain(|it| it.message.is_some() || !is_foreign(&it.queue));
        }
        Ok(())
    }

    fn may_read(&self, queue: &str) -> bool {
        (self.auth.principal).has_permission(Permission::Consume, &self.scan.vhost_name, queue)
    }
}
