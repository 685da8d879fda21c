//! Lists the waiting or failed jobs of a definition.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use tanda_api::report::JobState;
use tanda_http::percent_encode;

use super::JobError;
use super::broker::Broker;
use super::client::Backend;
use super::definition::Spec;
use super::lookup::{if_found, state_of_present};
use super::message::NAME_HEADER;
use crate::management::StoredMessage;

/// These limits keep a page below the size limit of a response.
const PAGE_QUERY: &str = "limit=100&payload_bytes=65536";

/// A job in a queue or in its dead-letter queue.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedJob<A> {
    /// The broker's ID of the message.
    pub id: String,
    /// `None` if the arguments cannot be decoded, or have more than 64 KiB.
    pub args: Option<A>,
    /// Empty if the job has none.
    pub tenant: String,
    /// The failed attempts so far.
    pub attempts: u32,
    /// The last error of a failed job.
    pub error: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum List {
    Waiting,
    Failed,
}

#[derive(Deserialize)]
struct Page {
    messages: Vec<Item>,
    next_cursor: Option<String>,
}

#[derive(Deserialize)]
struct Item {
    id: String,
    #[serde(flatten)]
    message: StoredMessage,
}

pub(super) async fn read<A: DeserializeOwned>(
    backend: &Backend,
    spec: &Spec,
    list: List,
    limit: usize,
) -> Result<Vec<ListedJob<A>>, JobError> {
    let broker = match backend {
        Backend::Broker(broker) => broker,
        Backend::Fake(recorder) => return Ok(recorder.read(|it| it.list(spec, list, limit))),
    };
    let items = if_found(Box::pin(items(broker, spec, list, limit)).await)?;
    let jobs = items
        .into_iter()
        .flatten()
        .map(|Item { id, message }| ListedJob {
            id,
            args: serde_json::from_str(&message.payload).ok(),
            tenant: message.fairness_key,
            attempts: message.attempts,
            error: message.dead_letter.and_then(|it| it.error),
        });
    Ok(jobs.collect())
}

async fn items(
    broker: &Broker,
    spec: &Spec,
    list: List,
    limit: usize,
) -> Result<Vec<Item>, JobError> {
    let queue = match list {
        List::Waiting => spec.queue.to_owned(),
        List::Failed => dead_letter_queue(broker, spec.queue).await?,
    };
    let is_listed = |it: &Item| {
        list == List::Failed || state_of_present(&it.message.state) == JobState::Waiting
    };
    let mut items = Vec::new();
    // A message must match all header filters of a request, so each name needs its own.
    for name in spec.names() {
        let header = percent_encode(&format!("{NAME_HEADER}:{name}"));
        let first = format!("messages?{PAGE_QUERY}&header={header}");
        let end = items.len().saturating_add(limit);
        let mut next = Some(first.clone());
        while let Some(route) = next.filter(|_| items.len() < end) {
            let page: Page = broker.hosts.get(&queue, &route).await?;
            items.extend(page.messages.into_iter().filter(is_listed));
            next = page
                .next_cursor
                .map(|it| format!("{first}&cursor={}", percent_encode(&it)));
        }
    }
    items.sort_by(|a, b| a.id.cmp(&b.id));
    items.truncate(limit);
    Ok(items)
}

async fn dead_letter_queue(broker: &Broker, queue: &str) -> Result<String, JobError> {
    let settings = broker.queues.get(queue, false).current_settings().await?;
    settings.0.dead_letter_queue.clone().ok_or_else(|| {
        JobError::Invalid(format!(
            "the queue {queue:?} has no dead-letter queue that this login may read; give it one, \
             and the grant to consume from it"
        ))
    })
}
