//! `tanda repair verify`.

use std::process::ExitCode;

use clap::Args;
use serde_json::{Value, json};
use tanda_runtime::recovery::repair::{Salvaged, Verdict};

use super::fault_json;
use crate::{
    failure::Failure,
    output::{Output, json_or_text},
    resources::data_dir::{DataDirArgs, absent_json, absent_text, failure},
    text::{counted, grouped},
};

#[derive(Args, Debug)]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    data_dir: DataDirArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Exits with 1 if any problem is found.
pub(super) fn run(args: &VerifyArgs, json: bool) -> Result<ExitCode, Failure> {
    let dir = args.data_dir.open()?;
    let verdict = dir.verify().map_err(|error| failure(&error))?;
    json_or_text(json || args.json, &document(&verdict), |out| {
        print(out, &verdict)?;
        other_groups(&verdict.found).try_for_each(|text| out.line(text))
    })?;
    Ok(if verdict.is_intact() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn print(out: &mut Output, verdict: &Verdict) -> Result<(), Failure> {
    let found = &verdict.found;
    let mut line = |text: String| out.line(text);
    if verdict.is_intact() {
        return line(format!(
            "sound: {} with {} bytes can be read",
            counted(found.messages, "job"),
            grouped(found.bytes)
        ));
    }
    match &verdict.refusal {
        Some(refusal) => line(format!("a broker would not start: {refusal}"))?,
        None => line("a broker would start, but something is wrong".to_owned())?,
    }
    if let Some(problem) = &verdict.identity {
        line(problem.clone())?;
    }
    for text in losses(found) {
        line(text)?;
    }
    line(format!(
        "{} with {} bytes can be saved: tanda repair salvage --data-dir DIR --to NEW_DIR",
        counted(found.messages, "job"),
        grouped(found.bytes)
    ))
}

/// One line per loss.
pub(super) fn losses(found: &Salvaged) -> Vec<String> {
    let mut lines: Vec<String> = found.faults.iter().map(ToString::to_string).collect();
    let skipped = found.skipped.iter();
    lines.extend(skipped.map(|it| format!("skipped: {it}")));
    if found.lost_contents > 0 {
        let count = counted(found.lost_contents, "job");
        lines.push(format!("{count} indexed, but the content cannot be read"));
    }
    if found.lost_pages > 0 {
        let count = counted(found.lost_pages, "job");
        lines.push(format!("{count} in unreadable index pages"));
    }
    let lost = found.lost_queues.iter();
    lines.extend(
        lost.map(|it| format!("a queue's name and policies are lost; its jobs are in {it}")),
    );
    lines
}

/// One line per queue that the meta group and the node's data groups disagree about. That is no
/// damage: other nodes may have the groups, and replicas stop at different times.
pub(super) fn other_groups(found: &Salvaged) -> impl Iterator<Item = String> {
    let absent = found.absent_queues.iter().map(absent_text);
    let absent = absent.map(|it| format!("this directory lacks the jobs of {it}"));
    let strays = found.stray_queues.iter();
    absent.chain(
        strays.map(|it| format!("a queue is not in its expected group; its jobs are in {it}")),
    )
}

fn document(verdict: &Verdict) -> Value {
    let found = &verdict.found;
    json!({
        "sound": verdict.is_intact(),
        "refusal": verdict.refusal,
        "identity": verdict.identity,
        "messages": found.messages,
        "bytes": found.bytes,
        "lost_contents": found.lost_contents,
        "lost_pages": found.lost_pages,
        "lost_queues": found.lost_queues,
        "absent_queues": absent_json(&found.absent_queues),
        "stray_queues": found.stray_queues,
        "skipped": found.skipped.iter().map(fault_json).collect::<Vec<_>>(),
        "faults": found.faults.iter().map(fault_json).collect::<Vec<_>>(),
    })
}
