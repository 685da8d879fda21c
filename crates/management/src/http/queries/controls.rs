//! Reads a queue's pauses, and the limits of its fairness keys.

use tanda_api::controls::Pause;
use tanda_model::{
    Millis, QueueNotFound, VhostId,
    manage::controls::{ControlReport, PauseReport, ShowControls},
};

use crate::http::deps::ApiDeps;
use crate::http::protocol::Problem;

pub(crate) async fn report(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
) -> Result<ControlReport, Problem> {
    report_with_key(deps, vhost, name, None).await
}

pub(crate) async fn report_with_key(
    deps: &ApiDeps,
    vhost: VhostId,
    name: &str,
    key: Option<&str>,
) -> Result<ControlReport, Problem> {
    let report = deps
        .client
        .ask(ShowControls {
            vhost,
            name: name.to_owned(),
            key: key.map(str::to_owned),
        })
        .await?;
    report.map_err(|QueueNotFound| Problem::queue_not_found(name))
}

pub(crate) fn describe_pause(pause: PauseReport, wall_now: Millis) -> Pause {
    Pause {
        started_at_ms: wall_now.0.saturating_sub(pause.elapsed_ms),
        ends_at_ms: pause.remaining_ms.map(|ms| wall_now.after_ms(ms).0),
    }
}
