//! Reads where the jobs are, and what the broker says about their batches.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::manage::browse::{MessageState, Peeked};
use tanda_model::manage::job_batches::{JobBatchReport, ListJobBatches};
use tanda_model::{AdminCall, VhostId};

use super::{SOURCE, TARGET};
use crate::failure::Violation;
use crate::history::settings::tag_of;
use crate::invariants::recovers::stuck;
use crate::settings::{Ask, Listing};

pub(crate) struct Observation {
    /// The jobs in the source queue, by tag.
    pub(super) queued: BTreeMap<u64, MessageState>,
    pub(super) dead: BTreeSet<u64>,
    pub(super) final_jobs: Vec<Peeked>,
    pub(super) reports: Vec<JobBatchReport>,
}

impl Observation {
    pub(crate) fn read(
        ask: Ask<'_>,
        queued: &[Peeked],
        dead: &[Peeked],
    ) -> Result<Self, Violation> {
        let mut it = Self {
            queued: queued
                .iter()
                .filter_map(|it| Some((tag_of(it)?, it.state)))
                .collect(),
            dead: dead.iter().filter_map(tag_of).collect(),
            final_jobs: Listing::peek(TARGET, ask)?,
            reports: Vec::new(),
        };
        let mut after = None;
        loop {
            let request = ListJobBatches {
                vhost: VhostId::DEFAULT,
                queue: SOURCE.to_owned(),
                fairness_key: None,
                state: None,
                after,
                limit: 20,
            };
            let reply = ListJobBatches::from_reply(ask(request.into_request())?);
            let Some(Ok(page)) = reply else {
                return Err(stuck(&format!("the batches cannot be listed: {reply:?}")));
            };
            it.reports.extend(page.batches);
            after = page.next;
            if after.is_none() {
                return Ok(it);
            }
        }
    }
}
