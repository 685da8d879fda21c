//! `tanda cluster force-recover`.

use clap::Args;
use serde_json::json;
use tanda_server::{ForceRefused, Survivor, force_recover};

use crate::{confirm::ConfirmArgs, failure::Failure, output::done, repair::DataDirArgs};

#[derive(Args, Debug)]
pub(crate) struct ForceRecoverArgs {
    #[command(flatten)]
    data_dir: DataDirArgs,
    /// Print the node's newest log entry, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &ForceRecoverArgs, json: bool) -> Result<(), Failure> {
    let path = args.data_dir.path();
    let refused = |error: ForceRefused| {
        Failure::Refused(format!("cannot recover from {}: {error}", path.display()))
    };
    let Survivor {
        id,
        newest: (term, index),
        removed,
    } = args.data_dir.open()?.survivor().map_err(refused)?;
    let others = removed
        .iter()
        .map(|(id, address)| format!("node {id} ({address})"));
    let others = others.reduce(|all, it| format!("{all}, {it}"));
    let others = others.unwrap_or_else(|| "no other node".to_owned());
    let sentence = if args.dry_run {
        format!(
            "node {id} has the log up to term {term}, entry {index}; a recovery would remove \
             {others}"
        )
    } else {
        let question = format!(
            "Remove {others}, and lose the confirmed messages that node {id} has not received?"
        );
        args.confirm.ask("force a recovery", &question)?;
        force_recover(&path).map_err(refused)?;
        format!("removed {others}; start node {id}, and then the others on empty data directories")
    };
    let removed: Vec<_> = removed.iter().map(|it| it.0).collect();
    let document = json!({
        "node": id, "term": term, "index": index, "removed": removed, "dry_run": args.dry_run,
    });
    done(json || args.json, &document, &sentence)
}
