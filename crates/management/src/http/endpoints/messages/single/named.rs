//! Finds named jobs by the idempotency key that the application has passed.
//!
//! The stored key begins with the job's name. A leader knows the names of the jobs that it has
//! delivered, and the tenant's first waiting jobs supply further ones.

use std::collections::BTreeSet;

use tanda_model::{
    Content,
    keys::hash::names_tenant,
    manage::{
        browse::{Filter, Peek},
        tenant::{KeyMatch, NamedJob},
        times::TYPES_MAX,
        work::{QueueScope, SampleNamedJobs},
    },
};

use super::options::Identifier;
use crate::http::auth::AuthContext;
use crate::http::endpoints::messages::browse;
use crate::http::protocol::Problem;
use crate::http::queries::scan::QueueScan;
use crate::http::state::ApiState;
use crate::http::views::queue_rows;

const NAME_HEADER: &str = "tanda-job";
const NAME_BYTES_MAX: usize = 255;
/// The queues, and the pages and jobs of each, that a search reads for their names.
const QUEUES_MAX: usize = 20;
const PAGES_MAX: usize = 8;
const JOBS_MAX: usize = 100;

pub(super) struct NamedSearch<'a> {
    pub(super) state: &'a ApiState,
    pub(super) auth: &'a AuthContext,
    pub(super) scope: QueueScope,
    pub(super) tenant: &'a str,
    pub(super) idempotency_key: &'a str,
}

impl NamedSearch<'_> {
    /// The caller must be permitted to read `waiting_in`, and must check the queues of the result.
    pub(super) async fn run(&self, waiting_in: &[&str]) -> Result<Vec<NamedJob>, Problem> {
        // SDKs poll with stored keys.
        if names_tenant(self.idempotency_key.as_bytes()) {
            return Ok(Vec::new());
        }
        let mut names = BTreeSet::new();
        for queue in waiting_in.iter().take(QUEUES_MAX) {
            self.read_names(queue, &mut names).await;
        }
        let request = |from| SampleNamedJobs {
            from,
            scope: self.scope.clone(),
            key: self.tenant.to_owned(),
            idempotency_key: self.idempotency_key.to_owned(),
            names: names.iter().take(TYPES_MAX).cloned().collect(),
        };
        let _permit = queue_rows::scan_permit(self.state, &self.auth.principal).await?;
        let mut scan = QueueScan::begin(&self.state.client).await;
        let slices = scan.visit_despite_moves(request).await?;
        let mut jobs: Vec<_> = slices.into_iter().flatten().flatten().collect();
        jobs.sort_by(|a, b| (&a.queue, &a.stored_key).cmp(&(&b.queue, &b.stored_key)));
        jobs.dedup();
        Ok(jobs)
    }

    pub(super) fn identifier(&self, job: &NamedJob) -> Identifier {
        match job.found == KeyMatch::ByBothKeys {
            true => Identifier::Keys {
                fairness_key: self.tenant.to_owned(),
                idempotency_key: job.stored_key.clone(),
            },
            false => Identifier::IdempotencyKey(job.stored_key.clone()),
        }
    }

    /// A queue that cannot be read adds no name.
    async fn read_names(&self, queue: &str, names: &mut BTreeSet<String>) -> Option<()> {
        let mut from = 0;
        let mut limit = JOBS_MAX;
        for _ in 0..PAGES_MAX {
            let peek = Peek {
                vhost: self.scope.vhost?,
                name: queue.to_owned(),
                from,
                limit,
                filter: Filter {
                    fairness_key: Some(self.tenant.to_owned()),
                    ..Filter::default()
                },
                payload_bytes_max: 0,
            };
            let page = browse(self.state, peek).await.ok()?.ok()?;
            names.extend(page.messages.iter().filter_map(|it| {
                let name =
                    Content::new(it.form, it.content.as_deref()?).text_header(NAME_HEADER)?;
                (name.len() <= NAME_BYTES_MAX).then(|| String::from_utf8_lossy(&name).into_owned())
            }));
            limit = limit.saturating_sub(page.messages.len());
            from = page.next.filter(|_| limit > 0)?;
        }
        None
    }
}
