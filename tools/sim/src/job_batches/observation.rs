//! Reads where the jobs are, and what the broker says about their batches.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::VhostId;
use tanda_model::manage::browse::{MessageState, Peeked};
use tanda_model::manage::job_batches::{JobBatchReport, ListJobBatches};

use super::{SOURCE, TARGET};
use crate::failure::Violation;
use crate::faultless::Client;
use crate::history::settings::tag_of;
use crate::invariants::recovers::stuck;
use crate::settings::Listing;

pub(crate) struct Observation {
    /// The jobs in the source queue, by tag.
    pub(super) queued: BTreeMap<u64, MessageState>,
    pub(super) dead: BTreeSet<u64>,
    pub(super) final_jobs: Vec<Peeked>,
    pub(super) reports: Vec<JobBatchReport>,
}

impl Observation {
    pub(crate) fn read(
        client: &mut Client<'_>,
        queued: &[Peeked],
        dead: &[Peeked],
    ) -> Result<Self, Violation> {
        let mut it = Self {
            queued: queued
                .iter()
                .filter_map(|it| Some((tag_of(it)?, it.state)))
                .collect(),
            dead: dead.iter().filter_map(tag_of).collect(),
            final_jobs: Listing::peek(TARGET, &mut |it| client.ask(it))?,
            reports: Vec::new(),
        };
        let mut after = None;
        loop {
            let reply = client.call(ListJobBatches {
                vhost: VhostId::DEFAULT,
                queue: SOURCE.to_owned(),
                fairness_key: None,
                state: None,
                after,
                limit: 20,
            })?;
            let page =
                reply.map_err(|it| stuck(&format!("the batches cannot be listed: {it:?}")))?;
            it.reports.extend(page.batches);
            after = page.next;
            if after.is_none() {
                return Ok(it);
            }
        }
    }
}
