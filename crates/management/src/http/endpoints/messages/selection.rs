//! The filters of a peek that the leader lacks, which this node applies to the leader's page.

use tanda_model::manage::browse::{MessageState, Peek, Peeked};

use super::job_types::TypeHeaders;
use crate::http::protocol::Problem;
use crate::http::state::ApiState;

/// The leader returns this many candidates, so that a search for rare jobs advances quickly.
const CANDIDATES_MIN: usize = 200;

#[derive(Debug, Default)]
pub(super) struct Selection {
    pub(super) retrying: Option<bool>,
    pub(super) job_type: Option<String>,
}

impl Selection {
    /// Leaves as much of the selection as possible to the leader.
    pub(super) async fn narrow(
        &self,
        state: &ApiState,
        request: &mut Peek,
        types: &mut TypeHeaders,
    ) -> Result<(), Problem> {
        let mut is_exact = self.retrying.is_none();
        if self.retrying == Some(true) {
            request.filter.state.get_or_insert(MessageState::Delayed);
        }
        if let Some(job_type) = &self.job_type {
            match types.load_own(state).await? {
                Some(name) => (request.filter.headers).push((name.to_owned(), job_type.clone())),
                None => is_exact = false,
            }
        }
        if !is_exact {
            request.limit = request.limit.max(CANDIDATES_MIN);
        }
        Ok(())
    }

    pub(super) fn includes(&self, message: &Peeked, types: &TypeHeaders) -> bool {
        // The same test as for the count of retrying jobs.
        let has_used_attempt = message.deliveries > 0 || message.failures > 0;
        let is_retrying = message.state == MessageState::Delayed && has_used_attempt;
        let has_type = |name: &String| types.of(message).is_some_and(|it| it.1 == *name);
        self.retrying.is_none_or(|it| it == is_retrying)
            && self.job_type.as_ref().is_none_or(has_type)
    }
}
