//! Keeps independent changes in flight together, so that they share their commits.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use tanda_runtime::client::{BULK_REQUESTS_MAX, ClientError, LocalClient};

use super::{refusal::Outcome, target::Target};
use crate::admin::Admin;

/// The creation, update or deletion of one object.
pub(super) trait Change {
    /// Changes with the same subject run in their order. Any others can run together.
    fn subject(&self) -> impl Ord;

    async fn run(&self, target: &mut impl Admin) -> Result<Outcome, ClientError>;
}

/// Returns the outcome of each change, in their order.
pub(super) async fn run_all<C: Change>(
    target: &mut impl Target,
    mut changes: &[C],
) -> Result<Vec<Outcome>, ClientError> {
    let mut outcomes = Vec::new();
    while !changes.is_empty() {
        let (window, rest) = changes.split_at(window_len(changes));
        for outcome in target.run_window(window).await {
            outcomes.push(outcome?);
        }
        changes = rest;
    }
    Ok(outcomes)
}

/// The number of changes at the start that can run together.
pub(super) fn window_len<C: Change>(changes: &[C]) -> usize {
    let mut subjects = BTreeSet::new();
    let first = changes.iter().take(BULK_REQUESTS_MAX);
    first.take_while(|it| subjects.insert(it.subject())).count()
}

/// Waits for every change, so that none is still in flight when the caller reports an error.
pub(super) async fn run_together<C: Change>(
    client: &LocalClient,
    window: &[C],
) -> Vec<Result<Outcome, ClientError>> {
    let runs: Vec<_> = window.iter().map(|it| run_one(client, it)).collect();
    join_all(runs).await
}

async fn run_one<C: Change>(client: &LocalClient, change: &C) -> Result<Outcome, ClientError> {
    change.run(&mut client.bulk()).await
}

/// The subject of a queue, which it shares with its dead-letter queue.
pub(super) fn queue_subject(name: &str) -> &str {
    name.trim_end_matches(".dlq")
}
