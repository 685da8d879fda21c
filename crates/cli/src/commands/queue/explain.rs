//! `tanda queue explain`.

use clap::Args;
use tanda_api::explain::{Explanation, Finding, Location};
use tanda_client::MessageId;
use tanda_text::escape_controls;

use crate::{
    connect::{Target, decode, queue_path},
    failure::Failure,
    output::{Output, json_or_text},
};

#[derive(Args, Debug)]
pub(crate) struct ExplainArgs {
    /// Queue or dead-letter queue name
    name: String,
    /// Job ID, as printed by `send`
    message: Option<MessageId>,
}

pub(super) async fn run(args: ExplainArgs, mut target: Target) -> Result<(), Failure> {
    let name = args.name;
    let vhost = target.take_vhost();
    let query = args.message.map(|id| format!("?message={id}"));
    let queue = queue_path(vhost.as_deref(), &name);
    let path = format!("{queue}/explain{}", query.unwrap_or_default());
    let response = target.http()?.read_and_warn(&path).await?;
    let explained: Explanation = decode(&response)?;
    json_or_text(target.json, &response, |out| print(out, &explained))?;
    match (args.message, explained.message) {
        (Some(id), Some(Location::Unknown)) => Err(Failure::NotFound(format!(
            "job {id} is not in queue {name:?}"
        ))),
        _ => Ok(()),
    }
}

/// The server writes the sentences; they are escaped again because it is not trusted with the
/// terminal.
fn print(out: &mut Output, explained: &Explanation) -> Result<(), Failure> {
    if explained.message.is_none() {
        out.line(escape_controls(&explained.summary))?;
    }
    let mut findings = explained.findings.iter();
    findings.try_for_each(|it| print_finding(out, it))
}

pub(super) fn print_finding(out: &mut Output, finding: &Finding) -> Result<(), Failure> {
    let head = format!("{} [{}] {}", finding.severity, finding.code, finding.cause);
    out.line(escape_controls(&head))?;
    for line in [&finding.ends].into_iter().chain(&finding.advice) {
        out.line(format_args!("  {}", escape_controls(line)))?;
    }
    Ok(())
}
