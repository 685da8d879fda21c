//! Adds to the engine's explanation of a queue the findings that the caller may see.

use tanda_api::explain::{Explanation, Location};
use tanda_model::{
    ConnId, MessageId, MessageStatus, Millis, Permission, QueueExplanation, QuotaExceeded,
    Resource, Subject, VhostId,
    manage::messages::{Action, MessageReport, OnMessage, Selector},
    manage::policy::ThrottleOverride,
};

use super::json;
use crate::admin::Admin;
use crate::http::peers::{Missing, Nodes, tasks::ListTasks};
use crate::http::principal::Principal;
use crate::http::protocol::Problem;
use crate::http::queries::{controls, work};
use crate::http::state::{ApiState, task_kind::TaskKind};
use crate::http::views::clients::Clients;
use crate::http::views::overrides::VhostOverrides;
use crate::{
    explain::{self, Facts, Visibility},
    settings,
};

/// A caller's request about a queue of `vhost`.
pub(super) struct Viewer<'a> {
    pub(super) state: &'a ApiState,
    pub(super) principal: &'a Principal,
    pub(super) vhost: &'a str,
    pub(super) vhost_id: VhostId,
}

impl Viewer<'_> {
    pub(super) async fn explanation(
        &self,
        queue: &QueueExplanation,
        message: Option<MessageId>,
    ) -> Result<(Missing, Explanation), Problem> {
        let ((clients, mut missing), (redrives, also_missing)) = tokio::try_join!(
            Clients::of(self.state, &queue.details.consumers),
            ListTasks::Active(TaskKind::Redrive, self.vhost_id).on(self.state, Nodes::All),
        )?;
        missing.extend(also_missing);
        let client = &mut self.state.client.clone();
        let settings = settings::report(client, self.vhost_id, &queue.name).await?;
        let settings = settings.ok_or_else(|| Problem::queue_not_found(&queue.name))?;
        let controls = controls::report(self.state, self.vhost_id, &queue.name).await?;
        let report = self.report(&queue.name, message).await?;
        let key = report
            .as_ref()
            .and_then(|it| Some(&*it.message.as_ref()?.fairness_key));
        let work = work::report(self.state, self.vhost_id, &queue.name, key).await?;
        let jobs = work::jobs(self.state, self.vhost_id, &queue.name).await?;
        let missed = match work.stats.missed_schedules {
            0 => None,
            _ => work::first_missed(self.state, self.vhost_id, &queue.name).await,
        };
        let job_batches = work::job_batches(self.state, self.vhost_id, &queue.name).await?;
        let failed = work::failed_job_batches(self.state, self.vhost_id, &queue.name).await?;
        let turns = work::cost_turns(self.state, self.vhost_id, queue).await?;
        let starvation = work::starvation(self.state, self.vhost_id, queue).await?;
        let failures = work::failures(self.state, self.vhost_id, &queue.name).await?;
        let overridden = self.overridden(queue).await;
        let now = self.state.clock.wall_now();
        let facts = Facts {
            queue,
            settings: &settings,
            controls: &controls,
            work: &work,
            jobs: &jobs,
            turns: &turns,
            starvation: starvation.as_ref(),
            failures: &failures,
            threshold_ms: self.state.monitor.attention.threshold_ms,
            overridden: &overridden,
            missed: missed.as_ref(),
            job_batches: job_batches.as_deref(),
            failed_job_batches: failed.as_ref(),
            message: report.as_ref(),
            vhost: self.vhost,
            is_default_vhost: self.vhost == self.state.config.fila_vhost,
            is_replicated: self.state.client.is_replicated(),
            alarms: self.state.node.alarms(),
            reached_rate: self.reached_rate(self.state.clock.now()),
            redrives: &redrives,
            now,
            visibility: &Visible {
                viewer: self,
                clients,
            },
        };
        let mut explanation = Explanation {
            missing_nodes: missing.nodes(),
            summary: explain::summary(queue),
            findings: explain::findings(&facts, message),
            ..json::explanation(queue)
        };
        (explanation.dead_letter_problem).take_if(|_| explain::hides_dead_letter_queue(&facts));
        if let Some(Location::DeadLettered { queue }) = &mut explanation.message
            && !facts.visibility.can_see(queue)
        {
            queue.clear();
        }
        Ok((missing, explanation))
    }

    /// An explanation must also work while the meta group cannot list the overrides.
    async fn overridden(&self, queue: &QueueExplanation) -> Vec<ThrottleOverride> {
        let mut buckets: Vec<_> = queue
            .details
            .buckets
            .iter()
            .map(|it| (it.0.as_str(), &it.1))
            .collect();
        let heads = queue.details.groups.iter().map(|it| &it.head_status);
        for mut status in heads.chain(&queue.message) {
            if let MessageStatus::Behind { head_place, .. } = status {
                status = head_place;
            }
            if let MessageStatus::Throttled {
                throttle, bucket, ..
            } = status
            {
                buckets.push((throttle, bucket));
            }
        }
        let vhost = VhostOverrides {
            client: &self.state.client,
            id: self.vhost_id,
            name: self.vhost,
        };
        let mut found = vhost.in_effect(buckets).await.unwrap_or_default();
        if !VhostOverrides::may_list(self.principal, self.vhost) {
            found.iter_mut().for_each(|it| it.limits.clear());
        }
        found
    }

    /// `None` without an ID, and if the queue cannot be searched.
    async fn report(
        &self,
        queue: &str,
        id: Option<MessageId>,
    ) -> Result<Option<MessageReport>, Problem> {
        let Some(id) = id else {
            return Ok(None);
        };
        let request = OnMessage {
            vhost: self.vhost_id,
            name: queue.to_owned(),
            selector: Selector::Id(id),
            action: Action::Show {
                payload_bytes_max: 0,
            },
        };
        Ok(self.state.client.ask(request).await?.ok())
    }

    fn reached_rate(&self, now: Millis) -> Option<QuotaExceeded> {
        let (subject, resource) = (Subject::Vhost(self.vhost.into()), Resource::PublishRate);
        let ledger = self.state.node.quotas();
        let limit = ledger.table().get(&subject)?.max(resource)?;
        let used = ledger.usage(&subject, resource, now)?.used;
        // The measured rate is an estimate.
        (used >= limit - limit / 10).then_some(QuotaExceeded {
            subject,
            resource,
            limit,
            used,
        })
    }
}

struct Visible<'a> {
    viewer: &'a Viewer<'a>,
    clients: Clients,
}

impl Visibility for Visible<'_> {
    fn can_see(&self, queue: &str) -> bool {
        (self.viewer.principal).has_any_permission(self.viewer.vhost, queue)
    }

    fn can_read(&self, name: &str) -> bool {
        (self.viewer.principal).has_permission(Permission::Consume, self.viewer.vhost, name)
    }

    fn connection_name(&self, conn: ConnId) -> Option<String> {
        self.clients.name(conn, self.viewer.principal)
    }
}
