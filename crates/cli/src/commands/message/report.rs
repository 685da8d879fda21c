//! `tanda message report`, and the cancellation of a job by its handle.

use std::time::Duration;

use clap::{Args, builder::NonEmptyStringValueParser};
use serde_json::Value;
use tanda_api::report::{JobCancellation, JobReport, JobState};
use tokio::time::sleep;

use crate::{
    connect::{HttpClient, Target, decode, segment},
    failure::Failure,
    output::{Output, done, json_or_text, would},
};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Args, Debug)]
pub(crate) struct ReportArgs {
    /// The job's handle, as a tracked send returns it
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    handle: String,
    /// Print each change until the job ends, and exit with 4 unless it has completed
    #[arg(long)]
    follow: bool,
}

/// The routes of one handle.
pub(super) struct TrackedJob {
    api: HttpClient,
    handle: String,
    path: String,
    is_json: bool,
}

pub(super) async fn run(args: ReportArgs, target: Target) -> Result<(), Failure> {
    let job = TrackedJob::new(args.handle, target)?;
    if args.follow {
        return job.follow().await;
    }
    let (response, report) = job.read().await?;
    json_or_text(job.is_json, &response, |out| print(out, &report))
}

impl TrackedJob {
    pub(super) fn new(handle: String, mut target: Target) -> Result<Self, Failure> {
        let vhost = target
            .take_vhost()
            .map(|it| format!("/vhosts/{}", segment(&it)));
        Ok(Self {
            path: format!(
                "/api/tanda{}/reports/{}",
                vhost.unwrap_or_default(),
                segment(&handle)
            ),
            api: target.http()?,
            handle,
            is_json: target.json,
        })
    }

    pub(super) async fn cancel(&self, force: bool, forget_key: bool) -> Result<(), Failure> {
        let path = format!("{}/cancel?force={force}&forget_key={forget_key}", self.path);
        let response = self.api.post_empty(&path).await?;
        let JobCancellation { cancelled } = decode(&response)?;
        let sentence = match cancelled {
            true => format!("cancelled job {}", self.handle),
            false if forget_key => format!("job {} can be sent again", self.handle),
            false => return Err(self.ended()),
        };
        done(self.is_json, &response, &sentence)
    }

    pub(super) async fn cancel_dry_run(
        &self,
        force: bool,
        forget_key: bool,
    ) -> Result<(), Failure> {
        let (response, JobReport { state, parts, .. }) = self.read().await?;
        let handle = &self.handle;
        // Running parts need no force, and continue after one has failed.
        let action = match state {
            _ if parts.is_some_and(|it| it.pending > 0) => format!("cancel job {handle}"),
            JobState::Running if !force => {
                let problem = format!("job {handle} is running; pass --force to cancel it");
                return Err(Failure::Refused(problem));
            }
            JobState::Waiting | JobState::Running => format!("cancel job {handle}"),
            JobState::Completed | JobState::Failed | JobState::Cancelled | JobState::Other(_) => {
                let action = forget_key.then(|| format!("forget the key of job {handle}"));
                action.ok_or_else(|| self.ended())?
            }
        };
        would(self.is_json, response, &action)
    }

    async fn follow(&self) -> Result<(), Failure> {
        let mut out = Output::new();
        let mut previous = Value::Null;
        loop {
            let (response, report) = self.read().await?;
            if response != previous {
                if self.is_json {
                    out.json(&response)?;
                } else {
                    if !previous.is_null() {
                        out.line("")?;
                    }
                    print(&mut out, &report)?;
                }
                out.flush()?;
                previous = response;
            }
            match report.state {
                JobState::Completed => return Ok(()),
                JobState::Waiting | JobState::Running => sleep(POLL_INTERVAL).await,
                state @ (JobState::Failed | JobState::Cancelled | JobState::Other(_)) => {
                    return Err(Failure::Differs(format!("the job has ended as {state}")));
                }
            }
        }
    }

    async fn read(&self) -> Result<(Value, JobReport), Failure> {
        let response = self.api.read(&self.path).await?;
        let report: JobReport = decode(&response)?;
        if report.state == JobState::default() {
            return Err(Failure::NotFound(format!(
                "no job has the handle {:?}; check the handle, --vhost and the queue's \
                 result-retention",
                self.handle
            )));
        }
        Ok((response, report))
    }

    fn ended(&self) -> Failure {
        Failure::NotFound(format!(
            "the job {:?} has ended or is unknown; `tanda job report` shows its state",
            self.handle
        ))
    }
}

fn print(out: &mut Output, report: &JobReport) -> Result<(), Failure> {
    let parts = report.parts.map(|it| {
        format!(
            "{} of {} completed, {} pending, {} failed, {} removed",
            it.completed, it.total, it.pending, it.failed, it.removed
        )
    });
    let state = report.state.to_string();
    let fields = [
        ("state", Some(state.as_str())),
        ("id", report.id.as_deref()),
        ("progress", report.progress.as_ref().map(|it| it.get())),
        ("parts", parts.as_deref()),
        ("result", report.result.as_ref().map(|it| it.get())),
        ("no result", report.result_error.as_deref()),
        ("error", report.error.as_deref()),
    ];
    for (label, value) in fields {
        value.map_or(Ok(()), |it| out.field(label, it))?;
    }
    Ok(())
}
