//! Finds and reads the queue that a request names.

use tanda_api::rabbit_queue::{ListedQueue, Queue};
use tanda_model::{
    Permission, QueueDetails, QueueLedger, QueueNotFound, VhostId,
    admin::admin_call,
    manage::{
        consumers::CONSUMERS_MAX,
        controls::ControlSummary,
        monitor::{QueueSample, ReadLedger, SampleQueue},
    },
};

use super::{samples::SampleRequest, settings};
use crate::http::auth::{AuthContext, scope::audit_name};
use crate::http::cluster;
use crate::http::peers::Missing;
use crate::http::principal::{self, Principal};
use crate::http::protocol::{Problem, Row};
use crate::http::queries::{controls, scan::QueueScan, tail::Tail, vhosts};
use crate::http::state::ApiState;
use crate::http::views::{consumers, queue_rows::QueueRow};

/// A queue that the caller may access.
pub(super) struct QueueRef<'a> {
    pub(super) state: &'a ApiState,
    pub(super) vhost: VhostId,
    pub(super) name: &'a str,
    /// The queue's name in the audit log.
    pub(super) audit_name: String,
}

impl<'a> QueueRef<'a> {
    /// Requires the admin permission. It is checked first, so that other callers cannot learn what
    /// exists.
    pub(super) async fn find(
        state: &'a ApiState,
        auth: &AuthContext,
        vhost: &str,
        name: &'a str,
        action: &str,
    ) -> Result<Self, Problem> {
        auth.require_on_queue(Permission::Admin, vhost, name, action)?;
        Self::open(state, vhost, name).await
    }

    /// Like [`Self::find`], for a read that the `monitoring` tag allows too.
    pub(super) async fn watch(
        state: &'a ApiState,
        auth: &AuthContext,
        vhost: &str,
        name: &'a str,
        action: &str,
    ) -> Result<Self, Problem> {
        if principal::sees_all_queues(&auth.principal) {
            return Self::open(state, vhost, name).await;
        }
        Self::find(state, auth, vhost, name, action).await
    }

    pub(super) async fn open(
        state: &'a ApiState,
        vhost: &str,
        name: &'a str,
    ) -> Result<Self, Problem> {
        let audit_name = audit_name(vhost, name);
        let vhost = vhosts::id_of(state, vhost).await?;
        Ok(Self {
            state,
            vhost,
            name,
            audit_name,
        })
    }

    pub(super) async fn details(&self) -> Result<QueueDetails, Problem> {
        let request = admin_call::InspectQueue {
            vhost: self.vhost,
            name: self.name.to_owned(),
        };
        let outcome = self.state.client.ask(request).await?;
        outcome.map_err(|QueueNotFound| self.not_found())
    }

    pub(super) async fn sample(&self) -> Result<Box<QueueSample>, Problem> {
        let request = SampleQueue {
            vhost: self.vhost,
            name: self.name.to_owned(),
        };
        let sample = self.state.client.ask(request).await?;
        sample.ok_or_else(|| self.not_found())
    }

    pub(super) async fn tail(&self) -> Result<Option<String>, Problem> {
        let tail = Tail::read(self.state, self.vhost, self.name).await?;
        Ok(tail.map(|it| it.to_string()))
    }

    pub(super) async fn ledger(&self) -> Result<QueueLedger, Problem> {
        let request = ReadLedger {
            vhost: self.vhost,
            name: self.name.to_owned(),
        };
        let ledger = self.state.client.ask(request).await?;
        ledger.ok_or_else(|| self.not_found())
    }

    pub(super) async fn describe(
        &self,
        vhost: &str,
        viewer: &Principal,
        samples: Option<SampleRequest>,
    ) -> Result<(Missing, ListedQueue), Problem> {
        let state = self.state;
        let scan = QueueScan::begin(&state.client).await;
        let unavailable = scan.unavailable_queues(Some(self.vhost)).await?;
        let found = unavailable.into_iter().find(|it| *it.name == *self.name);
        let (is_unavailable, tail, sample) = match found {
            Some(it) => (true, None, Box::new(it)),
            None => (false, self.tail().await?, self.sample().await?),
        };
        let controls = match is_unavailable {
            true => ControlSummary::default(),
            false => controls::report(state, self.vhost, self.name)
                .await?
                .summary(),
        };
        let view = cluster::view(state);
        let row = QueueRow {
            vhost,
            cluster: view.as_deref(),
            sample: &sample,
            controls,
            viewer,
            attention: &state.monitor.attention.snapshot(),
            dead_letter_queue: None,
            ledger: None,
            work: None,
            retrying: self.state.monitor.queue_history.retrying(&sample),
            is_unavailable,
        };
        if is_unavailable {
            return Ok((Missing::default(), row.json()));
        }
        let (missing, consumers) =
            consumers::of_queue(state, self.vhost, self.name, CONSUMERS_MAX).await?;
        let delivery_limit = settings::delivery_limit(state, &sample).await?;
        let queue = match samples {
            Some(it) => it.describe(state, &row).await?,
            None => row.running(),
        };
        let queue = Queue {
            delivery_limit,
            tail,
            consumer_details: Some(consumers.consumers),
            missing_nodes: consumers.missing_nodes,
            ..queue
        };
        Ok((missing, ListedQueue::Running(Box::new(queue))))
    }

    pub(super) fn not_found(&self) -> Problem {
        Problem::queue_not_found(self.name)
    }
}
