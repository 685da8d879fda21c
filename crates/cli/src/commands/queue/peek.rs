//! `tanda queue peek`.

use clap::Args;
use serde_json::json;

use crate::{
    connect::{Target, queue_path},
    failure::Failure,
    output::Output,
    resources::messages::{FilterArgs, lines, read_page},
    text::note,
};

#[derive(Args, Debug)]
#[command(after_help = "\
Jobs appear oldest first. Peeking changes nothing: it uses no attempt and marks no job as
redelivered. It needs the permission to consume from the queue.")]
pub(crate) struct PeekArgs {
    /// Queue or dead-letter queue name
    name: String,
    /// Show at most this many jobs
    #[arg(
        long = "limit", value_name = "N", default_value_t = 10,
        value_parser = clap::value_parser!(u64).range(1..),
    )]
    count: u64,
    /// Continue where an earlier peek ended
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
    /// Show at most this many bytes of each payload
    #[arg(long, value_name = "N", default_value_t = 4096)]
    payload_bytes: u32,
    #[command(flatten)]
    filter: FilterArgs,
}

pub(super) async fn run(args: PeekArgs, mut target: Target) -> Result<(), Failure> {
    let queue = queue_path(target.take_vhost().as_deref(), &args.name);
    let api = target.http()?;
    let (bytes, filter) = (args.payload_bytes, args.filter.query());
    let path = format!("{queue}/messages?payload_bytes={bytes}{filter}");
    let mut out = Output::new();
    let (mut messages, mut cursor, mut shown) = (Vec::new(), args.cursor, 0);
    loop {
        let page = read_page(&api, &path, cursor.as_deref(), args.count - shown).await?;
        shown = args.count.min(shown + page.messages.len() as u64);
        cursor = page.next_cursor;
        if target.json {
            messages.extend(page.messages);
        } else {
            let mut lines = page.messages.iter().flat_map(lines);
            lines.try_for_each(|line| out.line(line))?;
            out.flush()?;
        }
        if cursor.is_none() || shown == args.count {
            break;
        }
    }
    if target.json {
        out.document(&json!({"messages": messages, "next_cursor": cursor}))?;
    } else if let Some(cursor) = cursor {
        note(format_args!("--cursor {cursor} continues after these"));
    } else if shown == 0 {
        note("found no jobs");
    }
    out.flush()
}
