//! `tanda queue peek`.

use clap::{
    Args,
    builder::{StringValueParser, TypedValueParser},
};
use serde_json::{Value, json};
use tanda_api::message::{Encoding, Filter, Message, Page};

use crate::{
    connect::{
        http_client::{HttpClient, decode, queue_path, segment},
        target::TargetArgs,
    },
    failure::Failure,
    output::Output,
    text::{
        note::note,
        table::{counted, grouped},
        timestamps::utc,
    },
};

/// The most messages that the broker returns at once.
const PAGE_MESSAGES_MAX: u64 = 1000;
/// The states that have another name in the HTTP API.
const STATES: [(&str, &str); 4] = [
    ("in flight", "leased"),
    ("waiting for order", "behind"),
    ("waiting for order (after parked)", "stopped"),
    ("dead-lettering", "dead_lettering"),
];

#[derive(Args, Debug)]
#[command(after_help = "\
Messages appear oldest first. Peeking changes nothing: it uses no attempt and marks no message as
redelivered. It needs the permission to consume from the queue.")]
pub(crate) struct PeekArgs {
    /// Queue or dead-letter queue name
    name: String,
    /// Show at most this many messages
    #[arg(
        long, value_name = "N", default_value_t = 10,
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
    #[command(flatten)]
    target: TargetArgs,
}

/// Flags that select messages.
#[derive(Args, Debug, Default, PartialEq, Eq)]
#[command(next_help_heading = "Filter")]
pub(crate) struct FilterArgs {
    /// Only messages in this state: ready, delayed, in-flight, throttled, waiting-for-order,
    /// parked, waiting-for-order-after-parked, deciding, dead-lettering or redriving
    #[arg(long, value_parser = StringValueParser::new().map(|it| api_state(&it)))]
    state: Option<String>,
    /// Only messages with this fairness key
    #[arg(long, value_name = "KEY")]
    fairness_key: Option<String>,
    /// Only messages with this header; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = header)]
    header: Vec<String>,
    /// Only messages with this text in the payload
    #[arg(long, value_name = "TEXT")]
    contains: Option<String>,
    /// Only dead letters with this reason, like rejected, expired or max_attempts
    #[arg(long)]
    pub(crate) reason: Option<String>,
    /// Only dead letters with this error, apart from its IDs and numbers
    #[arg(long, value_name = "TEXT")]
    error: Option<String>,
    /// Only the dead letters that left this queue last
    #[arg(long, value_name = "QUEUE")]
    pub(crate) origin: Option<String>,
}

/// The API's name of a state. The broker checks it.
fn api_state(text: &str) -> String {
    let letters = |it: &str| it.to_lowercase().replace([' ', '-', '_', '(', ')'], "");
    let found = STATES.iter().find(|it| letters(it.0) == letters(text));
    found.map_or(text, |it| it.1).to_lowercase()
}

/// Converts the form that `tanda send` takes to the API's `NAME:VALUE`, which is accepted too.
fn header(text: &str) -> Result<String, String> {
    let (name, value) = text.split_once(['=', ':']).ok_or("expected NAME=VALUE")?;
    Ok(format!("{name}:{value}"))
}

impl FilterArgs {
    pub(crate) fn into_api(self) -> Filter {
        Filter {
            state: self.state.map(tanda_api::message::State::Other),
            fairness_key: self.fairness_key,
            header: self.header,
            contains: self.contains,
            reason: self.reason,
            error: self.error,
            dead_letters: false,
            origin: self.origin,
            id: None,
        }
    }

    fn query(&self) -> String {
        let single = [
            ("state", &self.state),
            ("fairness_key", &self.fairness_key),
            ("contains", &self.contains),
            ("reason", &self.reason),
            ("error", &self.error),
            ("origin", &self.origin),
        ];
        let single = single.into_iter();
        let single = single.filter_map(|(name, value)| Some((name, value.as_ref()?)));
        let all = single.chain(self.header.iter().map(|it| ("header", it)));
        all.map(|(name, value)| format!("&{name}={}", segment(value)))
            .collect()
    }
}

/// Reads one page of at most `count` messages. `path` has the other parameters.
pub(crate) async fn read_page(
    api: &HttpClient,
    path: &str,
    cursor: Option<&str>,
    count: u64,
) -> Result<Page, Failure> {
    let cursor = cursor.map_or_else(String::new, |it| format!("&cursor={}", segment(it)));
    let limit = count.min(PAGE_MESSAGES_MAX);
    decode(&api.read(&format!("{path}&limit={limit}{cursor}")).await?)
}

pub(super) async fn run(args: PeekArgs, before: TargetArgs) -> Result<(), Failure> {
    let mut target = args.target.or(before);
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
        note("found no messages");
    }
    out.flush()
}

/// A value without the quotes of a JSON string.
pub(crate) fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

pub(crate) fn lines(it: &Message) -> Vec<String> {
    let state = it.state.to_string();
    let state = STATES
        .iter()
        .find(|it| it.1 == state)
        .map_or(&*state, |it| it.0);
    let mut title = format!("{}  {state}  {}", it.id, utc(it.enqueued_at_ms));
    if it.attempts > 0 {
        title.push_str(&format!(
            "  {}",
            counted(it.attempts.into(), "failed attempt")
        ));
    }
    let mut lines = vec![title];
    let mut field = |name: &str, value: &str| {
        if !value.is_empty() {
            lines.push(format!("  {name:<13} {value}"));
        }
    };
    field("due", &it.due_at_ms.map(utc).unwrap_or_default());
    field("fairness key", &it.fairness_key);
    field("exchange", &it.exchange);
    field("routing key", &it.routing_key);
    if let Some(dead) = &it.dead_letter {
        field("dead letter", &format!("{} in {}", dead.reason, dead.queue));
        field("last error", dead.error.as_deref().unwrap_or_default());
    }
    for (kind, map) in [("property", &it.properties), ("header", &it.headers)] {
        for (name, value) in map {
            field(kind, &format!("{name}={}", plain(value)));
        }
    }
    match it.payload_encoding {
        _ if it.unreadable => field("payload", "(unreadable; see `tanda health`)"),
        Encoding::String => field("payload", &it.payload),
        Encoding::Base64 | Encoding::Other(_) => field("base64", &it.payload),
    }
    if it.truncated {
        let bytes = grouped(it.payload_bytes);
        field(
            "truncated",
            &format!("--payload-bytes shows more of its {bytes} bytes"),
        );
    }
    lines
}
