//! `tanda queue dead-letters`.

use clap::Args;
use hyper::Method;
use serde_json::json;
use tanda_api::dead_letters::DeadLetterGroups;

use crate::{
    failure::Failure,
    http_client::{decode, queue_path, segment},
    output::Output,
    table::{Table, counted, grouped},
    target::TargetArgs,
};

/// Beyond this many groups, the smallest are dropped before the end of the queue.
const GROUPS_MAX: usize = 10_000;

#[derive(Args, Debug)]
#[command(after_help = "\
To act on one group, pass its --reason and --error to `tanda redrive`, `tanda queue remove` or
`tanda queue peek`.")]
pub(crate) struct DeadLettersArgs {
    /// The queue that holds the dead letters, like orders.dlq
    name: String,
    #[command(flatten)]
    target: TargetArgs,
}

pub(super) async fn run(args: DeadLettersArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
    let queue = queue_path(target.take_vhost().as_deref(), &args.name);
    let api = target.http()?;
    let (mut all, mut next) = (DeadLetterGroups::default(), Some(String::new()));
    while let Some(query) = next {
        let path = format!("{queue}/dead-letters{query}");
        let part: DeadLetterGroups = decode(&api.call_recent(Method::GET, &path, None).await?)?;
        all.examined += part.examined;
        part.groups.into_iter().for_each(|it| all.add(it));
        next = part
            .next_cursor
            .map(|it| format!("?cursor={}", segment(&it)));
        if next.is_none() || all.groups.len() > GROUPS_MAX {
            all.keep_largest();
        }
    }
    let mut out = Output::new();
    if target.json {
        out.document(&json!(all))?;
    } else if all.groups.is_empty() {
        out.line(format_args!(
            "Queue {:?} itself holds no dead letters; `tanda queue show` names a queue's \
             dead-letter target.",
            args.name
        ))?;
    } else {
        let mut table = Table::new(&["COUNT", "FROM", "REASON", "ERROR"], &[]);
        for it in all.groups {
            table.row([grouped(it.count), it.queues.join(", "), it.reason, it.error]);
        }
        out.table(&table)?;
        if all.ungrouped > 0 {
            out.line(format_args!(
                "The queue has {}.",
                counted(all.ungrouped, "other message")
            ))?;
        }
    }
    out.flush()
}
