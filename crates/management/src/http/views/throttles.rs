//! Describes a throttle, and decides what a caller may see of it.

use std::collections::BTreeSet;

use tanda_api::queue;
use tanda_model::{
    MissingThrottleKey, ThrottleName, ThrottleStats, ThrottleSummary, VhostInfo,
    manage::policy::ThrottleOverride,
};

use super::queue_rows;
use crate::http::principal::Principal;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;
use crate::{
    definitions::overrides::{limit_json, unit_json},
    listing, queue_config,
};

pub(crate) fn describe(summary: &ThrottleSummary) -> queue::Throttle {
    let missing = match summary.missing {
        MissingThrottleKey::SharedBucket => queue::MissingThrottleKey::SharedBucket,
        MissingThrottleKey::Unthrottled => queue::MissingThrottleKey::Unthrottled,
    };
    queue::Throttle {
        name: summary.name.clone(),
        limits: summary.limits.iter().map(limit_json).collect(),
        key: queue_config::key(&summary.key),
        missing,
        counts: unit_json(summary.counts),
        declaring_subscribers: summary.subscribers,
    }
}

/// The virtual hosts whose throttles a caller with monitoring access may see.
pub(crate) struct Access<'a> {
    principal: &'a Principal,
    pub(crate) visible: Vec<VhostInfo>,
    hidden: Vec<VhostInfo>,
}

impl<'a> Access<'a> {
    pub(crate) async fn of(state: &ApiState, principal: &'a Principal) -> Result<Self, Problem> {
        let all = listing::vhosts(&state.client).await?.into_iter();
        let (visible, hidden) = all.partition(|it| principal.can_monitor_vhost(&it.name));
        Ok(Self {
            principal,
            visible,
            hidden,
        })
    }

    pub(crate) fn sees_all(&self) -> bool {
        self.principal.can_monitor() && self.hidden.is_empty()
    }

    pub(crate) fn includes(&self, qualified: &str) -> bool {
        let ThrottleName { name, vhost } = ThrottleName::parse(qualified);
        // A policy's broker-wide throttle has its virtual host in its name.
        let is_of = |it: &VhostInfo| ThrottleOverride::plain_name(name, &it.name) != name;
        match vhost {
            Some(id) => self.sees_all() || self.visible.iter().any(|it| it.id == id),
            None => self.principal.can_monitor() && !self.hidden.iter().any(is_of),
        }
    }

    /// The statistics of a broker-wide throttle do not say which virtual host a queue or a bucket
    /// belongs to. This keeps the names that the caller's queues have, and no bucket with values.
    pub(crate) async fn hide_other_vhosts(
        &self,
        state: &ApiState,
        stats: &mut ThrottleStats,
    ) -> Result<(), Problem> {
        if self.sees_all() || ThrottleName::parse(&stats.summary.name).vhost.is_some() {
            return Ok(());
        }
        let own = queue_rows::with_queues(state, self.principal, self.visible.clone(), |rows| {
            BTreeSet::from_iter(rows.iter().map(|it| it.sample.name.to_string()))
        });
        let mut own = own.await?;
        stats.queues.retain(|it| own.remove(it));
        stats.buckets.retain(|it| it.values.is_empty());
        Ok(())
    }
}
