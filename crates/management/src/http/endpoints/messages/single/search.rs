//! Finds a message by its `message_id` property. No index has that property, so the search reads
//! the whole queue.

use std::time::Duration;

use axum::http::StatusCode;
use tanda_model::{
    MessageId,
    manage::browse::{Filter, Peek},
};
use tokio::time::{Instant, timeout_at};

use crate::http::endpoints::messages::{ReadableQueue, browse};
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

/// For all searches of one request. The CLI waits 15 s for a response.
pub(super) const TIMEOUT: Duration = Duration::from_secs(8);
/// An error lists about this many matches.
const MATCHES_MAX: usize = 10;

pub(super) struct Search<'a> {
    pub(super) message_id: &'a str,
    pub(super) deadline: Instant,
}

impl Search<'_> {
    /// The queue's only match.
    pub(super) async fn run(
        &self,
        state: &ApiState,
        queue: &ReadableQueue,
    ) -> Result<Option<MessageId>, Problem> {
        let read_page = |from| async move {
            let header = ("amqp.message_id".to_owned(), self.message_id.to_owned());
            let peek = Peek {
                vhost: queue.vhost,
                name: queue.name.clone(),
                from,
                limit: MATCHES_MAX,
                filter: Filter {
                    headers: vec![header],
                    ..Filter::default()
                },
                payload_bytes_max: 0,
            };
            let page = browse(state, peek).await?;
            let page = page.map_err(|error| queue.problem(error))?;
            Ok((page.messages.iter().map(|it| it.id).collect(), page.next))
        };
        self.only_match(read_page).await
    }

    /// `read_page` returns the matches from a position, and the position to continue at.
    async fn only_match<F>(
        &self,
        read_page: impl Fn(u64) -> F,
    ) -> Result<Option<MessageId>, Problem>
    where
        F: Future<Output = Result<(Vec<MessageId>, Option<u64>), Problem>>,
    {
        let (mut matches, mut position) = (Vec::new(), Some(0));
        while let Some(from) = position {
            let page = timeout_at(self.deadline, read_page(from)).await;
            let (ids, next) = page.map_err(|_elapsed| self.incomplete(matches.first()))??;
            matches.extend(ids);
            // A message that leaves and returns during the search has two positions.
            matches.dedup();
            if matches.len() > 1 {
                return Err(self.ambiguous(&matches));
            }
            position = next;
        }
        Ok(matches.pop())
    }

    fn ambiguous(&self, matches: &[MessageId]) -> Problem {
        let ids: Vec<_> = matches.iter().map(MessageId::to_string).collect();
        let (wanted, ids) = (self.message_id, ids.join(", "));
        Problem::new(
            StatusCode::CONFLICT,
            "message_ambiguous",
            format!("several jobs have the message_id {wanted:?}, among them {ids}"),
            "select one by its ID",
        )
    }

    fn incomplete(&self, found: Option<&MessageId>) -> Problem {
        let (wanted, seconds) = (self.message_id, TIMEOUT.as_secs());
        let found = found.map_or_else(|| "no match".to_owned(), |id| format!("job {id}"));
        Problem::new(
            StatusCode::CONFLICT,
            "search_incomplete",
            format!(
                "the search for the message_id {wanted:?} did not reach the end of the queue in \
                 {seconds} s, and had found {found}"
            ),
            "select the job by its ID or idempotency key; `tanda queue peek QUEUE --header \
             amqp.message_id=VALUE` finds the ID without a time limit",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_match_counts_only_after_the_whole_queue_was_read() {
        let id = |n| MessageId::parse(&format!("0190a1b2-0000-7000-8000-00000000000{n}")).unwrap();
        let search = Search {
            message_id: "m",
            deadline: Instant::now(),
        };
        // Without a second page, the queue does not answer in time.
        for (second, expected) in [
            (Some(vec![]), Ok(Some(id(1)))),
            (Some(vec![id(1)]), Ok(Some(id(1)))),
            (Some(vec![id(2)]), Err("message_ambiguous")),
            (None, Err("search_incomplete")),
        ] {
            let second = &second;
            let outcome = search.only_match(|from| async move {
                match (from, second) {
                    (0, _) => Ok((vec![id(1)], Some(1))),
                    (_, Some(ids)) => Ok((ids.clone(), None)),
                    (_, None) => std::future::pending().await,
                }
            });
            let outcome = outcome.await.map_err(|problem| {
                assert!(problem.to_string().contains(&id(1).to_string()));
                problem.code
            });
            assert_eq!(outcome, expected);
        }
    }
}
