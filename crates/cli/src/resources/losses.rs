//! Reports the messages that a change of policies, settings or overrides would remove.

use hyper::{Method, StatusCode};
use serde_json::Value;
use tanda_api::{definitions::ImportReport, policy::PolicyDryRun};
use tanda_text::counted;

use crate::{
    connect::{HttpClient, decode, refusal},
    failure::Failure,
    input::ConfirmArgs,
    output::{Output, json_or_text},
    text::note,
};

/// A dry run lists the other losses.
const WARNINGS_MAX: usize = 20;

/// The dry run that precedes a change.
pub(crate) struct Precheck<'a> {
    pub(crate) api: &'a HttpClient,
    /// The route of the dry run.
    pub(crate) path: String,
    pub(crate) body: &'a Value,
    /// Completes "did not ...".
    pub(crate) action: String,
}

impl Precheck<'_> {
    /// Lists the jobs that the change could discard, and then needs a confirmation. So does a
    /// change that cannot be checked. On a terminal, so does an import into another virtual host.
    pub(crate) async fn confirm(self, confirm: ConfirmArgs) -> Result<PolicyDryRun, Failure> {
        let answer = self.run().await;
        let import = answer.as_ref().ok().and_then(|it| decode(it).ok());
        let ImportReport { vhost_changes, .. } = import.unwrap_or_default();
        let found = answer.map(|it| decode(&it).unwrap_or_default());
        let warnings = match &found {
            Ok(found) => warnings(found),
            Err(failure) => vec![format!(
                "cannot check whether the change discards jobs: {failure}"
            )],
        };
        for warning in vhost_changes.iter().chain(&warnings) {
            note(format_args!("warning: {warning}"));
        }
        if !warnings.is_empty() || !vhost_changes.is_empty() && confirm.is_interactive() {
            confirm.ask(&self.action, "Apply the change?")?;
        }
        Ok(found.unwrap_or_default())
    }

    /// Finds nothing if the broker will refuse the change too. An import's report has the field
    /// `losses` as well, even if it refuses some entries.
    async fn run(&self) -> Result<Value, Failure> {
        let (status, body) = self
            .api
            .fetch(Method::POST, &self.path, Some(self.body))
            .await?;
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(refusal(
                status,
                &serde_json::from_slice(&body).unwrap_or_default(),
            ));
        }
        Ok(serde_json::from_slice(&body).unwrap_or_default())
    }
}

fn warnings(found: &PolicyDryRun) -> Vec<String> {
    let mut losses = found.losses.iter().filter(|it| it.needs_confirmation());
    let shown = losses.by_ref().take(WARNINGS_MAX);
    let mut warnings: Vec<_> = shown.map(|it| it.description.clone()).collect();
    if let more @ 1.. = losses.count() {
        warnings.push(format!("this list omits {more} more; --dry-run shows all"));
    }
    warnings.extend(hidden(found));
    warnings
}

fn hidden(found: &PolicyDryRun) -> Option<String> {
    let queues = counted(found.hidden_queues, "queue");
    (found.hidden_queues > 0).then(|| format!("{queues} that you may not see could lose jobs"))
}

/// Prints the response to a dry run.
pub(crate) fn report(answer: &Value, notes: &[String], is_json: bool) -> Result<(), Failure> {
    json_or_text(is_json, answer, |out| {
        out.line("dry run: nothing was changed")?;
        notes.iter().try_for_each(|it| out.line(it))?;
        print(out, &decode(answer)?)
    })
}

/// Stored messages that share one key would use a single tenant's limits.
pub(crate) fn note_old_fairness_keys(messages: u64) {
    if messages > 0 {
        note(format_args!(
            "tenant-header applies only to new jobs, so turns and limits still use the old \
             tenant of {}",
            counted(messages, "stored job")
        ));
    }
}

pub(crate) fn print(out: &mut Output, found: &PolicyDryRun) -> Result<(), Failure> {
    for loss in &found.losses {
        out.line(&loss.description)?;
    }
    if let Some(line) = hidden(found) {
        out.line(line)?;
    } else if found.losses.is_empty() {
        out.line("no queue would lose jobs")?;
    }
    Ok(())
}
