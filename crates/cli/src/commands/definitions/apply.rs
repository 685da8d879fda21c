//! `tanda definitions apply`.

use std::path::PathBuf;

use clap::Args;
use serde_json::Value;
use tanda_api::definitions::apply::{ApplyReport, CONFIRM_ALL, ChangeAction, ObjectChange};
use tanda_text::counted;

use crate::{
    connect::{Target, decode, segment},
    failure::Failure,
    input::ConfirmArgs,
    output::{Output, json_or_text},
    resources::definitions::IMPORT_TIMEOUT,
    text::note,
};

const PATH: &str = "/api/tanda/definitions/apply";

#[derive(Args, Debug)]
pub(crate) struct ApplyArgs {
    /// JSON definitions file; - reads standard input
    file: PathBuf,
    /// Also delete the unused durable objects that the file lacks, of the kinds that it lists;
    /// needs --vhost
    #[arg(long)]
    prune: bool,
    /// Do not prune objects whose name matches this regular expression; a schedule also has the
    /// name QUEUE/NAME; may be repeated
    #[arg(long, value_name = "PATTERN", requires = "prune")]
    keep: Vec<String>,
    /// Print the difference and change nothing; exit with 4 if there is one
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(super) async fn run(args: ApplyArgs, mut target: Target) -> Result<(), Failure> {
    let vhost = target.take_vhost();
    let path = args.path(vhost.as_deref())?;
    let document = super::read(&args.file, "apply")?;
    let mut http = target.http()?;
    http.set_timeout(IMPORT_TIMEOUT);
    let answer = http.ask(&format!("{path}&dry_run=true"), &document).await?;
    let plan: ApplyReport = decode(&answer)?;
    let is_last = args.dry_run || plan.changes.is_empty() || !plan.refused.is_empty();
    let needs_answer = plan.confirmation.is_some() && !args.confirm.is_given();
    let mut printed = Ok(());
    if is_last || !target.json {
        printed = json_or_text(target.json, &answer, |out| {
            print_plan(out, &plan, vhost.as_deref())
        });
    } else if needs_answer {
        plan_lines(&plan, vhost.as_deref()).iter().for_each(note);
    }
    super::note_all("skipped", &plan.skipped);
    super::note_all("warning", &plan.warnings);
    check(&plan)?;
    if plan.changes.is_empty() {
        return printed;
    }
    if args.dry_run {
        let count = counted(plan.changes.len() as u64, "object");
        return Err(Failure::Differs(format!("dry run: {count} would change")));
    }
    // A closed pipe must not look like a deployment that has succeeded.
    printed.map_err(|failure| Failure::Refused(format!("nothing was changed: {failure}")))?;
    if needs_answer {
        args.confirm.ask(
            "apply changes that remove objects or jobs",
            "Apply these changes?",
        )?;
    }
    let confirm = match args.confirm.is_given() {
        true => CONFIRM_ALL,
        false => plan.confirmation.as_deref().unwrap_or_default(),
    };
    let answer = http
        .ask(&format!("{path}&confirm={}", segment(confirm)), &document)
        .await?;
    let done: ApplyReport = decode(&answer)?;
    check(&done)?;
    json_or_text(target.json, &answer, |out| {
        if done.changes != plan.changes || done.confirmation != plan.confirmation {
            out.line("the broker has changed meanwhile, so this was applied instead:")?;
            print_plan(out, &done, vhost.as_deref())?;
        }
        out.line(format_args!(
            "applied {}",
            counted(done.changes.len() as u64, "change")
        ))
    })
}

impl ApplyArgs {
    fn path(&self, vhost: Option<&str>) -> Result<String, Failure> {
        if self.prune && vhost.is_none() {
            let text = "--prune needs the virtual host whose objects it may delete; pass --vhost";
            return Err(Failure::Usage(text.to_owned()));
        }
        let vhost = vhost
            .map(|it| format!("/{}", segment(it)))
            .unwrap_or_default();
        let mut parts = vec![format!("{PATH}{vhost}?prune={}", self.prune)];
        parts.extend(self.keep.iter().map(|it| format!("keep={}", segment(it))));
        Ok(parts.join("&"))
    }
}

fn check(report: &ApplyReport) -> Result<(), Failure> {
    super::note_all("refused", &report.refused);
    match report.refused.is_empty() {
        true => Ok(()),
        false => Err(Failure::Refused(
            "nothing was changed; correct the refused entries".to_owned(),
        )),
    }
}

fn print_plan(out: &mut Output, plan: &ApplyReport, vhost: Option<&str>) -> Result<(), Failure> {
    plan_lines(plan, vhost)
        .iter()
        .try_for_each(|it| out.line(it))
}

fn plan_lines(plan: &ApplyReport, vhost: Option<&str>) -> Vec<String> {
    let mut lines = Vec::new();
    // The difference from an invalid file would mislead.
    if plan.refused.is_empty() {
        lines.extend(
            plan.changes
                .iter()
                .flat_map(|it| change_lines(it, vhost.unwrap_or("/"))),
        );
        lines.extend(plan.spared.iter().map(|it| format!("spare {it}")));
        lines.extend(plan.losses.iter().map(|it| it.description.clone()));
        lines.extend(plan.changes.is_empty().then(|| "no changes".to_owned()));
    }
    lines
}

fn change_lines(change: &ObjectChange, default_vhost: &str) -> Vec<String> {
    let verb = match change.action {
        ChangeAction::Create => "create",
        ChangeAction::Update => "update",
        ChangeAction::Delete => "delete",
    };
    let vhost = change.vhost.as_deref().filter(|it| *it != default_vhost);
    let place = vhost.map(|it| format!(" in virtual host {}", Value::from(it)));
    let mut lines = vec![format!(
        "{verb} {}{}",
        change.object,
        place.unwrap_or_default()
    )];
    // The fields of a new object would repeat the file.
    if change.action == ChangeAction::Update {
        let fields = change.fields.iter();
        lines.extend(fields.map(|it| {
            format!(
                "  {}: {} -> {}",
                it.name,
                shown(&it.before),
                shown(&it.after)
            )
        }));
    }
    lines
}

fn shown(value: &Value) -> String {
    match value.is_null() {
        true => "(default)".to_owned(),
        false => value.to_string(),
    }
}
