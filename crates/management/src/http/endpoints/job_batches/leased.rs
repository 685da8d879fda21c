//! The running job for which a worker makes a request.

use serde::Deserialize;
use tanda_model::{
    Feature, MessageId, Permission, SettleQueue,
    manage::reports::{LeasedJob, Report, ShowLeasedReport},
};

use crate::admin::Admin;
use crate::http::auth::AuthContext;
use crate::http::protocol::{Problem, Query, bad, bad_query};
use crate::http::queries::{reports, vhosts};
use crate::http::state::ApiState;

#[derive(Deserialize)]
pub(super) struct JobPath {
    pub(super) vhost: Option<String>,
    name: String,
    id: String,
}

impl JobPath {
    pub(super) async fn open(
        &self,
        state: &ApiState,
        auth: &AuthContext,
        query: &Query<'_>,
    ) -> Result<LeasedJob, Problem> {
        state.client.require(Feature::Reports, "a continuation")?;
        let vhost = (self.vhost.as_deref()).unwrap_or_else(|| auth.default_vhost());
        auth.require_on_queue(Permission::Consume, vhost, &self.name, "ContinueJob")?;
        let id = MessageId::parse(&self.id);
        Ok(LeasedJob {
            id: id.ok_or_else(|| bad(format!("{:?} is not the ID of a job", self.id)))?,
            delivery: SettleQueue::delivery(number(query, "attempt")?, number(query, "redrives")?),
            queue: reports::queue_name(vhosts::id_of(state, vhost).await?, &self.name),
        })
    }
}

pub(super) fn number(query: &Query<'_>, name: &str) -> Result<u32, Problem> {
    let value = query.text(name).and_then(|it| it.parse().ok());
    value.ok_or_else(|| bad_query(format!("the query needs {name}, a number of 32 bits")))
}

/// Fails unless the delivery lasts.
pub(super) async fn report(state: &ApiState, job: &LeasedJob) -> Result<Option<Report>, Problem> {
    let request = ShowLeasedReport { job: job.clone() };
    let reply = state.client.ask(request).await?;
    reply.map_err(|error| reports::problem(&job.queue.name, error))
}
