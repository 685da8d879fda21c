//! Reads a queue's pauses, and the limits of its fairness keys.

use tanda_model::{
    Feature, QueueNotFound, VhostId,
    manage::controls::{ControlReport, ShowControls},
};

use crate::http::{protocol::problem::Problem, state::ApiState};

/// Empty at cluster version 1, whose leaders may not know the request.
pub(crate) async fn report(
    state: &ApiState,
    vhost: VhostId,
    name: &str,
) -> Result<ControlReport, Problem> {
    report_with_key(state, vhost, name, None).await
}

pub(crate) async fn report_with_key(
    state: &ApiState,
    vhost: VhostId,
    name: &str,
    key: Option<&str>,
) -> Result<ControlReport, Problem> {
    if !state.client.supports(Feature::QueueControls) {
        return Ok(ControlReport::default());
    }
    let report = state
        .client
        .ask(ShowControls {
            vhost,
            name: name.to_owned(),
            key: key.map(str::to_owned),
        })
        .await?;
    report.map_err(|QueueNotFound| Problem::queue_not_found(name))
}
