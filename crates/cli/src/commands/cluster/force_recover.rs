//! `tanda cluster force-recover`.

use clap::Args;
use serde_json::json;
use tanda_runtime::recovery::force_recover::{ForceRefused, Survivor, force_recover};

use crate::{
    failure::Failure,
    input::ConfirmArgs,
    output::{Output, done},
    resources::data_dir::{DataDirArgs, absent_json, absent_text},
};

#[derive(Args, Debug)]
pub(crate) struct ForceRecoverArgs {
    #[command(flatten)]
    data_dir: DataDirArgs,
    /// Print the node's newest log entries, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &ForceRecoverArgs, json: bool) -> Result<(), Failure> {
    let path = args.data_dir.path()?;
    let refused = |error: ForceRefused| {
        Failure::Refused(format!("cannot recover from {}: {error}", path.display()))
    };
    let survivor = args.data_dir.open()?.survivor().map_err(refused)?;
    let (id, (term, index), removed) = (survivor.id, survivor.newest, &survivor.removed);
    let json = json || args.json;
    if !json {
        print_groups(&survivor)?;
    }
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
        let lacking = survivor
            .lacking()
            .map(|it| format!(", and all of group {it}"));
        let question = format!(
            "Remove {others}, and lose the confirmed jobs that node {id} has not received{}?",
            lacking.collect::<String>()
        );
        args.confirm.ask("force a recovery", &question)?;
        force_recover(&path).map_err(refused)?;
        format!("removed {others}; start node {id}, and then the others on empty data directories")
    };
    let removed: Vec<_> = removed.iter().map(|node| node.0).collect();
    let groups = survivor.groups.iter().map(|(group, newest)| {
        let (term, index) = newest.unzip();
        json!({ "group": group.0, "term": term, "index": index })
    });
    let document = json!({
        "node": id, "term": term, "index": index, "removed": removed, "dry_run": args.dry_run,
        "groups": groups.collect::<Vec<_>>(), "emptied_queues": absent_json(&survivor.emptied),
    });
    done(json, &document, &sentence)
}

fn print_groups(survivor: &Survivor) -> Result<(), Failure> {
    let mut out = Output::new();
    for (group, newest) in &survivor.groups {
        out.line(match newest {
            Some((term, index)) => format!("group {group}: term {term}, entry {index}"),
            None => format!(
                "group {group}: no replica; to keep its jobs, first copy groups/{group} from \
                 another stopped node"
            ),
        })?;
    }
    for queue in &survivor.emptied {
        out.line(format!("{} loses all its jobs", absent_text(queue)))?;
    }
    out.flush()
}
