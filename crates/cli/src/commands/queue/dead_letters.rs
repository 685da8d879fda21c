//! `tanda queue dead-letters`.

use clap::Args;
use serde_json::json;
use tanda_api::dead_letters::{DeadLetterGroup, DeadLetterGroups};

use crate::{
    connect::{HttpClient, Target, decode, queue_path, segment},
    failure::Failure,
    output::Output,
    resources::dead_letters::{DEAD_LETTER_SUFFIX, Source, SourceFinder, Subset},
    text::{Table, counted, grouped},
};

/// Beyond this many groups, the smallest are dropped before the end of the queue.
const GROUPS_MAX: usize = 10_000;

#[derive(Args, Debug)]
#[command(after_help = "\
To act on one group, pass its --reason and --error to `tanda redrive`. `tanda queue remove` and
`tanda queue peek` take them too, with the name of the queue that holds the dead letters.")]
pub(crate) struct DeadLettersArgs {
    /// The queue whose dead letters to count, or the dead-letter queue that holds them
    name: String,
    /// Examine every job of the named queue itself
    #[arg(long)]
    exact: bool,
    /// Count only the dead letters in the named queue that left this queue last
    #[arg(long, value_name = "QUEUE")]
    origin: Option<String>,
    /// Print only the N largest groups
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    limit: Option<u16>,
}

pub(super) async fn run(args: DeadLettersArgs, mut target: Target) -> Result<(), Failure> {
    let (vhost, api) = (target.take_vhost(), target.http()?);
    let finder = SourceFinder {
        api: &api,
        vhost: vhost.as_deref(),
        name: &args.name,
    };
    let source = match args.origin {
        Some(origin) => finder.itself(Subset::Origin(origin)),
        None if args.exact || args.name.ends_with(DEAD_LETTER_SUFFIX) => finder.itself(Subset::All),
        None if finder.holds_dead_letters().await? => finder.itself(Subset::All),
        None => finder
            .find()
            .await?
            .unwrap_or_else(|| finder.itself(Subset::All)),
    };
    let mut all = count(&api, vhost.as_deref(), &source).await?;
    let shown = all
        .groups
        .len()
        .min(args.limit.map_or(usize::MAX, usize::from));
    all.ungrouped += all.groups.drain(shown..).map(|it| it.count).sum::<u64>();
    print(all, &args.name, &source.queue, target.json)
}

async fn count(
    api: &HttpClient,
    vhost: Option<&str>,
    source: &Source,
) -> Result<DeadLetterGroups, Failure> {
    let (queue, filter) = (queue_path(vhost, &source.queue), source.query());
    let (mut all, mut next) = (DeadLetterGroups::default(), Some(String::new()));
    while let Some(query) = next {
        let path = format!("{queue}/dead-letters?{filter}{query}");
        let page: DeadLetterGroups = decode(&api.read(&path).await?)?;
        all.examined += page.examined;
        page.groups.into_iter().for_each(|it| all.add(it));
        next = page
            .next_cursor
            .map(|it| format!("&cursor={}", segment(&it)));
        if next.is_none() || all.groups.len() > GROUPS_MAX {
            all.keep_largest();
        }
    }
    Ok(all)
}

fn print(all: DeadLetterGroups, name: &str, holder: &str, is_json: bool) -> Result<(), Failure> {
    let mut out = Output::new();
    if is_json {
        let mut document = json!(all);
        if let Some(fields) = document.as_object_mut() {
            fields.insert("dead_letter_queue".to_owned(), holder.into());
        }
        out.document(&document)?;
    } else if all.groups.is_empty() && holder != name {
        out.line(format_args!(
            "Queue {holder:?} holds no dead letters of {name:?}."
        ))?;
    } else if all.groups.is_empty() {
        out.line(format_args!(
            "Queue {name:?} itself holds no dead letters; `tanda queue show` names a queue's \
             dead-letter target."
        ))?;
    } else {
        out.table(&table(&all.groups))?;
        if let Some(it) = all.groups.iter().flat_map(|it| &it.types).next() {
            out.line(format_args!(
                "--header {}=TYPE selects one type.",
                it.header
            ))?;
        }
        if holder != name {
            out.line(format_args!(
                "These dead letters are in the queue {holder:?}."
            ))?;
        }
        if all.ungrouped > 0 {
            out.line(format_args!(
                "The queue has {}.",
                counted(all.ungrouped, "other job")
            ))?;
        }
    }
    out.flush()
}

/// With types, each type of a group has its own row.
fn table(groups: &[DeadLetterGroup]) -> Table {
    let has_types = groups.iter().any(|it| !it.types.is_empty());
    let mut rows = Vec::new();
    for group in groups {
        rows.extend(group.types.iter().map(|it| (it.count, &*it.name, group)));
        let rest = group
            .count
            .saturating_sub(group.types.iter().map(|it| it.count).sum());
        rows.extend((rest > 0).then_some((rest, "-", group)));
    }
    rows.sort_by_key(|it| std::cmp::Reverse(it.0));
    let mut headings = vec!["COUNT", "FROM", "TYPE", "REASON", "ERROR"];
    headings.retain(|it| has_types || *it != "TYPE");
    let mut table = Table::new(&headings, &[]);
    for (count, name, group) in rows {
        let mut cells = vec![grouped(count), group.queues.join(", ")];
        cells.extend(has_types.then(|| name.to_owned()));
        table.row(
            cells
                .into_iter()
                .chain([group.reason.clone(), group.error.clone()]),
        );
    }
    table
}
