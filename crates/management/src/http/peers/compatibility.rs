//! Reports nodes whose option `compatibility` differs. They keep working, so that a rolling restart
//! can change the option (ADR 24).

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::{Call, Nodes};
use crate::http::cluster;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

const INTERVAL: Duration = Duration::from_secs(3);

/// Runs until it is dropped.
pub(crate) async fn run(state: Arc<ApiState>) {
    loop {
        sleep(INTERVAL).await;
        let warning = compare(&state).await;
        let before = state.compatibility_warning.send_replace(warning.clone());
        if let Some(warning) = warning.filter(|it| Some(it) != before.as_ref()) {
            tracing::warn!("{warning}");
        }
    }
}

async fn compare(state: &ApiState) -> Option<String> {
    cluster::view(state).filter(|it| !it.nodes.is_empty())?;
    let own = state.config.compatibility.name();
    let replies = Nodes::All
        .ask(state, ReadCompatibility {})
        .await
        .ok()?
        .by_node;
    replies.iter().any(|(_, value)| value != own).then(|| {
        let nodes = replies
            .iter()
            .map(|(id, value)| format!("node {id} has {value}"));
        format!(
            "the nodes differ in the option compatibility ({}), so responses, topic permissions, \
             and new queues and policies depend on the node; restart them with the same value",
            nodes.collect::<Vec<_>>().join(", ")
        )
    })
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadCompatibility {}

impl Call for ReadCompatibility {
    const METHOD: &str = "node.compatibility";
    type Reply = String;

    async fn answer(self, state: &ApiState) -> Result<String, Problem> {
        Ok(state.config.compatibility.name().to_owned())
    }
}
