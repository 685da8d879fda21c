//! Follows one tracked job's report, through outages.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::try_unfold;
use tanda_api::report as api;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::broker::Broker;
use super::client::Backend;
use super::lookup::{self, lacks_reports};
use super::watch_connection::Updates;
use super::{JobError, JobHandle, JobReport, JobStream, Jobs};

const DELAY_FIRST: Duration = Duration::from_millis(20);
const DELAY_MAX: Duration = Duration::from_secs(1);

pub(super) struct Watch {
    jobs: Jobs,
    handle: JobHandle,
    /// The broker's watch, while it lasts.
    updates: Option<Updates>,
    /// The changes of a fake.
    changes: Option<watch::Receiver<()>>,
    /// The time before the next request.
    delay: Duration,
    /// Why the last request has failed.
    outage: Option<JobError>,
}

impl Watch {
    pub(super) fn new(jobs: &Jobs, handle: &JobHandle) -> Self {
        Self {
            jobs: jobs.clone(),
            handle: handle.clone(),
            updates: None,
            changes: None,
            delay: Duration::ZERO,
            outage: None,
        }
    }

    pub(super) fn into_stream(self) -> JobStream<JobReport> {
        let next = |state: Option<(Self, Option<JobReport>)>| async move {
            let Some((mut watch, previous)) = state else {
                return Ok(None);
            };
            loop {
                let raw = watch.next().await?;
                let report = JobReport::of(&raw);
                if previous.as_ref() != Some(&report) {
                    let state = (!raw.state.is_final()).then(|| (watch, Some(report.clone())));
                    return Ok(Some((report, state)));
                }
            }
        };
        JobStream::new(try_unfold(Some((self, None)), next))
    }

    pub(super) async fn until_final(
        mut self,
        limit: Duration,
    ) -> Result<Arc<api::JobReport>, JobError> {
        if limit.is_zero() {
            let problem = "the timeout is 0; pass a longer one, or call Jobs::inspect";
            return Err(JobError::Invalid(problem.to_owned()));
        }
        let mut state = None;
        let follow = async {
            loop {
                let report = self.next().await?;
                if report.state.is_final() {
                    return Ok(report);
                }
                state = Some(report.state.clone());
            }
        };
        let result = timeout(limit, follow).await;
        result.unwrap_or_else(|_elapsed| {
            let latest = match (self.outage, state) {
                (Some(error), _) => format!("the last request failed: {error}"),
                (None, Some(state)) => format!("it is still {state}"),
                (None, None) => "the broker has not answered".to_owned(),
            };
            let problem = format!("the job has not ended within {limit:?}; {latest}");
            Err(JobError::WaitTimeout(problem))
        })
    }

    /// Returns the present report, and on later calls one that may have changed.
    async fn next(&mut self) -> Result<Arc<api::JobReport>, JobError> {
        let jobs = self.jobs.clone();
        let broker = match &jobs.0.backend {
            Backend::Broker(broker) => broker,
            Backend::Fake(recorder) => {
                match &mut self.changes {
                    Some(changes) => drop(changes.changed().await),
                    None => self.changes = Some(recorder.subscribe()),
                }
                return Ok(Arc::new(recorder.read(|it| it.report(&self.handle))));
            }
        };
        loop {
            let result = match self.receive(broker).await {
                Err(error) if cannot_watch(&error) => {
                    let report = Box::pin(lookup::read(broker, &self.handle)).await;
                    report.map(Arc::new)
                }
                result => result,
            };
            self.outage = None;
            match result {
                Err(error) if error.retryable() => self.outage = Some(error),
                result => return result,
            }
        }
    }

    /// Starts the broker's watch if there is none. An error ends that watch.
    async fn receive(&mut self, broker: &Broker) -> Result<Arc<api::JobReport>, JobError> {
        let mut updates = match self.updates.take() {
            Some(updates) => updates,
            None => {
                if !self.delay.is_zero() {
                    sleep(self.delay).await;
                }
                self.delay = (2 * self.delay).clamp(DELAY_FIRST, DELAY_MAX);
                broker.watches.start(&self.handle).await?
            }
        };
        let report = updates.next().await?;
        self.updates = Some(updates);
        self.delay = DELAY_FIRST;
        Ok(report)
    }
}

/// Whether the watch must poll: the broker has no reports, it or a proxy refuses the upgrade, or
/// the handle does not fit a line. If the login is at fault, the poll gets that error too.
fn cannot_watch(error: &JobError) -> bool {
    let codes = [
        "upgrades_disabled",
        "upgrade_required",
        "handle_too_long",
        "",
    ];
    lacks_reports(error) || (!error.retryable() && codes.iter().any(|it| error.has_code(it)))
}
