//! The options of a purge, which Tanda's routes and RabbitMQ's share.

use tanda_model::{
    Feature, PurgeQueueError, VhostId,
    admin::admin_call::PurgeQueue,
    manage::messages::{BoundedPurge, ForgettingPurge},
};

use crate::admin::Admin;
use crate::http::protocol::{Parameter, Problem, Query};
use crate::http::queries::{FORGET_KEY, forgets_keys, require_held_keys, tail::Tail};
use crate::http::state::ApiState;

pub(crate) struct Purge {
    pub(crate) forgets_keys: bool,
    pub(crate) before: Option<String>,
}

impl Purge {
    pub(crate) const PARAMETERS: &[Parameter] = &[
        FORGET_KEY,
        (
            "before",
            "The queue's `tail`. The jobs that arrived later stay",
        ),
    ];

    pub(crate) fn read(query: Option<&str>) -> Result<Self, Problem> {
        Ok(Self {
            forgets_keys: forgets_keys(query)?,
            before: Query::read(query)?.text("before").map(str::to_owned),
        })
    }

    /// Returns the number of purged jobs.
    pub(crate) async fn run(
        &self,
        state: &ApiState,
        vhost: VhostId,
        name: &str,
    ) -> Result<Result<u64, PurgeQueueError>, Problem> {
        let forgets_keys = self.forgets_keys;
        require_held_keys(state, (vhost, name), forgets_keys).await?;
        let bound = self.bound(state, vhost, name).await?;
        let (client, name) = (&state.client, name.to_owned());
        Ok(match bound {
            Some(Tail { queue, end }) => {
                client
                    .ask(BoundedPurge {
                        vhost,
                        name,
                        queue,
                        end,
                        forgets_keys,
                    })
                    .await?
            }
            None if forgets_keys => client.ask(ForgettingPurge { vhost, name }).await?,
            None => client.ask(PurgeQueue { vhost, name }).await?,
        })
    }

    async fn bound(
        &self,
        state: &ApiState,
        vhost: VhostId,
        name: &str,
    ) -> Result<Option<Tail>, Problem> {
        let Some(before) = &self.before else {
            return Ok(None);
        };
        let now = Tail::read(state, vhost, name).await?;
        let now = now.ok_or_else(|| Problem::queue_not_found(name))?;
        let bound = now.earlier(before)?;
        let subject = "jobs have arrived since the count, and a purge that leaves them";
        match state.client.require(Feature::BoundedPurges, subject) {
            Ok(()) => Ok(Some(bound)),
            // During an upgrade, a queue without new jobs can still be purged.
            Err(_) if bound == now => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}
