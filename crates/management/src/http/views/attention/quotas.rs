//! The publish rates that keep refusing messages on any node.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tanda_api::attention::{AttentionQuota, AttentionState, AttentionSummary};
use tanda_model::{Resource, Subject};
use tanda_text::counted;

use crate::http::access::quotas::identify;
use crate::http::monitor::attention::rate_refusals::RefusingRate;
use crate::http::peers::{Call, Nodes};
use crate::http::principal::Principal;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

/// The entries that `principal` may see. A user or a key can publish to any `vhost`.
pub(super) async fn refusing(
    state: &ApiState,
    principal: &Principal,
    vhost: Option<&str>,
) -> Result<Vec<AttentionQuota>, Problem> {
    let table = state.node.quotas().table();
    let rate_of = |subject: &Subject| {
        let is_elsewhere =
            matches!((subject, vhost), (Subject::Vhost(it), Some(wanted)) if **it != *wanted);
        let rate = table.get(subject)?.max(Resource::PublishRate)?;
        (!is_elsewhere && principal.can_see_quota(subject)).then_some(rate)
    };
    if table.keys().all(|it| rate_of(it).is_none()) {
        return Ok(Vec::new());
    }
    // The health status reports a node that does not answer.
    let (replies, _) = Nodes::All
        .ask(state, ListRefusingRates {})
        .await?
        .into_parts();
    let mut merged = BTreeMap::<Subject, RefusingRate>::new();
    for mut it in replies.flatten() {
        if let Some(other) = merged.get(&it.subject) {
            it.refusals += other.refusals;
            it.age_ms = it.age_ms.max(other.age_ms);
        }
        merged.insert(it.subject.clone(), it);
    }
    let entries = merged
        .values()
        .filter_map(|it| Some(describe(state, it, rate_of(&it.subject)?)));
    Ok(entries.collect())
}

fn describe(state: &ApiState, found: &RefusingRate, rate: u64) -> AttentionQuota {
    let (kind, name) = identify(&found.subject);
    AttentionQuota {
        summary: AttentionSummary {
            state: AttentionState::Failing,
            code: "publish_rate".to_owned(),
            since_ms: state.clock.wall_now().0.saturating_sub(found.age_ms),
        },
        cause: format!(
            "The max-publish-rate of {} a second has refused {}.",
            counted(rate, "job"),
            counted(found.refusals, "publish request"),
        ),
        advice: "Slow down the publishers, or raise the limit with `tanda quota update`."
            .to_owned(),
        kind,
        name,
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ListRefusingRates {}

impl Call for ListRefusingRates {
    const METHOD: &str = "node.refusing_rates";
    type Reply = Vec<RefusingRate>;

    async fn answer(self, state: &ApiState) -> Result<Self::Reply, Problem> {
        let monitor = &state.monitor.attention;
        Ok(monitor
            .rate_refusals
            .lock()
            .lasting(state.clock.now(), monitor.threshold_ms))
    }
}
